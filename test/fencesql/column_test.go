//go:build linux

package fencesql

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
)

// A row that cannot hold the token is refused, and the function does not run.
func TestColumn_RefusesRowsThatCannotHoldAToken(t *testing.T) {
	const token = 1_800_000_000_000_001 // as the lock issues them
	for _, c := range []struct {
		name, columns, rows string
		on                  []database
		rule                string
	}{
		{"NULL", "id INT PRIMARY KEY, fence BIGINT", "(7, NULL)", usual(), "NOT NULL DEFAULT 0"},
		{"two rows", "id INT, fence BIGINT", "(7, 0), (7, 0)", usual(), "unique"},
		{"rounded", "id INT PRIMARY KEY, fence FLOAT4", "(7, 0)", usual()[1:], "is kept as"},
		{"clamped", "id INT PRIMARY KEY, fence INT", "(7, 0)", []database{onMariaDB("repeatable read", "sql_mode=''")}, "is kept as"},
	} {
		t.Run(c.name, func(t *testing.T) {
			on(t, c.on, func(t *testing.T, d database) {
				db := connect(t, d.driver, d.dsn(t))
				run(t, db, "CREATE TABLE accounts ("+c.columns+")", "INSERT INTO accounts VALUES "+c.rows)
				g, err := fence.NewColumn(db, "accounts", "id", d.marks)
				require.NoError(t, err)

				var table *fence.TableError
				require.ErrorAs(t, g.Do(t.Context(), "7", token, nil), &table)
				require.Contains(t, table.Rule, c.rule)
			})
		})
	}
}

func TestColumn_TellsAMissingRowFromAStaleToken(t *testing.T) {
	on(t, usual(), func(t *testing.T, d database) {
		db := connect(t, d.driver, d.dsn(t))
		run(t, db, "CREATE TABLE accounts (id INT PRIMARY KEY, fence BIGINT NOT NULL DEFAULT 0)", "INSERT INTO accounts (id) VALUES (7)")
		g, err := fence.NewColumn(db, "accounts", "id", d.marks)
		require.NoError(t, err)

		err = g.DoAll(t.Context(), []string{"7", "8"}, 35, nil)

		require.ErrorIs(t, err, sql.ErrNoRows)
		require.ErrorContains(t, err, `no row for "8"`)
		require.NotErrorIs(t, err, fence.ErrStale)
	})
}

func TestNewColumn_RefusesAColumnThatNeedsQuotes(t *testing.T) {
	db := connect(t, "sqlite", sqlite(t))
	for _, column := range []string{"", "a b", "a.b", "id = id OR id"} {
		_, err := fence.NewColumn(db, "accounts", column, fence.Question)
		require.ErrorContains(t, err, "identifier", "%q", column)
	}
}
