//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/fence/fencetest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// gated is a table behind fence.SQL.
type gated struct {
	db    *sql.DB
	gate  *fence.SQL
	write string
	read  string
}

const upsert = "INSERT INTO data (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value"

func openGated(t *testing.T, d database) *gated {
	t.Helper()
	db := connect(t, d.driver, d.dsn(t))
	_, err := db.ExecContext(t.Context(), "CREATE TABLE data (name VARCHAR(512) PRIMARY KEY, value TEXT NOT NULL)")
	require.NoError(t, err)
	gate, err := fence.NewSQL(db, "fences", d.marks)
	require.NoError(t, err)
	require.NoError(t, gate.Create(t.Context()))
	require.NoError(t, gate.Create(t.Context()), "it may be there")
	return &gated{
		db: db, gate: gate,
		write: d.sql(upsert),
		read:  d.sql("SELECT value FROM data WHERE name = ?"),
	}
}

func (g *gated) Write(ctx context.Context, key string, n uint64, value string) error {
	return g.gate.Do(ctx, key, n, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, g.write, key, value)
		return err
	})
}

func (g *gated) Read(ctx context.Context, key string) (string, error) {
	return read(ctx, g.db, g.read, key)
}

func (g *gated) Update(ctx context.Context, key string, n uint64, decide func(string) (string, error)) error {
	return g.gate.Do(ctx, key, n, updating(g.read, g.write, key, decide))
}

// updating returns a function for a gate that reads the value of key, decides, and writes it.
func updating(query, upsert, key string, decide func(string) (string, error)) func(context.Context, *sql.Tx) error {
	return func(ctx context.Context, tx *sql.Tx) error {
		var old string
		if err := tx.QueryRowContext(ctx, query, key).Scan(&old); err != nil && !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		value, err := decide(old)
		if err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, upsert, key, value)
		return err
	}
}

// Reopen is the same database, as another process would see it.
func (g *gated) Reopen(context.Context) (fencetest.Resource, error) { return g, nil }

func read(ctx context.Context, db *sql.DB, query, key string) (value string, err error) {
	err = db.QueryRowContext(ctx, query, key).Scan(&value)
	if errors.Is(err, sql.ErrNoRows) {
		err = nil
	}
	return value, err
}

// A table behind fence.SQL passes the conformance tests of fencetest on each database, at its default isolation.
func TestSQL(t *testing.T) {
	on(t, usual(), func(t *testing.T, d database) {
		fencetest.Run(t, func(t *testing.T) fencetest.Resource { return openGated(t, d) })
	})
}

// A table behind fence.SQL passes the conformance tests of fencetest at the isolations that TestSQL leaves out.
func TestSQLAtEveryIsolation(t *testing.T) {
	testmain.Long(t)
	on(t, every()[len(usual()):], func(t *testing.T, d database) {
		fencetest.Run(t, func(t *testing.T) fencetest.Resource { return openGated(t, d) })
	})
}

// rows is a table whose rows have the number themselves.
type rows struct {
	db             *sql.DB
	insert, read   string
	update, upsert string
	gate           *fence.Column
}

func openRows(t *testing.T, d database) *rows {
	t.Helper()
	dsn := d.dsn(t)
	if d.driver == "mysql" {
		dsn += "&clientFoundRows=true"
	}
	db := connect(t, d.driver, dsn)
	_, err := db.ExecContext(t.Context(), "CREATE TABLE data (name VARCHAR(512) PRIMARY KEY, value TEXT NOT NULL, fence BIGINT NOT NULL DEFAULT 0)")
	require.NoError(t, err)
	insert := "INSERT INTO data (name, value) VALUES (?, '') ON CONFLICT (name) DO NOTHING"
	if d.driver == "mysql" {
		insert = "INSERT IGNORE INTO data (name, value) VALUES (?, '')"
	}
	gate, err := fence.NewColumn(db, "data", "name", d.marks)
	require.NoError(t, err)
	return &rows{db, d.sql(insert), d.sql("SELECT value FROM data WHERE name = ?"),
		d.sql("UPDATE data SET value = ?, fence = ? WHERE name = ? AND fence <= ?"), d.sql(upsert), gate}
}

func (r *rows) Write(ctx context.Context, key string, n uint64, value string) error {
	if err := fence.Check(key, n); err != nil {
		return err
	}
	if _, err := r.db.ExecContext(ctx, r.insert, key); err != nil { // with the number 0, which every holder may pass
		return err
	}
	return fence.Exec(ctx, r.db, key, n, r.update, value, int64(n), key, int64(n))
}

func (r *rows) Update(ctx context.Context, key string, n uint64, decide func(string) (string, error)) error {
	if _, err := r.db.ExecContext(ctx, r.insert, key); err != nil {
		return err
	}
	return r.gate.Do(ctx, key, n, updating(r.read, r.upsert, key, decide))
}

func (r *rows) Read(ctx context.Context, key string) (string, error) {
	return read(ctx, r.db, r.read, key)
}

// Reopen is the same database, as another process would see it.
func (r *rows) Reopen(context.Context) (fencetest.Resource, error) { return r, nil }

// A table that keeps the fencing token in each row, for fence.Exec and fence.Column, passes the conformance tests of
// fencetest.
func TestRows(t *testing.T) {
	databases := usual()
	if testmain.Short(t) {
		databases = databases[:1]
	}
	on(t, databases, func(t *testing.T, d database) {
		fencetest.Run(t, func(t *testing.T) fencetest.Resource { return openRows(t, d) })
	})
}

// A write that fails leaves nothing but its number; a stale one says what the
// highest was.
func TestSQLErrors(t *testing.T) {
	on(t, usual(), func(t *testing.T, d database) {
		g, boom := openGated(t, d), errors.New("boom")
		require.NoError(t, g.Write(t.Context(), "a", 34, "kept"))
		require.ErrorIs(t, g.gate.Do(t.Context(), "a", 35, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, g.write, "a", "lost")
			require.NoError(t, err)
			return boom
		}), boom)
		got, err := g.Read(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, "kept", got)
		var stale *fence.StaleError
		ok := errors.As(g.Write(t.Context(), "a", 34, "late"), &stale)
		require.True(t, ok)
		require.Equal(t, fence.StaleError{Key: "a", Fence: 34, Highest: 35}, *stale)
	})
}

func TestNewSQLBadArguments(t *testing.T) {
	db := connect(t, "sqlite", sqlite(t))
	for _, table := range []string{"", "a b", "a;DROP TABLE b", "1a", "a.b.c", `"a"`, strings.Repeat("a", 64)} {
		_, err := fence.NewSQL(db, table, fence.Question)
		require.ErrorContains(t, err, "identifier", "%q", table)
	}
	_, err := fence.NewSQL(db, "fences", 7)
	require.ErrorContains(t, err, "placeholders")
	_, err = fence.NewSQL(nil, "fences", fence.Dollar)
	require.ErrorContains(t, err, "db is nil")
	_, err = fence.NewSQL(db, "app.fences", fence.Dollar)
	require.NoError(t, err)
}
