package standin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// SQL is a [Store] in a database that has row locks and RETURNING, with $1 for an
// argument: PostgreSQL, and SQLite from 3.35, where the lock is the whole file's.
// Both are tested (module test/fencesql). The default isolation is enough: every decision
// is the WHERE of the UPDATE that acts on it.
type SQL struct{ DB *sql.DB }

// Create makes the table, and a product's row.
func (s SQL) Create(ctx context.Context, product string, stock int64) error {
	if _, err := s.DB.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS stock (product VARCHAR(512) PRIMARY KEY,
		remaining BIGINT NOT NULL CHECK (remaining >= 0), turn BIGINT NOT NULL DEFAULT 0, fence BIGINT NOT NULL DEFAULT 0)`); err != nil {
		return err
	}
	_, err := s.DB.ExecContext(ctx, `INSERT INTO stock (product, remaining) VALUES ($1, $2)`, product, stock)
	return err
}

// Enter is [Store.Enter].
func (s SQL) Enter(ctx context.Context, product string, fence uint64) (Turn, error) {
	t := Turn{Product: product}
	err := s.DB.QueryRowContext(ctx, `UPDATE stock SET turn = turn + 1, fence = $1 WHERE product = $2 AND fence <= $1
		RETURNING turn, remaining`, int64(fence), product).Scan(&t.Number, &t.Left)
	if errors.Is(err, sql.ErrNoRows) {
		err = ErrOvertaken
	}
	return t, err
}

// Sell is [Store.Sell]. One whose answer was lost may be repeated: it writes the same
// again, or its turn is over.
func (s SQL) Sell(ctx context.Context, t Turn, left int64) error {
	res, err := s.DB.ExecContext(ctx, `UPDATE stock SET remaining = $1 WHERE product = $2 AND turn = $3`, left, t.Product, t.Number)
	if err != nil {
		return err
	}
	if rows, err := res.RowsAffected(); err != nil || rows > 0 {
		return err
	}
	return ErrOvertaken
}

// Alone is [Store.Alone]. Its first statement locks the row, until the commit.
func (s SQL) Alone(ctx context.Context, product string, f func(context.Context, int64) (int64, error)) error {
	tx, err := s.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // of no effect once it is committed
	var left int64
	if err := tx.QueryRowContext(ctx, `UPDATE stock SET turn = turn + 1 WHERE product = $1 RETURNING remaining`, product).Scan(&left); err != nil {
		return fmt.Errorf("stock of %q: %w", product, err)
	}
	left, err = f(ctx, left)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE stock SET remaining = $1 WHERE product = $2`, left, product); err != nil {
		return err
	}
	return tx.Commit()
}
