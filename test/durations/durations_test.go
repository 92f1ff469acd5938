package durations

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

const (
	least = time.Duration(math.MinInt64)
	most  = time.Duration(math.MaxInt64)
	ttl   = 10 * time.Second
	day   = 24 * time.Hour
)

var extremes = []time.Duration{
	least, least + 1, -clock.Longest, -1, 0, 1, time.Second,
	clock.Longest - 1, clock.Longest, clock.Longest + 1, clock.Horizon + 1, most / 2, most - 1, most,
}

// movingClock gains a nanosecond with every reading. Some sums overflow only if two readings differ.
type movingClock struct {
	clock.Source
	readings atomic.Int64
}

func (c *movingClock) Now() time.Time { return time.Now().Add(time.Duration(c.readings.Add(1))) }

// world is a Locker on three nodes.
type world struct {
	*testing.T
	l     *redlock.Locker
	nodes *redlocktest.Nodes
}

// A row uses one duration. try checks its effect, and returns a ConfigError exactly for those outside of from and to.
type row struct {
	of       string // the declarations that take the duration, or else where it comes from
	from, to time.Duration
	orZero   bool // 0 selects a default
	try      func(w world, d time.Duration) error
}

// Each value is refused or has its plain meaning, and the Locker's other leases are still renewed and ended on time.
func TestExtremeDurations(t *testing.T) {
	for _, r := range table {
		for _, d := range extremes {
			t.Run(strings.ReplaceAll(r.of, "/", "_")+"/"+d.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, nodes := redlocktest.NewLocker(t, 3, redlock.WithClock(&movingClock{Source: clock.System()}))
					w := world{t, l, nodes}
					renewed, expiring := w.acquire("renewed").Context(), w.acquire("expiring", redlock.WithoutRenewal()).Context()

					if err := r.try(w, d); r.from <= d && d <= r.to || r.orZero && d == 0 {
						require.NoError(t, err)
					} else {
						require.ErrorIs(t, err, redlock.ErrConfig)
					}
					time.Sleep(2 * ttl)
					select {
					case <-expiring.Done():
					default:
						t.Error("a holder was not told of its expiry")
					}
					require.NoError(t, renewed.Err())
				})
			})
		}
	}
}

func (w world) acquire(name string, opts ...redlock.LockOption) *redlock.Lease {
	w.Helper()
	lease, err := w.l.Acquire(w.Context(), name, opts...)
	require.NoError(w, err)
	return lease
}

// aMinute returns a context that ends a wait which is too long.
func (w world) aMinute() context.Context {
	ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
	w.Cleanup(cancel)
	return ctx
}

// apart returns a new world, for a row that breaks a quorum.
func (w world) apart() world {
	l, nodes := redlocktest.NewLocker(w, 3, redlock.WithClock(&movingClock{Source: clock.System()}))
	return world{w.T, l, nodes}
}

func (w world) onAll(do func(*redlocktest.Node)) {
	for i := range w.nodes.Len() {
		do(w.nodes.At(i))
	}
}

// requireTook checks that something which began at began took d, or else was ended by aMinute.
func (w world) requireTook(began time.Time, d time.Duration) {
	w.Helper()
	require.WithinDuration(w, began.Add(max(0, min(d, time.Minute))), time.Now(), time.Second/2)
}

func nothing(context.Context) error { return nil }

// pass lets virtual time pass, and what is due by then happen.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
