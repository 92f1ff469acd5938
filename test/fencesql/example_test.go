//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/redlocktest"
)

// shop is a Locker, and a database with two accounts.
func shop(ctx context.Context) (*redlock.Locker, *sql.DB) {
	locker, err := redlock.New(redlocktest.NewNodes(3).Nodes()) // in a service: redlock.ParseNodes
	if err == nil {
		err = locker.InitForce(ctx) // only for nodes that a test has made
	}
	if err != nil {
		panic(err)
	}
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		panic(err)
	}
	db.SetMaxOpenConns(1) // another connection would have another memory
	_, err = db.ExecContext(ctx, `CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance BIGINT NOT NULL, fence BIGINT NOT NULL DEFAULT 0);
		INSERT INTO accounts (id, balance) VALUES (7, 100), (8, 0)`)
	if err != nil {
		panic(err)
	}
	return locker, db
}

// Each row has a column for its token. Package examples/transfer keeps the tokens in a table of their own.
func Example_column() {
	ctx := context.Background()
	locker, db := shop(ctx)
	defer locker.Close()
	defer db.Close()
	readDecideWrite := func(ctx context.Context, tx *sql.Tx) error {
		var balance int64
		if err := tx.QueryRowContext(ctx, "SELECT balance FROM accounts WHERE id = 7").Scan(&balance); err != nil {
			return err
		}
		if balance < 70 {
			return errTooLittle
		}
		_, err := tx.ExecContext(ctx, "UPDATE accounts SET balance = CASE id WHEN 7 THEN $1 ELSE balance + 70 END WHERE id IN (7, 8)", balance-70)
		return err
	}

	gate, err := fence.NewColumn(db, "accounts", "id", fence.Dollar)
	if err != nil {
		panic(err)
	}

	err = locker.DoAll(ctx, []string{"account:7", "account:8"}, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return gate.DoAll(ctx, []string{"7", "8"}, uint64(lease.Fence()), readDecideWrite)
	}, redlock.WithFencing())
	fmt.Println(err)

	late := gate.Do(ctx, "8", 1, readDecideWrite)
	fmt.Println(errors.Is(late, fence.ErrStale))
	// Output:
	// <nil>
	// true
}
