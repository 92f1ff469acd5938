package lock_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// These tests count what waiting costs, in virtual time, where no busy processor adds to a figure. They include the
// scenarios N8 to N11 of bench/, with the same targets.

// grantCost is the mean cost of a grant of a lock that many processes want.
type grantCost struct {
	gap          float64 // round trips from the call of Release to the next holder
	calls, polls float64 // to all nodes; the calls are without the polls
	pollRate     float64 // a second, for each process and node
	overtakes    int     // all grants to a process that came over a round trip later than one that still waits
}

// costOfGrants lets processes of one caller each want one lock again and again, and hold it for a round trip.
func costOfGrants(t *testing.T, processes int, opts ...redlock.LockOption) (cost grantCost) {
	const grants, arrival = 60, time.Second
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		first, err := locktest.OverMem(t, mems).Acquire(t.Context(), "hot")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var (
			m        costMeter
			wg       sync.WaitGroup
			mu       sync.Mutex
			waiting  = map[int]time.Time{}
			released time.Time
			granted  int
		)
		locked := func(f func()) {
			mu.Lock()
			defer mu.Unlock()
			f()
		}
		var start time.Time
		grant := func(i int) {
			for _, since := range waiting {
				if waiting[i].Sub(since) > costTrip {
					cost.overtakes++
					break
				}
			}
			delete(waiting, i)
			cost.gap += costTrips(time.Since(released)) / grants
			if granted++; granted == grants {
				calls, polls := float64(m.calls.Load()), float64(m.polls.Load())
				cost.calls, cost.polls = (calls-polls)/grants, polls/grants
				cost.pollRate = polls / time.Since(start).Seconds() / float64(processes*len(mems))
				cancel()
			}
		}
		for i := range processes {
			wg.Go(func() {
				l := m.locker(t, mems)
				for time.Sleep(rand.N(arrival)); ; {
					locked(func() { waiting[i] = time.Now() })
					lease, err := l.Acquire(ctx, "hot", opts...)
					if err != nil {
						return
					}
					locked(func() { grant(i) })
					time.Sleep(costTrip)
					locked(func() { released = time.Now() })
					assert.NoError(t, lease.Release(t.Context()))
				}
			})
		}
		time.Sleep(arrival + 15*costTrip)
		m.calls.Store(0)
		m.polls.Store(0)
		locked(func() { start, released = time.Now(), time.Now() })
		require.NoError(t, first.Release(t.Context()))
		wg.Wait()
		require.Equal(t, grants, granted)
	})
	t.Logf("%d processes: %+v", processes, cost)
	return cost
}

func requireGrantsScale(t *testing.T, processes int, opts ...redlock.LockOption) {
	t.Helper()
	few, many := costOfGrants(t, 20, opts...), costOfGrants(t, processes, opts...)
	for _, c := range []grantCost{few, many} {
		require.LessOrEqual(t, c.gap, 2.2)
		require.Zero(t, c.overtakes)
		require.LessOrEqual(t, c.pollRate, 2.0)
	}
	require.LessOrEqual(t, many.calls, 2*few.calls)
}

func TestCost_OfAGrantIsFlatAmongDozens(t *testing.T) { requireGrantsScale(t, 60) }

func TestCost_OfAGrantIsFlatAmongHundreds(t *testing.T) {
	testmain.Long(t)
	t.Run("plain", func(t *testing.T) { requireGrantsScale(t, 200) })
	t.Run("fair", func(t *testing.T) { requireGrantsScale(t, 200, redlock.WithFair()) })
}

func TestCost_OfAGrantIsFlatAmongThousands(t *testing.T) {
	testmain.Long(t)
	testmain.Plain(t)
	requireGrantsScale(t, 2000)
}

// costTrip is the mean round trip of every link.
const costTrip = 30 * time.Millisecond

func costTrips(d time.Duration) float64 { return float64(d) / float64(costTrip) }

// costOneWay varies by a tenth: with equal delays all nodes would see callers in the same order, and no vote would split.
func costOneWay() time.Duration { return costTrip*45/100 + rand.N(costTrip/10) }

