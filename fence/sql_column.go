package fence

import (
	"context"
	"database/sql"
	"fmt"
)

// Column protects the rows of one table, each of which keeps its own highest fencing token in a column
// fence BIGINT NOT NULL DEFAULT 0. In all else it is like [SQL]. Create one per table and process.
//
// A row that does not exist has no token, so use SQL where holders insert or delete the rows. The gate updates a row
// twice before your function runs, which the table's triggers see. On MySQL and MariaDB the table must be InnoDB.
type Column struct{ tokenRows }

// NewColumn returns a gate for the rows of table. keyColumn is a unique column, usually the primary key. Both names are
// unquoted. NewColumn does not access the database.
func NewColumn(db *sql.DB, table, keyColumn string, p Placeholders) (*Column, error) {
	c := new(Column)
	if err := c.locate(db, table, keyColumn, p); err != nil {
		return nil, err
	}
	return c, nil
}

// Do is [SQL.Do] for the row whose key column has the value key, such as "7". The statements of fn need not mention the
// token. If there is no such row, the error matches [sql.ErrNoRows], and fn is not called.
func (c *Column) Do(ctx context.Context, key string, n uint64, fn func(ctx context.Context, tx *sql.Tx) error) error {
	return c.DoAll(ctx, []string{key}, n, fn)
}

// DoAll is [Column.Do] for the rows of a lease that holds several locks. It calls fn only if n passes for all of them.
// Callers may list the keys in any order, and do not deadlock.
func (c *Column) DoAll(ctx context.Context, keys []string, n uint64, fn func(ctx context.Context, tx *sql.Tx) error) error {
	keys, err := ordered(keys, n)
	if err != nil {
		return err
	}

	if err := c.try(ctx, keys[0], n); err != nil {
		return err
	}

	for _, key := range keys {
		if err := c.raise(ctx, key, n); err != nil {
			return err
		}
	}
	return c.transact(ctx, keys, n, fn)
}

// try tests that the column stores a token exactly, in a transaction that is rolled back. Errors that prevent the test
// are left for the gate's own statements to report.
func (c *Column) try(ctx context.Context, key string, n uint64) error {
	if c.sound.Load() {
		return nil
	}

	tx, err := c.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	var kept float64 // whatever the column's type
	rows, _ := changed(ctx, tx, c.update, int64(n), key, int64(n))
	tested := rows == 1 && tx.QueryRowContext(ctx, c.query, key).Scan(&kept) == nil
	if tested && kept != float64(n) {
		return &TableError{c.table, fmt.Sprintf("%d is kept as %.0f; make the column fence a BIGINT that no trigger changes", n, kept)}
	}

	c.sound.Store(tested)
	return nil
}

// Execer runs the UPDATE of [Exec]: a *sql.DB, *sql.Conn or *sql.Tx.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Exec runs your own UPDATE that checks the fencing token, for a row that has a column for it. The statement should
// change one row:
//
//	err := fence.Exec(ctx, db, "order:7", n, `UPDATE orders SET state = $1, fence = $2
//	    WHERE id = $3 AND fence <= $2`, state, int64(n), id)
//
// Exec is for a write that depends on no earlier read. An earlier holder can still write between a plain SELECT and
// Exec, and that write would be lost. To read first, use [Column], which works with the same column.
//
// If no row changed, Exec returns a *[StaleError], even if the row does not exist. For an invalid token it returns a
// *[NumberError] and sends nothing.
//
// Make the column BIGINT NOT NULL DEFAULT 0, since a NULL would reject every holder. MySQL and MariaDB must count matched
// rows instead of changed ones: set clientFoundRows=true.
func Exec(ctx context.Context, db Execer, key string, n uint64, update string, args ...any) error {
	if err := Check(key, n); err != nil {
		return err
	}

	rows, err := changed(ctx, db, update, args...)
	if err == nil && rows == 0 {
		err = &StaleError{Key: key, Fence: n}
	}
	return err
}
