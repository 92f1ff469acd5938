//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/examples/transfer"
	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/redlocktest"
)

// The transfer of docs/fencing.md works on the tables of that page, and returns the errors that it lists.
func TestTransfer_DoesWhatTheManualSays(t *testing.T) {
	page, err := os.ReadFile("../../docs/fencing.md")
	require.NoError(t, err)
	d := onPostgres("read committed")
	b := &bank{database: d, db: connect(t, d.driver, d.dsn(t))}
	run(t, b.db, string(regexp.MustCompile("(?s)```sql\n(.*?)```").FindSubmatch(page)[1]), "INSERT INTO accounts VALUES (1, 100), (2, 100)")

	ctx := t.Context()
	locker, err := redlock.New(redlocktest.NewNodes(3).Nodes(), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer locker.Close()
	require.NoError(t, locker.InitForce(ctx))
	accounts, err := transfer.NewBank(locker, b.db)
	require.NoError(t, err)

	t.Run("transfers in both directions", func(t *testing.T) {
		var wg sync.WaitGroup
		for range 10 {
			for _, c := range [][3]int64{{1, 2, 3}, {2, 1, 1}} {
				wg.Go(func() {
					if err := accounts.Transfer(ctx, c[0], c[1], c[2]); err != nil {
						t.Error(err)
					}
				})
			}
		}
		wg.Wait()
	})

	t.Run("refusals", func(t *testing.T) {
		require.ErrorIs(t, accounts.Transfer(ctx, 1, 2, 81), transfer.ErrTooLittle)
		require.ErrorIs(t, accounts.Transfer(ctx, 1, 3, 5), sql.ErrNoRows)
		require.ErrorContains(t, accounts.Transfer(ctx, 1, 2, -5), "positive")

		require.NoError(t, gateOver(t, b.db, d).Do(ctx, "account:2", fence.Most, nothing))
		require.ErrorIs(t, accounts.Transfer(ctx, 1, 2, 5), fence.ErrStale)

		lease, err := locker.Acquire(ctx, "account:1")
		require.NoError(t, err)
		defer lease.Release(ctx)
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.ErrorIs(t, accounts.Transfer(short, 1, 2, 5), redlock.ErrHeld)
	})

	require.Equal(t, []int64{80, 120}, []int64{b.balance(t, "1"), b.balance(t, "2")})
}
