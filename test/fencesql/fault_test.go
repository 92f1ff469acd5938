//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// isolations are all databases and isolations, or in a quick run those that are installed.
func isolations(t *testing.T) []database {
	if testmain.Short(t) {
		return usual()
	}
	return every()
}

// value is what a key has.
func (g *gated) value(t *testing.T, key string) string {
	t.Helper()
	text, err := g.Read(t.Context(), key)
	require.NoError(t, err)
	return text
}

// A statement that fails inside write, and a write that goes on as if it had not.
func TestAWriteThatSwallowsAnError(t *testing.T) {
	testmain.Long(t)
	on(t, isolations(t), func(t *testing.T, d database) {
		g := openGated(t, d)
		require.NoError(t, g.Write(t.Context(), "a", 35, "old"))

		err := g.gate.Do(t.Context(), "a", 36, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO nowhere VALUES (1)")
			require.Error(t, err)
			_, _ = tx.ExecContext(ctx, g.write, "a", "new")
			return nil
		})

		if d.driver == "pgx" { // undoes all
			require.Error(t, err)
			require.Equal(t, "old", g.value(t, "a"))
			return
		}
		require.NoError(t, err, "only that statement is undone")
		require.Equal(t, "new", g.value(t, "a"))
		require.ErrorIs(t, g.Write(t.Context(), "a", 35, "late"), fence.ErrStale)
	})
}

// SQLite ends the transaction when a statement is interrupted. Do cannot keep the rest of
// write from being committed by itself, but says it.
func TestSQLiteEndsTheTransactionOfAnInterruptedStatement(t *testing.T) {
	g := openGated(t, usual()[0])
	_, err := g.db.ExecContext(t.Context(), "CREATE TABLE notes (n INT)")
	require.NoError(t, err)
	err = g.gate.Do(t.Context(), "a", 36, func(ctx context.Context, tx *sql.Tx) error {
		short, cancel := context.WithTimeout(ctx, time.Second) // the statement must have begun
		defer cancel()
		_, err := tx.ExecContext(short, "INSERT INTO notes WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n+1 FROM c) SELECT n FROM c")
		require.Error(t, err)
		require.NoError(t, g.Write(ctx, "a", 37, "by 37"), "nothing is locked any more")
		_, _ = tx.ExecContext(ctx, g.write, "a", "by 36")
		return nil
	})
	require.ErrorContains(t, err, "must return the first error")
	require.ErrorIs(t, g.Write(t.Context(), "a", 36, "late"), fence.ErrStale)
}

// MariaDB ends the transaction of one of two that wait for each other. A write that tries
// the statement again commits it by itself, and the COMMIT says nothing of it.
func TestMariaDBEndsTheTransactionOfADeadlock(t *testing.T) {
	levels := []database{
		onMariaDB("repeatable read"), onMariaDB("read committed"), onMariaDB("serializable"),
		onMariaDB("repeatable read", "innodb_snapshot_isolation=ON"),
	}
	if testmain.Short(t) {
		levels = levels[:1]
	}

	on(t, levels, func(t *testing.T, d database) {
		for _, swallows := range []bool{true, false} {
			g := openGated(t, d)
			for _, s := range []string{
				"INSERT INTO data VALUES ('x', ''), ('y', '')",
				"CREATE TABLE other (n INT)",
			} {
				_, err := g.db.ExecContext(t.Context(), s)
				require.NoError(t, err)
			}
			require.NoError(t, g.Write(t.Context(), "a", 35, "by 35"))

			const update = "UPDATE data SET value = CONCAT(value, ?) WHERE name = ?"
			err := g.gate.Do(t.Context(), "a", 36, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, update, "36", "x")
				require.NoError(t, err)
				deadlocked := g.deadlock(t)
				_, err = tx.ExecContext(ctx, update, "36", "y")
				require.ErrorContains(t, err, "1213", "MariaDB's code for a deadlock")
				require.NoError(t, <-deadlocked)
				if swallows {
					_, err = tx.ExecContext(ctx, update, "again", "y")
				}
				return err
			})
			require.Error(t, err)

			if !swallows {
				require.NotContains(t, g.value(t, "y"), "36")
				continue
			}

			require.ErrorContains(t, err, "must return the first error")
			require.Contains(t, g.value(t, "y"), "again", "it stands")
			require.ErrorIs(t, g.Write(t.Context(), "a", 35, "late"), fence.ErrStale, "and so does the number")
		}
	})
}

