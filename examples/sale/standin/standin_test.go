package standin

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// right is as it should be, blind the trap.
func right(m *Memory) Store { return m }
func blind(m *Memory) Store { return Blind{m} }

// desks are several servers over three nodes in memory, in virtual time.
func desks(t *testing.T, n int, items int64, way func(*Memory) Store,
	f func(t *testing.T, all []*Desk, nodes *redlocktest.Nodes, m *Memory),
) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m, quiet := NewMemory(items), redlock.WithLogger(slog.New(slog.DiscardHandler))
		store := way(m)
		l, nodes := redlocktest.NewLocker(t, 3, quiet)
		var all []*Desk
		for i := range n {
			if i > 0 {
				l = nodes.NewLocker(t, quiet)
			}
			all = append(all, &Desk{Locker: l, Store: store, Think: 100 * time.Millisecond, Wait: 30 * time.Second})
		}
		f(t, all, nodes, m)
	})
}

// kill stops a majority.
func kill(nodes *redlocktest.Nodes) {
	nodes.At(0).Kill()
	nodes.At(1).Kill()
}

const stock = 20

// rush sells to three times as many as there are items, while Redis dies partway and
// comes back later.
func rush(t *testing.T) (sold int, left int64, by map[By]int) {
	by = make(map[By]int)
	desks(t, 4, stock, right, func(t *testing.T, all []*Desk, nodes *redlocktest.Nodes, m *Memory) {
		for _, d := range all {
			d.Wait = time.Second
			d.Think = 400 * time.Millisecond
		}

		time.AfterFunc(1500*time.Millisecond, func() { kill(nodes) })
		time.AfterFunc(4*time.Second, func() {
			nodes.At(0).Start()
			nodes.At(1).Start()
		})

		var wg sync.WaitGroup
		var mu sync.Mutex
		for i := range 3 * stock {
			wg.Go(func() {
				for { // a buyer that was told to come back does so
					how, err := all[i%len(all)].Sell(t.Context(), "poster")
					if errors.Is(err, redlock.ErrHeld) {
						continue
					}
					if err == nil {
						mu.Lock()
						by[how]++
						sold++
						mu.Unlock()
					} else {
						require.ErrorIs(t, err, ErrSoldOut)
					}
					return
				}
			})
		}
		wg.Wait()

		left = m.row.left
	})
	return sold, left, by
}

func TestTheDatabaseTakesOverAndTheStockIsExact(t *testing.T) {
	sold, left, by := rush(t)
	require.Zero(t, left)
	require.Equal(t, stock, sold, "%v", by)
	require.Positive(t, by[ByRedis], "Redis was there at first")
	require.Positive(t, by[ByDatabase], "and then was not")
}

// TestAHolderByRedisIsOvertaken has one seller thinking under its lease when Redis
// dies and another one sells by the database. There is one item. Two locks that do not
// know of each other sell it twice.
func TestAHolderByRedisIsOvertaken(t *testing.T) {
	for name, c := range map[string]struct {
		way  func(*Memory) Store
		sold int
	}{
		"the row has the say": {right, 1},
		"the trap":            {blind, 2},
	} {
		t.Run(name, func(t *testing.T) {
			desks(t, 2, 1, c.way, func(t *testing.T, all []*Desk, nodes *redlocktest.Nodes, _ *Memory) {
				all[0].Think, all[1].Wait = 5*time.Second, time.Second // within the lease, which lasts for 10 s

				var errs [2]error
				var how [2]By
				var wg sync.WaitGroup
				wg.Go(func() { how[0], errs[0] = all[0].Sell(t.Context(), "poster") })
				time.Sleep(time.Second)
				kill(nodes)
				wg.Go(func() { how[1], errs[1] = all[1].Sell(t.Context(), "poster") })
				wg.Wait()

				require.NoError(t, errs[1])
				require.Equal(t, ByDatabase, how[1])
				sold := 1
				if errs[0] == nil {
					sold++
				} else {
					require.ErrorIs(t, errs[0], ErrSoldOut, "it began again, and saw that there is none left")
				}
				require.Equal(t, c.sold, sold)
			})
		})
	}
}

// TestALateHolderDoesNotPushOutTheNext: a holder that was paused before it entered
// has a lower fence than the one after it.
func TestALateHolderDoesNotPushOutTheNext(t *testing.T) {
	m, ctx := NewMemory(3), t.Context()
	next, err := m.Enter(ctx, "poster", 20)
	require.NoError(t, err)
	_, err = m.Enter(ctx, "poster", 11)
	require.ErrorIs(t, err, ErrOvertaken)
	require.NoError(t, m.Sell(ctx, next, next.Left-1))
	require.EqualValues(t, 2, m.row.left)
}

// The database stands in only for a Redis that is down: not when the wait runs out, nor when the caller's context ends.
func TestSell_DoesNotFallBackWhileTheLockIsHeld(t *testing.T) {
	desks(t, 2, 5, right, func(t *testing.T, all []*Desk, _ *redlocktest.Nodes, _ *Memory) {
		busy, err := all[0].Locker.Acquire(t.Context(), "product:poster")
		require.NoError(t, err)
		all[1].Wait = time.Second
		_, err = all[1].Sell(t.Context(), "poster")
		require.ErrorIs(t, err, redlock.ErrHeld, "Redis works: nobody goes round the line")
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, err = all[1].Sell(ctx, "poster")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, busy.Release(t.Context()))
		how, err := all[1].Sell(t.Context(), "poster")
		require.NoError(t, err)
		require.Equal(t, ByRedis, how)
	})
}
