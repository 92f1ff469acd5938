// Package transfer moves money between two accounts, under both locks and behind a gate, so that a holder that was paused or
// killed cannot spoil a balance. It is the example of docs/fencing.md, and runs on PostgreSQL with the tables of that page.
package transfer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/fence"
)

// ErrTooLittle means that the balance does not cover a transfer.
var ErrTooLittle = errors.New("the balance is too low")

// Bank has the accounts. Create one per process.
type Bank struct {
	locker *redlock.Locker
	gate   *fence.SQL
}

// NewBank returns a Bank whose accounts are in db.
func NewBank(locker *redlock.Locker, db *sql.DB) (*Bank, error) {
	gate, err := fence.NewSQL(db, "fences", fence.Dollar)
	if err != nil {
		return nil, err
	}
	return &Bank{locker, gate}, nil
}

// Transfer moves cents from one account to another.
func (b *Bank) Transfer(ctx context.Context, from, to, cents int64) error {
	if from == to || cents <= 0 {
		return errors.New("a transfer needs two accounts and a positive amount")
	}
	names := []string{fmt.Sprint("account:", from), fmt.Sprint("account:", to)}

	committed := false
	err := b.locker.DoAll(ctx, names, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		err := b.gate.DoAll(ctx, names, uint64(lease.Fence()), func(ctx context.Context, tx *sql.Tx) error {
			if err := add(ctx, tx, from, -cents); err != nil {
				return err
			}
			return add(ctx, tx, to, cents)
		})
		committed = err == nil
		return err
	}, redlock.WithFencing())

	if committed {
		return nil // the gate let it in, so it stands even if the lease was lost meanwhile
	}
	return err
}

// add reads a balance, decides, and writes it, all inside the gate.
func add(ctx context.Context, tx *sql.Tx, id, cents int64) error {
	var balance int64
	if err := tx.QueryRowContext(ctx, "SELECT balance FROM accounts WHERE id = $1", id).Scan(&balance); err != nil {
		return err
	}
	if balance+cents < 0 {
		return ErrTooLittle
	}
	_, err := tx.ExecContext(ctx, "UPDATE accounts SET balance = $1 WHERE id = $2", balance+cents, id)
	return err
}
