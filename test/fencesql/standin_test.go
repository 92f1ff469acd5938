//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/examples/sale/standin"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// afterSale is a store that calls sold after each sale of a holder by Redis.
type afterSale struct {
	standin.Store
	sold func()
}

func (s afterSale) Sell(ctx context.Context, t standin.Turn, left int64) error {
	err := s.Store.Sell(ctx, t, left)
	if err == nil {
		s.sold()
	}
	return err
}

// TestTheDatabaseTakesOver sells the last items by four clients of three real Redis
// servers, of which two are killed partway: the stock of the real database is exact,
// and both locks had a part in it.
func TestTheDatabaseTakesOver(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	on(t, usual()[:2], func(t *testing.T, d database) {
		const stock, buyers, before = 30, 60, 10
		store := standin.SQL{DB: connect(t, d.driver, d.dsn(t))}
		require.NoError(t, store.Create(t.Context(), "poster", stock))
		servers, err := redisproc.StartN(t.Context(), 3, redisproc.Options{})
		require.NoError(t, err)
		var addrs []string
		for _, s := range servers {
			t.Cleanup(func() { _ = s.Close() })
			addrs = append(addrs, s.Addr())
		}
		var lockers []*redlock.Locker
		for range 4 {
			nodes, err := redlock.ParseNodes(addrs...)
			require.NoError(t, err)
			l, err := redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			lockers = append(lockers, l)
		}
		require.NoError(t, lockers[0].InitForce(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		var redis, base, none atomic.Int64
		var sales atomic.Int64
		withOutage := afterSale{store, func() { // under the lock, so that nobody sells between the two
			if sales.Add(1) == before {
				servers[0].Kill()
				servers[1].Kill()
			}
		}}
		var wg sync.WaitGroup
		for i := range buyers {
			wg.Go(func() {
				desk := &standin.Desk{Locker: lockers[i%len(lockers)], Store: withOutage, Think: 5 * time.Millisecond, Wait: 500 * time.Millisecond}
				how, err := desk.Sell(ctx, "poster")
				for errors.Is(err, redlock.ErrHeld) {
					how, err = desk.Sell(ctx, "poster")
				}
				switch {
				case errors.Is(err, standin.ErrSoldOut):
					none.Add(1)
				case err != nil:
					t.Error(err)
				case how == standin.ByDatabase:
					base.Add(1)
				default:
					redis.Add(1)
				}
			})
		}
		wg.Wait()
		require.EqualValues(t, stock, redis.Load()+base.Load())
		require.EqualValues(t, buyers-stock, none.Load())
		require.GreaterOrEqual(t, redis.Load(), int64(before))
		require.Positive(t, base.Load(), "Redis was gone before the stock was")
		var left int64
		require.NoError(t, store.DB.QueryRowContext(ctx, "SELECT remaining FROM stock").Scan(&left))
		require.Zero(t, left)
	})
}

// This is the one crossing that two locks cannot see, on each database:
// a holder by Redis has read the stock, another seller sells by the row's lock.
func TestStandIn_RowLockOvertakesAHolderOfTheRedisLock(t *testing.T) {
	on(t, usual()[:2], func(t *testing.T, d database) {
		ctx, store := t.Context(), standin.SQL{DB: connect(t, d.driver, d.dsn(t))}
		require.NoError(t, store.Create(ctx, "poster", 2))
		turn, err := store.Enter(ctx, "poster", 30)
		require.NoError(t, err)
		require.EqualValues(t, 2, turn.Left)

		// The other seller sells by the row's lock, which overtakes the holder's turn.
		inside, sold := make(chan struct{}), make(chan error)
		go func() {
			<-inside // while the row is locked
			sold <- store.Sell(ctx, turn, turn.Left-1)
		}()
		require.NoError(t, store.Alone(ctx, "poster", func(_ context.Context, left int64) (int64, error) {
			close(inside)
			return left - 1, nil
		}))
		require.ErrorIs(t, <-sold, standin.ErrOvertaken)

		// A sale that fails changes no stock.
		boom := errors.New("boom")
		require.ErrorIs(t, store.Alone(ctx, "poster", func(context.Context, int64) (int64, error) { return 0, boom }), boom)

		_, err = store.Enter(ctx, "poster", 21)
		require.ErrorIs(t, err, standin.ErrOvertaken, "a holder that was paused at the door")

		turn, err = store.Enter(ctx, "poster", 30)
		require.NoError(t, err)
		require.EqualValues(t, 1, turn.Left, "sold once")
		require.NoError(t, store.Sell(ctx, turn, 0))
		require.NoError(t, store.Sell(ctx, turn, 0), "an answer that was lost, and the same again")

		require.ErrorIs(t, store.Alone(ctx, "calendar", nil), sql.ErrNoRows)
	})
}