// deadlock begins a transaction that has y and waits for x, and is the heavier one. It
// returns when the server shows that it waits.
func (g *gated) deadlock(t *testing.T) <-chan error {
	t.Helper()
	tx, err := g.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	for _, s := range []string{"INSERT INTO other VALUES (1), (2), (3), (4), (5), (6), (7), (8)", "UPDATE data SET value = 'heavy' WHERE name = 'y'"} {
		_, err = tx.ExecContext(t.Context(), s)
		require.NoError(t, err)
	}

	done := make(chan error, 1)
	go func() {
		_, err := tx.ExecContext(t.Context(), "UPDATE data SET value = 'heavy' WHERE name = 'x'")
		done <- errors.Join(err, tx.Commit())
	}()
	require.Eventually(t, func() bool {
		var waits int
		err := g.db.QueryRowContext(t.Context(), "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'innodb_row_lock_current_waits'").Scan(&waits)
		return err == nil && waits > 0
	}, time.Minute, 5*time.Millisecond)
	return done
}

// Keys do not wait for each other, also where both are new and lie side by side.
func TestNewKeysDoNotWaitForEachOther(t *testing.T) {
	on(t, isolations(t)[1:], func(t *testing.T, d database) { // SQLite locks the whole file
		g := openGated(t, d)
		require.NoError(t, g.gate.Do(t.Context(), "a", 36, func(ctx context.Context, _ *sql.Tx) error {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			return g.gate.Do(ctx, "b", 7, nothing)
		}))
	})
}

// A holder whose connection ends inside write leaves no data, and keeps no later holder out. One
// that is paused there does, until the database ends its transaction.
func TestAHolderThatStopsInsideAWrite(t *testing.T) {
	testmain.Long(t)
	on(t, isolations(t), func(t *testing.T, d database) {
		g := openGated(t, d)
		require.NoError(t, g.Write(t.Context(), "a", 35, "old"))

		ctx, cancel := context.WithCancel(t.Context())
		err := g.gate.Do(ctx, "a", 36, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, g.write, "a", "half")
			require.NoError(t, err)
			later, cancelLater := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancelLater()
			require.Error(t, g.Write(later, "a", 37, "new"), "it waits for us")

			cancel() // the connection is closed with it
			require.Eventually(t, func() bool {
				_, err := tx.ExecContext(t.Context(), "SELECT 1")
				return errors.Is(err, sql.ErrTxDone)
			}, time.Minute, time.Millisecond)
			return nil
		})

		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, "old", g.value(t, "a"))
		require.NoError(t, g.Write(t.Context(), "a", 37, "new"), "36 keeps no later holder out")
	})

	if testmain.Short(t) {
		return // MariaDB counts in seconds
	}

	for _, d := range every()[1:] {
		t.Run("paused, "+d.name, func(t *testing.T) {
			g := openGated(t, d)
			limit := "SET SESSION idle_in_transaction_session_timeout = '1s'"
			if d.driver == "mysql" {
				limit = "SET SESSION idle_transaction_timeout = 1"
			}

			err := g.gate.Do(t.Context(), "a", 36, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, limit)
				require.NoError(t, err)
				require.NoError(t, g.Write(ctx, "a", 37, "new"), "when the paused one's time is up")
				_, err = tx.ExecContext(ctx, g.write, "a", "late")
				require.Error(t, err)
				return nil
			})

			require.Error(t, err)
			require.Equal(t, "new", g.value(t, "a"))
		})
	}
}
