//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
)

func nothing(context.Context, *sql.Tx) error { return nil }

// run runs statements.
func run(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, s := range statements {
		_, err := db.ExecContext(t.Context(), s)
		require.NoError(t, err, s)
	}
}

// gateOver is a gate over a table called fences.
func gateOver(t *testing.T, db *sql.DB, d database) *fence.SQL {
	t.Helper()
	g, err := fence.NewSQL(db, "fences", d.marks)
	require.NoError(t, err)
	return g
}

// Processes that start together make the table together.
func TestCreateTogether(t *testing.T) {
	on(t, usual(), func(t *testing.T, d database) {
		db := connect(t, d.driver, d.dsn(t))
		for range 5 {
			var wg sync.WaitGroup
			start := make(chan struct{})
			for range 8 {
				g := gateOver(t, db, d)
				wg.Go(func() {
					<-start
					if err := g.Create(t.Context()); err != nil {
						t.Error(err)
					}
				})
			}
			close(start)
			wg.Wait()
			run(t, db, "DROP TABLE fences")
		}
	})
}

// A table that would let lower numbers through is refused before the first write.
func TestSQL_RefusesTablesThatCannotHoldFencingTokens(t *testing.T) {
	lite, post, maria := usual()[0], usual()[1], usual()[2]
	const key = " (name VARCHAR(512) PRIMARY KEY, fence "
	for _, c := range []struct {
		name, table string
		d           database
		rule        string // "" for one that can
	}{
		{"REAL", key + "REAL NOT NULL)", post, "BIGINT"},
		{"DOUBLE", key + "DOUBLE PRECISION NOT NULL)", post, ""},
		{"NUMERIC", key + "NUMERIC NOT NULL)", post, ""},
		{"INTEGER", key + "INTEGER NOT NULL)", post, ""}, // refuses what it cannot hold
		{"no key", " (name TEXT NOT NULL, fence BIGINT NOT NULL)", post, "PRIMARY KEY"},
		{"TEXT", key + "TEXT NOT NULL)", lite, "BIGINT"},
		{"INTEGER", key + "INTEGER NOT NULL)", lite, ""},
		{"no key", " (name TEXT NOT NULL, fence BIGINT NOT NULL)", lite, "PRIMARY KEY"},
		{"INT", key + "INT NOT NULL)", maria, ""},
		{"FLOAT", key + "FLOAT NOT NULL)", maria, "BIGINT"},
		{"no key", " (name VARCHAR(512) NOT NULL, fence BIGINT NOT NULL)", maria, "PRIMARY KEY"},
		{"MyISAM", key + "BIGINT NOT NULL) ENGINE=MyISAM CHARACTER SET latin1", maria, "InnoDB"},
		{"clamped", key + "INT NOT NULL)", onMariaDB("repeatable read", "sql_mode=''"), "BIGINT"},
	} {
		t.Run(c.d.name+", "+c.name, func(t *testing.T) {
			db := connect(t, c.d.driver, c.d.dsn(t))
			run(t, db, "CREATE TABLE fences"+c.table)
			g := gateOver(t, db, c.d)

			for range 2 {
				err := g.Do(t.Context(), "k", 35, nothing)
				if c.rule == "" {
					require.NoError(t, err)
					continue
				}
				var table *fence.TableError
				require.ErrorAs(t, err, &table)
				require.Contains(t, table.Rule, c.rule)
			}

			var left int
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM fences WHERE name <> 'k'").Scan(&left))
			require.Zero(t, left, "trying it out leaves nothing")
		})
	}
}

// An UPDATE that is kept from changing the row is no number that was raised. A trigger and
// row-level security do that without an error, for all rows or for some.
func TestSQL_RefusesATableThatIgnoresItsUpdate(t *testing.T) {
	d := usual()[1]
	for name, c := range map[string]struct{ skips, first string }{
		"for all rows": {"TRUE", "keeps an UPDATE from changing"},
		"for some":     {"NEW.name = 'k' AND NEW.fence > 35", ""},
	} {
		t.Run("a trigger "+name, func(t *testing.T) {
			db := connect(t, d.driver, d.dsn(t))
			g := gateOver(t, db, d)
			require.NoError(t, g.Create(t.Context()))
			run(t, db, "CREATE FUNCTION frozen() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
				"CREATE TRIGGER frozen BEFORE UPDATE ON fences FOR EACH ROW WHEN ("+c.skips+") EXECUTE FUNCTION frozen()")
			refused(t, g, c.first)
		})
	}

	t.Run("a trigger that keeps the old row", func(t *testing.T) {
		db := connect(t, d.driver, d.dsn(t))
		g := gateOver(t, db, d)
		require.NoError(t, g.Create(t.Context()))
		run(t, db, "CREATE FUNCTION kept() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END'",
			"CREATE TRIGGER kept BEFORE UPDATE ON fences FOR EACH ROW EXECUTE FUNCTION kept()")
		refused(t, g, "keeps an UPDATE from changing")
	})

	t.Run("row-level security", func(t *testing.T) {
		dsn := d.dsn(t)
		db := connect(t, d.driver, dsn)
		require.NoError(t, gateOver(t, db, d).Create(t.Context()))

		var schema string
		require.NoError(t, db.QueryRowContext(t.Context(), "SELECT current_schema()").Scan(&schema))
		run(t, db, "CREATE ROLE app LOGIN", "ALTER TABLE fences ENABLE ROW LEVEL SECURITY",
			"CREATE POLICY see ON fences FOR SELECT USING (true)", "CREATE POLICY add ON fences FOR INSERT WITH CHECK (true)",
			"GRANT USAGE ON SCHEMA "+schema+" TO app", "GRANT SELECT, INSERT, UPDATE ON fences TO app")

		refused(t, gateOver(t, connect(t, d.driver, strings.Replace(dsn, "user=postgres", "user=app", 1)), d), "keeps an UPDATE from changing")
	})
}

