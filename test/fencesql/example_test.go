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

// shop is a Locker, and a database with one order.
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
	_, err = db.ExecContext(ctx, `CREATE TABLE orders (id INTEGER PRIMARY KEY, state TEXT, fence BIGINT NOT NULL DEFAULT 0);
		INSERT INTO orders (id, state) VALUES (7, 'new')`)
	if err != nil {
		panic(err)
	}
	return locker, db
}

// The numbers have a table of their own, and the write is a transaction.
func Example_gate() {
	ctx := context.Background()
	locker, db := shop(ctx)
	defer locker.Close()
	defer db.Close()

	gate, err := fence.NewSQL(db, "fences", fence.Question) // for PostgreSQL fence.Dollar
	if err != nil {
		panic(err)
	}
	if err := gate.Create(ctx); err != nil { // creates the table if it does not exist
		panic(err)
	}

	err = locker.Do(ctx, "order:7", func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return gate.Do(ctx, "order:7", uint64(lease.Fence()), func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "UPDATE orders SET state = 'paid' WHERE id = 7")
			return err
		})
	}, redlock.WithFencing())
	fmt.Println(err)

	late := gate.Do(ctx, "order:7", 1, func(context.Context, *sql.Tx) error { panic("is not run") })
	fmt.Println(errors.Is(late, fence.ErrStale))
	// Output:
	// <nil>
	// true
}

// The row has a column for the number.
func Example_column() {
	ctx := context.Background()
	locker, db := shop(ctx)
	defer locker.Close()
	defer db.Close()

	err := locker.Do(ctx, "order:7", func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		n := lease.Fence() // higher than that of every holder before
		return fence.Exec(ctx, db, "order:7", uint64(n), "UPDATE orders SET state = 'paid', fence = ? WHERE id = 7 AND fence <= ?", n, n)
	}, redlock.WithFencing())
	fmt.Println(err)

	late := fence.Exec(ctx, db, "order:7", 1, "UPDATE orders SET state = 'new', fence = ? WHERE id = 7 AND fence <= ?", 1, 1)
	fmt.Println(errors.Is(late, fence.ErrStale))
	// Output:
	// <nil>
	// true
}
