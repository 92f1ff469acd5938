//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
)

// between does something once, before the first statement of a kind is sent.
type between struct {
	prefix string
	once   sync.Once
	do     func()
}

func (b *between) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if strings.HasPrefix(q.SQL, b.prefix) {
		b.once.Do(b.do)
	}
	return ctx
}

func (*between) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// Another holder is the first to write the key
// just after the UPDATE found no row, so the query sees a lower number in a row
// that nothing has locked yet. A later holder would get in between.
func TestSQL_LocksARowThatAnotherWriterJustInserted(t *testing.T) {
	dsn := onPostgres("read committed").dsn(t)
	other := connect(t, "pgx", dsn)
	first, err := fence.NewSQL(other, "fences", fence.Dollar)
	require.NoError(t, err)
	require.NoError(t, first.Create(t.Context()))
	nothing := func(context.Context, *sql.Tx) error { return nil }

	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)
	config.Tracer = &between{prefix: "SELECT fence", do: func() {
		require.NoError(t, first.Do(t.Context(), "a", 2, nothing))
	}}
	db := stdlib.OpenDB(*config)
	defer func() { require.NoError(t, db.Close()) }()
	second, err := fence.NewSQL(db, "fences", fence.Dollar)
	require.NoError(t, err)
	wrote := false
	require.NoError(t, second.Do(t.Context(), "a", 3, func(ctx context.Context, _ *sql.Tx) error {
		wrote = true
		_, err := other.ExecContext(ctx, "SELECT fence FROM fences WHERE name = 'a' FOR UPDATE NOWAIT")
		require.ErrorContains(t, err, "could not obtain lock", "the row belongs to this write until it is committed")
		return nil
	}))
	require.True(t, wrote)
	require.ErrorIs(t, first.Do(t.Context(), "a", 2, nothing), fence.ErrStale, "the number was raised to 3")
}