// costSubscription delays one message after the other, which is right while they are half a round trip apart.
type costSubscription struct{ backend.Subscription }

func (s costSubscription) Next() (string, error) {
	defer time.Sleep(costOneWay())
	return s.Subscription.Next()
}

type costDialer struct {
	backend.Dialer
	*costMeter
}

func (d costDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	c, err := d.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	var number atomic.Int64 // of the last Register
	return locktest.Intercept(c, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		d.calls.Add(int64(len(calls)))
		for i := range calls {
			if c := &calls[i]; c.Op == backend.Register && number.Swap(c.Number) == c.Number && c.Number != 0 {
				d.polls.Add(1)
			}
		}
		time.Sleep(costOneWay())
		err := next(calls, replies)
		if d.weighs {
			text, _ := json.Marshal(replies)
			d.bytes.Add(int64(len(text)))
		}
		time.Sleep(costOneWay())
		return err
	}), nil
}

func (d costDialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	time.Sleep(3 * costTrip) // TCP, the greeting, SUBSCRIBE
	s, err := d.Dialer.(backend.Listener).Listen(ctx, channel, timeout)
	if err != nil {
		return nil, err
	}
	return costSubscription{s}, nil
}

// costMeter counts what passes the links of some Lockers, to all nodes together.
type costMeter struct {
	calls, polls atomic.Int64 // a poll is a Register that refreshes an entry
	weighs       bool
	bytes        atomic.Int64 // with weighs: of the replies as JSON, which grow as those on the wire do
}

// locker returns a connected Locker behind links that m counts.
func (m *costMeter) locker(t testing.TB, mems []*memnode.Node) *redlock.Locker {
	var nodes []redlock.Node
	for _, n := range mems {
		nodes = append(nodes, redlock.NodeOver(costDialer{n.Dialer(), m}))
	}
	l, err := redlock.New(nodes, locktest.NoLog)
	assert.NoError(t, err) //nolint:testifylint // crowds connect in goroutines of their own
	t.Cleanup(func() { _ = l.Close() })
	locktest.StopListWatch(l)
	assert.NoError(t, l.Do(t.Context(), fmt.Sprintf("connect %p", l), func(context.Context) error { return nil }))
	return l
}

// costFill acquires all permits of the semaphore "x".
func costFill(t *testing.T, l *redlock.Locker, permits int) []*redlock.Lease {
	t.Helper()
	s, held := redlock.NewSemaphore(l, "x", permits), make([]*redlock.Lease, permits)
	var wg sync.WaitGroup
	for i := range held {
		wg.Go(func() {
			var err error
			held[i], err = s.Acquire(t.Context())
			assert.NoError(t, err)
		})
	}
	wg.Wait()
	return held
}

func TestCost_OfAFullSemaphoreIsOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const permits, wins = 100, 20
		mems := locktest.InitialisedNodes(t, 3)
		held := costFill(t, new(costMeter).locker(t, mems), permits)
		var m costMeter
		s := redlock.NewSemaphore(m.locker(t, mems), "x", permits)
		time.Sleep(2 * costTrip)
		m.calls.Store(0)
		_, err := s.TryAcquire(t.Context())
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.LessOrEqual(t, m.calls.Load(), int64(2*len(mems)), "calls for a refusal")

		var refusing, winning time.Duration
		for _, i := range rand.Perm(permits)[:wins] { // the waiter keeps what it wins, so the semaphore is full again
			start := time.Now()
			_, err := s.TryAcquire(t.Context())
			require.ErrorIs(t, err, redlock.ErrHeld)
			refusing += time.Since(start)

			permit := held[i]
			delay := 10*costTrip + rand.N(time.Second)
			start = time.Now().Add(delay)
			time.AfterFunc(delay, func() { assert.NoError(t, permit.Release(t.Context())) })
			held[i], err = s.Acquire(t.Context())
			require.NoError(t, err)
			winning += time.Since(start)
			time.Sleep(2 * costTrip)
		}
		t.Logf("refused in %.2f round trips, won in %.2f", costTrips(refusing/wins), costTrips(winning/wins))
		require.LessOrEqual(t, costTrips(refusing/wins), 1.2)
		require.LessOrEqual(t, costTrips(winning/wins), 3.2)
		runtime.KeepAlive(held)
	})
}

