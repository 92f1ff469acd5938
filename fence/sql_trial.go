package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
)

// TableError reports that a table cannot store fencing tokens safely, so nothing was written. The cause is a column that
// is not a BIGINT, a key that is not unique, an engine without transactions, or a trigger or policy that blocks the UPDATE.
type TableError struct {
	Table string
	Rule  string // the requirement that the table violates, and how to fix it
}

func (e *TableError) Error() string { return "fence: table " + e.Table + ": " + e.Rule }

// silent is what makes a statement change nothing without an error.
const silent = "a trigger or a policy of row-level security keeps an UPDATE from changing the row; let the gate's user change all of them"

// try tests the table before its first use, in transactions that are rolled back: it must compare tokens as numbers,
// store them exactly, and allow one row per key. Errors that prevent a test are left for the gate's own statements to report.
func (s *SQL) try(ctx context.Context) error {
	if s.sound.Load() {
		return nil
	}

	// The key is random, so that the trials of several processes do not wait for each other's row.
	key := fmt.Sprintf("fence.trial.%016x", rand.Uint64())
	for _, trial := range []func(context.Context, *sql.Tx, string) (string, error){s.tryNumbers, s.tryKey} {
		tx, err := s.db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		rule, _ := trial(ctx, tx, key)
		_ = tx.Rollback()
		if rule != "" {
			return &TableError{s.table, rule}
		}
	}
	return nil
}

// tryNumbers writes low and high numbers, and says which rule is broken.
func (s *SQL) tryNumbers(ctx context.Context, tx *sql.Tx, key string) (rule string, err error) {
	if rows, err := changed(ctx, tx, s.insert, key, 10); err != nil || rows == 0 {
		return "", err
	}

	const kind = "make the column fence a BIGINT"
	if rows, err := changed(ctx, tx, s.update, 9, key, 9); err != nil {
		return "", err
	} else if rows > 0 {
		return "9 counts as higher than 10, as in a text column; " + kind, nil
	}

	// The UPDATE may have no effect and yet no error, so the token is read back.
	if _, err := changed(ctx, tx, s.update, int64(Most), key, int64(Most)); err != nil {
		return "", err // a column that is too small refuses what it cannot hold
	}
	var got float64 // whatever the column's type
	if err := tx.QueryRowContext(ctx, s.query, key).Scan(&got); err != nil {
		return "", err
	}
	if got == 10 {
		return silent, nil
	}

	// A floating-point column may round the two highest tokens to the same value.
	rows, err := changed(ctx, tx, s.update, int64(Most-1), key, int64(Most-1))
	if err != nil {
		return "", err
	}
	if rows > 0 || got != Most {
		return fmt.Sprintf("%d is kept as %.0f; %s", uint64(Most), got, kind), nil
	}
	return "", nil
}

// tryKey checks that the previous test's row was rolled back, and that a key cannot have two rows.
func (s *SQL) tryKey(ctx context.Context, tx *sql.Tx, key string) (rule string, err error) {
	var left float64
	if err := tx.QueryRowContext(ctx, s.query, key).Scan(&left); !errors.Is(err, sql.ErrNoRows) {
		if err == nil {
			_, _ = tx.ExecContext(ctx, s.remove, key)
			rule = "it does not support transactions: a row survived a rollback; make it ENGINE=InnoDB"
		}
		return rule, err
	}

	if _, err := changed(ctx, tx, s.insert, key, 10); err != nil {
		return "", err
	}
	if rows, err := changed(ctx, tx, s.insert, key, 10); err != nil || rows == 0 {
		return "", err // as it should be
	}
	return "it accepts two rows for one key; make the column name the PRIMARY KEY", nil
}
