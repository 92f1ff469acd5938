package lock_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// These tests count what waiting costs, in virtual time, where no busy processor adds to a figure. They include the
// scenarios N8 and N11 of bench/.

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
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		first := acquire(t, w.locker(), "hot")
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
			granted++
			if granted == grants {
				calls, polls := float64(m.calls.Load()), float64(m.polls.Load())
				cost.calls, cost.polls = (calls-polls)/grants, polls/grants
				cost.pollRate = polls / time.Since(start).Seconds() / float64(processes*len(w.mems))
				cancel()
			}
		}

		for i := range processes {
			wg.Go(func() {
				l := m.locker(w)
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

		// The measurement begins when all processes stand in the queue.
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
		require.LessOrEqual(t, c.gap, 2.2, "%+v", c)
		require.Zero(t, c.overtakes, "%+v", c)
		require.LessOrEqual(t, c.pollRate, 2.0, "%+v", c)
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

// costMeter counts what passes the links of some Lockers, to all nodes together.
type costMeter struct {
	calls, polls atomic.Int64 // a poll is a Register that refreshes an entry
	weighs       bool
	bytes        atomic.Int64 // with weighs: of the replies as JSON, which grow as those on the wire do
}

// locker returns a connected Locker behind links that m counts.
func (m *costMeter) locker(w *world) *redlock.Locker {
	numbers := make([]atomic.Int64, len(w.mems)) // of the last Register
	l := w.linked(link{
		carry: func(b batch) error {
			for i := range b.calls {
				c := &b.calls[i]
				if c.Op != backend.Identify { // a clock paces the probes, whatever the grants: TestBudget bounds them
					m.calls.Add(1)
				}
				if c.Op == backend.Register && numbers[b.node].Swap(c.Number) == c.Number && c.Number != 0 {
					m.polls.Add(1)
				}
			}

			time.Sleep(costOneWay())
			err := b.send()
			if m.weighs {
				text, _ := json.Marshal(b.replies)
				m.bytes.Add(int64(len(text)))
			}
			time.Sleep(costOneWay())
			return err
		},
		listen: func(node backend.Listener, ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
			time.Sleep(3 * costTrip) // TCP, the greeting, SUBSCRIBE
			s, err := node.Listen(ctx, channel, timeout)
			return costSubscription{s}, err
		},
	})

	locktest.StopListWatch(l)
	assert.NoError(w.t, l.Do(w.ctx, fmt.Sprintf("connect %p", l), nothing))
	return l
}

func TestCost_OfAFullSemaphoreIsOneRound(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		const permits, wins = 100, 20
		held := w.fill(new(costMeter).locker(w), permits)
		var m costMeter
		s := redlock.NewSemaphore(m.locker(w), "s", permits)
		time.Sleep(2 * costTrip)
		m.calls.Store(0)

		require.ErrorIs(t, errOf(s.TryAcquire(t.Context())), redlock.ErrHeld)
		require.LessOrEqual(t, m.calls.Load(), int64(2*len(w.mems)), "calls for a refusal")

		var refusing, winning time.Duration
		for _, i := range rand.Perm(permits)[:wins] { // the waiter keeps what it wins, so the semaphore is full again
			start := time.Now()
			require.ErrorIs(t, errOf(s.TryAcquire(t.Context())), redlock.ErrHeld)
			refusing += time.Since(start)

			permit := held[i]
			delay := 10*costTrip + rand.N(time.Second)
			start = time.Now().Add(delay)
			time.AfterFunc(delay, func() { assert.NoError(t, permit.Release(t.Context())) })
			won, err := s.Acquire(t.Context())
			require.NoError(t, err)
			held[i] = won
			winning += time.Since(start)
			time.Sleep(2 * costTrip)
		}

		t.Logf("refused in %.2f round trips, won in %.2f", costTrips(refusing/wins), costTrips(winning/wins))
		require.LessOrEqual(t, costTrips(refusing/wins), 1.2)
		require.LessOrEqual(t, costTrips(winning/wins), 3.2)
	})
}

func TestCost_OfARefusedReaderIsFlat(t *testing.T) {
	received := func(readers int) (bytes float64) {
		inWorld(t, setup{}, func(t *testing.T, w *world) {
			reading, writing := w.locker(), w.locker()
			for range readers {
				acquireShared(t, reading, "x")
			}

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			writer := waitFor(ctx, writing, "x")
			m := costMeter{weighs: true}
			late := m.locker(w)
			time.Sleep(time.Second)
			m.bytes.Store(0)

			require.ErrorIs(t, errOf(late.AcquireShared(t.Context(), "x", redlock.WithWait(0))), redlock.ErrHeld)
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
	twoHeld := kind{"multi-lock behind two holders", hot, func(ctx context.Context, l *redlock.Locker, _ ...redlock.LockOption) (*redlock.Lease, error) {
		return l.AcquireAll(ctx, []string{"a", hot, "s#1"})
	}}
	for _, k := range []kind{plainKind, fairKind, readerKind, twoHeld, permitOf(100)} {
		inCase(t, k.name, setup{}, func(t *testing.T, w *world) {
			const window = 6 * time.Second
			w.fill(w.locker(), 100)
			var m costMeter
			l := m.locker(w)

			for range 100 {
				w.callers.Go(func() {
					time.Sleep(rand.N(time.Second))
					assert.ErrorIs(t, errOf(k.acquire(w.ctx, l)), context.Canceled)
				})
			}

			time.Sleep(2 * time.Second)
			m.calls.Store(0)
			time.Sleep(window)
			rate := float64(m.calls.Load()) / window.Seconds() / float64(len(w.mems))
			t.Logf("%.1f calls a second and node", rate)
			require.LessOrEqual(t, rate, 5.0)
		})
	}
}

func TestCost_OfFiveHundredWaitersIsAFewPolls(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		lease := acquire(t, w.locker(), "x")
		for range 5 {
			l := w.locker()
			for range 100 {
				w.start(0, l, named("x"), 0)
			}
		}

		time.Sleep(5 * time.Second)
		before := w.mems[0].Commands()
		time.Sleep(30 * time.Second)
		// Each process may send five commands about once a second for all its waiters. The rest is the holder's.
		require.Less(t, float64(w.mems[0].Commands()-before)/30, 5*5/0.9+5, "commands a second and node")

		released := w.release(lease)
		require.LessOrEqual(t, p50(t, "from grant to grant", w.gaps()), 20*time.Millisecond)
		require.LessOrEqual(t, w.grants[0].at.Sub(released), 20*time.Millisecond)
	})
}

func TestCost_OfWaitingBehindALongLeaseIsThatOfAShortOne(t *testing.T) {
	calls := func(ttl time.Duration) (n int) {
		inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
			w.hold(hot, redlock.WithTTL(ttl))
			l := w.process()
			w.wait(l, plainKind)
			time.Sleep(time.Minute)
			n = len(w.sentBy(l))
		})
		return n
	}
	require.LessOrEqual(t, calls(30*time.Second), calls(locktest.DefaultTTL)*6/5)
}