func TestCost_OfARefusedReaderIsFlat(t *testing.T) {
	received := func(readers int) (bytes float64) {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			reading, writing := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
			for range readers {
				lease, err := reading.AcquireShared(t.Context(), "x")
				require.NoError(t, err)
				defer runtime.KeepAlive(lease)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			writer := locktest.WaitInBackground(ctx, writing, "x")
			m := costMeter{weighs: true}
			late := m.locker(t, mems)
			time.Sleep(time.Second)
			m.bytes.Store(0)
			_, err := late.AcquireShared(t.Context(), "x", redlock.WithWait(0))
			require.ErrorIs(t, err, redlock.ErrHeld)
			time.Sleep(2 * costTrip)
			bytes = float64(m.bytes.Load())
			cancel()
			require.ErrorIs(t, <-writer, context.Canceled)
		})
		return bytes
	}
	require.LessOrEqual(t, received(1000), 1.5*received(10))
}

func TestCost_OfWaitersInOneProcessIsThatOfOne(t *testing.T) {
	type acquire func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error)
	for kind, wait := range map[string]acquire{
		"plain": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.Acquire(ctx, "x#0") },
		"fair": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(ctx, "x#0", redlock.WithFair())
		},
		"shared": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireShared(ctx, "x#0")
		},
		"multi-lock": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"a", "x#0", "x#1"})
		},
		"semaphore": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return redlock.NewSemaphore(l, "x", 100).Acquire(ctx)
		},
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const window = 6 * time.Second
				mems := locktest.InitialisedNodes(t, 3)
				defer runtime.KeepAlive(costFill(t, locktest.OverMem(t, mems), 100))
				var m costMeter
				l := m.locker(t, mems)
				ctx, cancel := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				defer wg.Wait()
				defer cancel()
				for range 100 {
					wg.Go(func() {
						time.Sleep(rand.N(time.Second))
						_, err := wait(ctx, l)
						assert.ErrorIs(t, err, context.Canceled)
					})
				}
				time.Sleep(2 * time.Second)
				m.calls.Store(0)
				time.Sleep(window)
				rate := float64(m.calls.Load()) / window.Seconds() / float64(len(mems))
				t.Logf("%.1f calls a second and node", rate)
				require.LessOrEqual(t, rate, 5.0)
			})
		})
	}
}

// Waiters cost the nodes next to nothing, and are there at once when the name is
// free.
func TestCost_OfFiveHundredWaitersIsAFewPolls(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		w.first(3, func(n *memnode.Node) { n.Delay(time.Millisecond) })
		holder := w.client()
		lease := holder.held("x")
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		got := make(chan time.Time, 500)
		for range 5 {
			c := w.client()
			for range 100 {
				wg.Go(func() {
					next, err := c.Acquire(ctx, "x")
					if err != nil {
						return
					}
					got <- time.Now()
					_ = next.Release(ctx)
				})
			}
		}
		w.pass(5 * time.Second)
		before := w.nodes[0].Commands()
		w.pass(30 * time.Second)
		rate := float64(w.nodes[0].Commands()-before) / 30
		t.Logf("%.1f commands a second and node", rate)
		// Each process asks about once a second for all of its waiters: SET, the
		// closing check, what stands there, its place in the list, and an undo. The
		// rest is the holder's.
		require.Less(t, rate, 5*5/0.9+5)
		released := time.Now()
		require.NoError(t, lease.Release(t.Context()))
		require.LessOrEqual(t, (<-got).Sub(released), 20*time.Millisecond)
		var gaps []time.Duration
		for last := released; len(gaps) < 499; {
			at := <-got
			gaps, last = append(gaps, at.Sub(last)), at
		}
		slices.Sort(gaps)
		require.LessOrEqual(t, gaps[len(gaps)/2], 20*time.Millisecond, "from one to the next")
		cancel()
		wg.Wait()
	})
}
