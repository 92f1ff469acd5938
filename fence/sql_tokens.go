package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
)

// This file has the two steps that SQL and Column share. raise commits a holder's token, which ends the writes of all
// earlier holders whatever becomes of this one. transact then locks the tokens, so that no later holder can read before
// this one has committed.

// tokenRows are rows that each hold the highest fencing token of a key, in their column fence.
type tokenRows struct {
	db            *sql.DB
	table         string
	update, query string
	marks         bool        // whether to set a savepoint, since a transaction may end unnoticed
	sound         atomic.Bool // the table has passed its test
}

// unquoted matches a name that needs no quotes.
const unquoted = `[A-Za-z_][A-Za-z0-9_]{0,62}`

var (
	tableName  = regexp.MustCompile(`^` + unquoted + `(\.` + unquoted + `)?$`) // with or without a schema
	columnName = regexp.MustCompile(`^` + unquoted + `$`)
)

// locate says where the rows are. keyColumn is the column that has their keys.
func (r *tokenRows) locate(db *sql.DB, table, keyColumn string, p Placeholders) error {
	switch {
	case db == nil:
		return errors.New("fence: db is nil: open one first")
	case !tableName.MatchString(table):
		return fmt.Errorf("fence: table %.80q: must be an identifier that needs no quotes, as in fences or app.fences", table)
	case !columnName.MatchString(keyColumn):
		return fmt.Errorf("fence: column %.80q: must be an identifier that needs no quotes, as in id", keyColumn)
	case p != Question && p != Dollar:
		return fmt.Errorf("fence: placeholders %d: must be Question or Dollar", int(p))
	}

	r.db = db
	r.table = table
	r.update = p.rewrite("UPDATE " + table + " SET fence = ? WHERE " + keyColumn + " = ? AND fence <= ?")
	r.query = p.rewrite("SELECT fence FROM " + table + " WHERE " + keyColumn + " = ?")
	r.marks = p == Question // PostgreSQL refuses the rest of a transaction that has failed
	return nil
}

// rewrite returns a statement that has question marks with the placeholders p.
func (p Placeholders) rewrite(statement string) string {
	for i := 1; p == Dollar && strings.Contains(statement, "?"); i++ {
		statement = strings.Replace(statement, "?", "$"+strconv.Itoa(i), 1)
	}
	return statement
}

// raise commits n as the token of key. It locks one row and only for one statement, so it is part of no deadlock.
func (r *tokenRows) raise(ctx context.Context, key string, n uint64) error {
	for ignored := 0; ; {
		rows, err := changed(ctx, r.db, r.update, int64(n), key, int64(n))
		if rows > 1 {
			return &TableError{r.table, fmt.Sprintf("%d rows have the key %q; use a column that is unique", rows, key)}
		}
		if err == nil && rows == 0 {
			err = r.compare(r.db.QueryRowContext(ctx, r.query, key), key, n)
		}

		// A row may come into being between the UPDATE that did not see it and the query that does. Once, that looks like
		// a table that ignores the UPDATE. Only ctx limits the tries after a conflict.
		switch {
		case ignored == 0 && errors.As(err, new(*TableError)):
			ignored++
		case !isConflict(err):
			return err
		}
	}
}

// compare returns nil if the token in row is n. It follows an UPDATE that changed no row, which also happens where
// MySQL and MariaDB do not count an equal token.
func (r *tokenRows) compare(row *sql.Row, key string, n uint64) error {
	var highest sql.NullFloat64 // whatever the column's type; it is exact up to Most
	switch err := row.Scan(&highest); {
	case errors.Is(err, sql.ErrNoRows):
		return fmt.Errorf("fence: table %s has no row for %q; if it had, check for a trigger or a DELETE: %w", r.table, key, err)
	case err != nil:
		return err
	case !highest.Valid:
		return &TableError{r.table, fmt.Sprintf("the token of %q is NULL; make the column fence a BIGINT NOT NULL DEFAULT 0", key)}
	case highest.Float64 > float64(n):
		return &StaleError{Key: key, Fence: n, Highest: uint64(highest.Float64)}
	case highest.Float64 < float64(n):
		return &TableError{r.table, fmt.Sprintf("the token of %q stays %.0f, although %d was written; %s", key, highest.Float64, n, silent)}
	}
	return nil
}

// isMissing reports whether raise found no row.
func isMissing(err error) bool { return errors.Is(err, sql.ErrNoRows) }

// transact calls fn in a transaction that has locked the rows of keys, and commits it. keys are in order, and were
// raised to n.
func (r *tokenRows) transact(ctx context.Context, keys []string, n uint64, fn func(context.Context, *sql.Tx) error) error {
	tx, err := r.begin(ctx, keys, n)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // of no effect once it is committed

	// A savepoint ends with its transaction, so its release shows whether the database has ended that during fn.
	if r.marks {
		if _, err := tx.ExecContext(ctx, "SAVEPOINT "+mark); err != nil {
			return err
		}
	}

	if err := fn(ctx, tx); err != nil {
		return err
	}

	if r.marks {
		switch _, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT "+mark); {
		case err != nil && strings.Contains(err.Error(), mark): // there is none of that name
			return fmt.Errorf("fence: %q: the database ended the transaction of %d while the function ran, so a part of what it wrote is lost, "+
				"and the rest was committed outside the gate; the function must return the first error of a statement (%w)", keys[0], n, err)
		case err != nil:
			return err
		}
	}

	err = tx.Commit()
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil { // which of the two it names is a race in database/sql
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

// mark is a savepoint that exists for as long as the transaction does.
const mark = "redlock_fence"

// begin returns a transaction that has locked the rows of keys. After a conflict it begins again, until ctx ends.
func (r *tokenRows) begin(ctx context.Context, keys []string, n uint64) (*sql.Tx, error) {
	for {
		tx, err := r.db.BeginTx(ctx, nil)
		if err != nil {
			return nil, err
		}

		err = r.lock(ctx, tx, keys, n)
		if err == nil {
			return tx, nil
		}

		_ = tx.Rollback()
		if !isConflict(err) {
			return nil, err
		}
	}
}

// lock locks the rows of keys, and returns a *StaleError if a later holder has raised one meanwhile.
func (r *tokenRows) lock(ctx context.Context, tx *sql.Tx, keys []string, n uint64) error {
	var unchanged []string
	for _, key := range keys {
		rows, err := changed(ctx, tx, r.update, int64(n), key, int64(n))
		if err != nil {
			return err
		}
		if rows == 0 {
			unchanged = append(unchanged, key)
		}
	}

	// No query comes before the last lock. On MySQL and MariaDB the first one takes the transaction's snapshot, which
	// would not show a token that is raised while a later UPDATE waits.
	for _, key := range unchanged {
		if err := r.compare(tx.QueryRowContext(ctx, r.query, key), key, n); err != nil {
			return err
		}
	}
	return nil
}

// changed runs a statement and says how many rows it changed.
func changed(ctx context.Context, db Execer, statement string, args ...any) (int64, error) {
	res, err := db.ExecContext(ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	return res.RowsAffected()
}

// isConflict reports whether a database ended a transaction because of another one, so
// that it can be begun again.
func isConflict(err error) bool {
	var state interface{ SQLState() string }
	if errors.As(err, &state) {
		return state.SQLState() == "40001" || state.SQLState() == "40P01"
	}

	if err == nil {
		return false
	}
	// The driver of MySQL has the code in the text only: a deadlock, and MariaDB's name for
	// a row that has changed since the snapshot.
	return strings.Contains(err.Error(), "Error 1213") || strings.Contains(err.Error(), "Error 1020")
}
