//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
)

// Another holder is the first to use a key, just after our UPDATE or our query has found no row.
func TestSQL_LocksARowThatAnotherWriterJustInserted(t *testing.T) {
	on(t, usual()[1:], func(t *testing.T, d database) {
		b := &bank{database: d, source: d.dsn(t)}
		b.db = connect(t, d.driver, b.source)
		require.NoError(t, gateOver(t, b.db, d).Create(t.Context()))
		s := b.stepper(t)
		first, second := gateOver(t, b.db, d), gateOver(t, s.DB, d)
		require.NoError(t, second.Do(t.Context(), "tests the table", 1, nothing))

		for _, key := range []string{"SELECT", "INSERT"} { // the statement before which the other holder comes
			s.before = func(statement string) {
				if strings.HasPrefix(statement, key) {
					s.before = func(string) {}
					require.NoError(t, first.Do(t.Context(), key, 2, nothing))
				}
			}

			require.NoError(t, second.Do(t.Context(), key, 3, func(ctx context.Context, _ *sql.Tx) error {
				_, err := b.db.ExecContext(ctx, d.sql("SELECT fence FROM fences WHERE name = ? FOR UPDATE NOWAIT"), key)
				require.Regexp(t, "could not obtain lock|Lock wait timeout", err, "the row is locked until this write is committed")
				return nil
			}))
			require.ErrorIs(t, first.Do(t.Context(), key, 2, nothing), fence.ErrStale, "the number was raised to 3")
		}
	})
}