// A trigger that puts a new row elsewhere is an error, and no endless loop.
func TestATriggerThatMovesNewRows(t *testing.T) {
	d := usual()[2]
	db := connect(t, d.driver, d.dsn(t))
	g := gateOver(t, db, d)
	require.NoError(t, g.Create(t.Context()))
	run(t, db, "CREATE TRIGGER moved BEFORE INSERT ON fences FOR EACH ROW SET NEW.name = IF(NEW.name = 'k', UUID(), NEW.name)")
	require.ErrorContains(t, g.Do(t.Context(), "k", 35, nothing), "check for a trigger")
}

// refused writes with rising numbers, of which the table keeps none above 35.
func refused(t *testing.T, g *fence.SQL, first string) {
	t.Helper()
	var table *fence.TableError
	if err := g.Do(t.Context(), "k", 35, nothing); first == "" {
		require.NoError(t, err)
	} else {
		require.ErrorAs(t, err, &table)
		require.ErrorContains(t, err, first)
	}
	require.ErrorAs(t, g.Do(t.Context(), "k", 40, nothing), &table)
	require.ErrorAs(t, g.Do(t.Context(), "k", 36, nothing), &table)
}

// Keys that MariaDB's usual collation takes for one have numbers of their own.
func TestKeysOfMariaDB(t *testing.T) {
	d := usual()[2]
	db := connect(t, d.driver, d.dsn(t))
	g := gateOver(t, db, d)
	require.NoError(t, g.Create(t.Context()))
	for n, key := range []string{"ä", "a ", "A", "a"} {
		require.NoError(t, g.Do(t.Context(), key, uint64(9-n), nothing), "%q", key)
	}
	run(t, db, "DROP TABLE fences", "CREATE TABLE fences (name VARCHAR(512) PRIMARY KEY, fence BIGINT NOT NULL) CHARACTER SET utf8mb4")
	require.NoError(t, g.Do(t.Context(), "A", 9, nothing))
	require.ErrorIs(t, g.Do(t.Context(), "a", 3, nothing), fence.ErrStale, "as the doc of NewSQL says of such a column")
}

// A lock's name may be longer than a key.
func TestALongKeyIsStoredWholeOrRefusedWithAdvice(t *testing.T) {
	on(t, usual(), func(t *testing.T, d database) {
		g := gateOver(t, connect(t, d.driver, d.dsn(t)), d)
		require.NoError(t, g.Create(t.Context()))
		longest := strings.Repeat("x", 512)
		require.NoError(t, g.Do(t.Context(), longest, 9, nothing))

		err := g.Do(t.Context(), longest+"y", 3, nothing)
		if d.driver == "sqlite" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "at most 512; pass a digest")
		}
	})
}

// Exec needs a number in every row.
func TestExecOnARowWithoutANumber(t *testing.T) {
	on(t, usual(), func(t *testing.T, d database) {
		db := connect(t, d.driver, d.dsn(t))
		run(t, db, "CREATE TABLE orders (id INT PRIMARY KEY, state VARCHAR(9))", "INSERT INTO orders VALUES (7, 'new')")
		update := d.sql("UPDATE orders SET state = 'paid', fence = ? WHERE id = 7 AND fence <= ?")
		run(t, db, "ALTER TABLE orders ADD COLUMN fence BIGINT")
		require.ErrorIs(t, fence.Exec(t.Context(), db, "order:7", 36, update, 36, 36), fence.ErrStale, "as its doc says of NULL")
		run(t, db, "ALTER TABLE orders DROP COLUMN fence", "ALTER TABLE orders ADD COLUMN fence BIGINT NOT NULL DEFAULT 0")
		require.NoError(t, fence.Exec(t.Context(), db, "order:7", 36, update, 36, 36))
		require.ErrorIs(t, fence.Exec(t.Context(), db, "order:7", 35, update, 35, 35), fence.ErrStale)
	})
}
