package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestP03_Acquire_WaitsThroughHeldNoQuorumAndQuarantine(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		ttl, from, before time.Duration
		obstacle          func(m memNodes)
	}{
		"held": {0, 3400 * ms, 4600 * ms, func(m memNodes) { m.Put("lock:x", "another", 4*time.Second) }},
		// Redis deletes a key when its time is over, not when it comes. That costs no poll.
		"held for its last millisecond": {0, 0, 100 * ms, func(m memNodes) { m.Put("lock:x", "another", time.Second); time.Sleep(time.Second) }},
		"no quorum":                     {0, 3000 * ms, time.Minute, func(m memNodes) { m[:2].Hang(); time.AfterFunc(3*time.Second, m[0].Resume) }},
		"quarantine":                    {time.Second, 3010 * ms, 5000 * ms, func(m memNodes) { m[:2].Forget() }},
	} {
		inCase(t, name, setup{ttl: c.ttl}, func(t *testing.T, w *world) {
			l := w.connected()
			c.obstacle(w.mems)
			defer w.mems.Resume()

			start := time.Now()
			lease := acquire(t, l, "x", redlock.WithTTL(time.Second))
			require.GreaterOrEqual(t, time.Since(start), c.from)
			require.Less(t, time.Since(start), c.before)
			if name != "no quorum" { // where the round that wins may have waited for a node
				require.Greater(t, time.Until(lease.Until()), 900*time.Millisecond, "a fresh, full TTL")
			}
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// Acquire waits as a mutex does. Neither its own TTL nor the holder's limits the wait.
// There is one node: of three, the waiter may win only the two that the release has reached, and then renews early for the third.
func TestAcquire_GivesAFullTTLAfterALongWait(t *testing.T) {
	for hold, ttl := range map[time.Duration]time.Duration{1500 * time.Millisecond: time.Second, 4 * time.Second: locktest.DefaultTTL, 15 * time.Second: locktest.DefaultTTL} {
		inCase(t, hold.String(), setup{nodes: 1}, func(t *testing.T, w *world) {
			var r recorder
			later(t, acquire(t, w.locker(), "x", redlock.WithTTL(ttl)), hold)
			synctest.Wait()

			l, start := w.locker(r.hooks()), time.Now()
			require.Zero(t, took(func() { require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrHeld) }))
			lease, err := l.Acquire(context.Background(), "x", redlock.WithTTL(time.Second))
			require.NoError(t, err)
			got := time.Now()
			require.WithinRange(t, got, start.Add(hold), start.Add(hold+600*time.Millisecond), "one backoff after the release")
			require.GreaterOrEqual(t, time.Until(lease.Until()), 900*time.Millisecond, "a fresh, full TTL")

			time.Sleep(500 * time.Millisecond)
			renewed := r.read().renewedAt
			require.Len(t, renewed, 1)
			require.InDelta(t, 1.0/3, renewed[0].Sub(got).Seconds(), 0.05, "the first renewal is due after a third of the TTL")
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// The error has the last verdict in any case, and the wait ends on time however long the backoff is.
func TestP03_Acquire_SaysWhatEndedTheWait(t *testing.T) {
	cause := errors.New("the shop closes")
	for name, c := range map[string]struct {
		after      time.Duration
		end, cause error // of the context; without an end WithWait ends the wait
	}{
		"deadline":                  {200 * time.Millisecond, context.DeadlineExceeded, nil},
		"deadline with a cause":     {200 * time.Millisecond, context.DeadlineExceeded, cause},
		"cancellation":              {100 * time.Millisecond, context.Canceled, nil},
		"cancellation with a cause": {200 * time.Millisecond, context.Canceled, cause},
		"no wait":                   {},
		"a short wait":              {after: 200 * time.Millisecond},
		"a long wait":               {after: time.Second},
	} {
		for backoff, opts := range map[string][]redlock.Option{"": nil, ", long backoff": {pauseOf(5 * time.Second)}} {
			inCase(t, name+backoff, setup{ttl: time.Minute}, func(t *testing.T, w *world) {
				held := acquire(t, w.connected(), "x")
				synctest.Wait()

				ctx, cancel := context.WithTimeoutCause(t.Context(), c.after, c.cause)
				defer cancel()
				var wait []redlock.LockOption
				if c.end == nil {
					ctx, wait = t.Context(), append(wait, redlock.WithWait(c.after))
				} else if errors.Is(c.end, context.Canceled) {
					ctx = cancelling(t, c.after, c.cause)
				}

				start := time.Now()
				_, err := w.locker(opts...).Acquire(ctx, "x", wait...)
				require.Equal(t, c.after, time.Since(start))
				require.ErrorIs(t, err, redlock.ErrHeld)
				for _, e := range []error{context.DeadlineExceeded, context.Canceled, cause} {
					require.Equal(t, errors.Is(errors.Join(c.end, c.cause), e), errors.Is(err, e), "%v in %v", e, err)
				}
				if c.after > 0 {
					require.InDelta(t, 59, requireAs[*redlock.QuorumError](t, err).RetryAfter.Seconds(), 1.1, "what is left of the holder's lease")
				}

				require.NoError(t, held.Release(t.Context()))
			})
		}
	}
}

// A wait ends in time whatever the nodes do: a round that is out then may still
// win, which takes it one node timeout at most.
func TestWithWait_EndsInTimeWhateverTheNodesDo(t *testing.T) {
	for _, o := range []outage{slowBy(200 * time.Millisecond), hanging, answersLost, killed} {
		inCase(t, o.name, setup{}, func(t *testing.T, w *world) {
			lease := acquire(t, w.locker(), "x")
			a := w.locker()
			w.warm(a)
			o.begin(w.mems)

			want := redlock.ErrNoQuorum
			if o.name == "slow" { // these nodes still answer within the node timeout
				want = redlock.ErrHeld
			}
			for _, wait := range []time.Duration{100 * time.Millisecond, time.Second, 1300 * time.Millisecond} {
				for range 10 {
					var err error
					d := took(func() { _, err = a.Acquire(t.Context(), "x", redlock.WithWait(wait)) })
					require.ErrorIs(t, err, want, "wait %v", wait)
					require.GreaterOrEqual(t, d, wait)
					require.LessOrEqual(t, d, wait+250*time.Millisecond, "%v", err)
				}
			}

			o.end(w.mems)
			_ = lease.Release(t.Context())
		})
	}
}

func TestAcquire_WaitsForAMajorityToComeBack(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		w.mems[:2].Kill()
		c := w.locker()
		var err error
		require.InDelta(t, 1, took(func() {
			_, err = c.Acquire(t.Context(), "x", redlock.WithWait(time.Second))
		}).Seconds(), 0.3)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		q := requireAs[*redlock.QuorumError](t, err)
		require.Equal(t, 2, q.Failed, "%v", err)

		time.AfterFunc(500*time.Millisecond, w.mems[0].Start)
		require.NoError(t, acquire(t, c, "x", redlock.WithWait(time.Minute)).Release(t.Context()))
	})
}

func TestWithWait_IsOneRoundForZeroAndEndlessForForever(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		lease, l := acquire(t, w.locker(), "x"), w.spy(redlock.WithWait(time.Hour), pauseOf(0))
		w.warm(l)
		for wait, call := range map[time.Duration]func(context.Context, string, ...redlock.LockOption) (*redlock.Lease, error){0: l.Acquire, 1: l.Acquire, time.Hour: l.TryAcquire} {
			before, start := l.count(backend.Acquire), time.Now()
			require.ErrorIs(t, errOf(call(t.Context(), "x", redlock.WithWait(wait))), redlock.ErrHeld)
			require.LessOrEqual(t, time.Since(start), 50*time.Millisecond)
			require.Equal(t, 3, l.count(backend.Acquire)-before, "one SET per node with a wait of %v", wait)
		}

		start := time.Now()
		_, err := w.locker().Acquire(expiring(t, 5*time.Minute), "x", redlock.WithWait(redlock.Forever))
		require.Equal(t, 5*time.Minute, time.Since(start))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestAcquire_KeepsNothingOfFailedRounds(t *testing.T) {
	testmain.Long(t)
	inCase(t, "memory and the error do not grow", setup{nodes: 1}, func(t *testing.T, w *world) {
		var polls atomic.Int64
		lease := acquire(t, w.locker(), "x")
		a := w.through(func(b batch) error { // it cannot be woken, so it polls by its backoff
			if b.has(backend.Register) {
				polls.Add(1)
			}
			return b.send()
		}, pauseOf(5*time.Millisecond))

		ctx := expiring(t, 4*time.Minute)
		done := make(chan error)
		go func() {
			_, err := a.Acquire(ctx, "x")
			done <- err
		}()

		time.Sleep(time.Minute) // the measurement leaves out what is allocated only once
		before := heapInUse()
		time.Sleep(2 * time.Minute)
		after := heapInUse()
		require.Less(t, after, before+1<<20, "less than 1 MiB more")

		err := <-done
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Less(t, len(err.Error()), 500, "the last round, not every one")
		require.Greater(t, polls.Load(), int64(40_000), "most of a poll every 5 ms for four minutes")
		require.NoError(t, lease.Release(t.Context()))
	})

	inCase(t, "the error has only the last round's failures", setup{}, func(t *testing.T, w *world) {
		w.mems[:2].Kill()
		_, err := w.locker().Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		q := requireAs[*redlock.QuorumError](t, err)
		require.Len(t, q.Nodes.Errors, 2, "one for each node that failed in the last round")
	})
}

func TestWithWait_EndsOnTimeForEveryKind(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		w.hold(hot, redlock.WithLabel("the holder"))
		l := w.process()
		for _, wait := range []time.Duration{w.roundTrip * 7 / 2, time.Second, 5 * time.Second} {
			began := time.Now()
			_, err := k.acquire(w.ctx, l, redlock.WithWait(wait))
			require.Equal(t, wait, time.Since(began))
			require.ErrorIs(t, err, redlock.ErrHeld, "wait %v", wait)
			q := requireAs[*redlock.QuorumError](t, err)
			require.Greater(t, q.RetryAfter, 5*time.Second, "what is left of the holder's lease")
			if k.name != permitKind.name { // which has many holders
				require.Equal(t, "the holder", q.Holder, "wait %v", wait)
				require.ErrorContains(t, err, "the holder")
			}

			ctx, cancel := context.WithTimeout(w.ctx, wait)
			began = time.Now()
			_, err = k.acquire(ctx, l)
			cancel()
			require.Equal(t, wait, time.Since(began))
			require.ErrorIs(t, err, context.DeadlineExceeded, "wait %v", wait)
			require.ErrorIs(t, err, redlock.ErrHeld, "wait %v", wait)
		}
	})
}

// The holder needs the node that is down, so to a newcomer it looks like the rival in a split vote.
func TestWithWait_EndsDuringASplitVote(t *testing.T) {
	const settleTime = 18 * region // a node timeout and eight round trips
	for _, k := range kinds {
		inCase(t, k.name, setup{roundTrip: region}, func(t *testing.T, w *world) {
			l := w.process()
			w.mems[:2].Put(locktest.DefaultPrefix+hot, strings.Repeat("z", 12), time.Minute) // every token comes before this one
			w.mems[1].Kill()
			for _, wait := range []time.Duration{region / 10, settleTime + 2*region} {
				began := time.Now()
				require.ErrorIs(t, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(wait)), redlock.ErrHeld, "wait %v", wait)
				w.within(5, time.Since(began)-max(wait, settleTime), fmt.Sprint(k.name, ", ", wait))
			}
		})
	}
}

// A semaphore tries only a permit that its poll has found free, so here the rival comes between the two.
func TestWithWait_EndsDuringASemaphoresSplitVote(t *testing.T) {
	const wait = 350 * time.Millisecond // just over a node timeout
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		l := w.cutOff(func(b batch) bool {
			if b.node == 0 && b.has(backend.Acquire) {
				w.mems[0].Put(locktest.DefaultPrefix+hot, strings.Repeat("z", 12), time.Minute)
			}
			return false
		})
		w.mems[1].Kill()
		began := time.Now()
		require.ErrorIs(t, w.use(w.ctx, 0, l, permitKind, 0, redlock.WithWait(wait)), redlock.ErrHeld)
		require.Less(t, time.Since(began), wait+region)
	})
}

// Three processes, each beside one node, want a free lock at the same moment.
func TestWithWait_LetsOneOfSeveralVeryShortWaitsWin(t *testing.T) {
	for _, k := range []kind{plainKind, multiKind} {
		for seed := range uint64(testmain.Share(t, 20)) {
			inCase(t, fmt.Sprintf("%s, seed %d", k.name, seed), setup{roundTrip: region}, func(t *testing.T, w *world) {
				random := rand.New(rand.NewPCG(seed, 1))
				var all []*redlock.Locker
				for near := range 3 {
					trips := slices.Repeat([]time.Duration{region/3 + time.Duration(random.Int64N(int64(region)))}, 3)
					trips[near] = time.Millisecond
					all = append(all, w.processAt(func(node int) time.Duration { return trips[node] }))
				}
				for who, l := range all {
					w.callers.Go(func() { _ = w.use(w.ctx, who, l, k, 2*time.Second, redlock.WithWait(region)) })
				}
				require.Len(t, w.order(), 1, "%s, seed %d", k.name, seed)
			})
		}
	}
}

func TestWithWait_GetsAVerdictHoweverShort(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		held, l := w.hold(hot), w.process()
		began := time.Now()
		require.ErrorIs(t, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(w.roundTrip/10)), redlock.ErrHeld)
		w.within(2.1, time.Since(began), "a refusal")
		w.release(held)
		w.settle()
		require.NoError(t, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(w.roundTrip/10)), "the lock is free")
	})
}

// The caller's Backoff runs under no mutex: it may use the Locker, take its time, or panic.
// None of that may be tried in virtual time, which stands still where somebody waits for a lock.
func TestWithBackoff_MayUseTheLockerOrPanic(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{"plain": nil, "fair": {redlock.WithFair()}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, setup{})
			l, other := w.connected(), w.locker()
			lease := acquire(t, other, "x")
			wait := func(b redlock.Backoff) error {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				once := func(attempt int) time.Duration { // the wait ends when b has returned
					pause := b(attempt)
					cancel()
					return pause
				}
				_, err := l.Acquire(ctx, "x", append([]redlock.LockOption{redlock.WithBackoff(once)}, opts...)...)
				return err
			}
			soon := func(what string, f func()) {
				over := make(chan struct{})
				go func() {
					defer close(over)
					f()
				}()
				require.True(t, closesWithin(over, 10*time.Second), what)
			}

			asked := 0
			soon("a Backoff that uses the Locker waits for the call that asked it", func() {
				require.ErrorIs(t, wait(func(int) time.Duration {
					asked++
					require.NoError(t, l.Do(t.Context(), "y", nothing))
					require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
					return time.Millisecond
				}), context.Canceled)
			})
			require.NotZero(t, asked)

			w.mems[2].Delay(5 * time.Millisecond) // its answer comes when the round is decided
			soon("a Backoff that panicked has left a guard behind", func() {
				require.PanicsWithValue(t, "mine", func() { _ = wait(func(int) time.Duration { panic("mine") }) })
				require.NoError(t, lease.Release(t.Context()))
				require.NoError(t, l.Do(t.Context(), "x", nothing))
				require.NoError(t, l.Close())
			})
		})
	}
}

// refuse lets all nodes answer these calls with err, or with nil as usual again.
func (w *world) refuse(err error, ops ...backend.Op) {
	for _, n := range w.mems {
		for _, op := range ops {
			n.Refuse(op, err)
		}
	}
}

func TestWithBackoff_HoldsUpNoOtherCaller(t *testing.T) {
	t.Run("after a poll that failed", func(t *testing.T) {
		forEachKind(t, func(t *testing.T, w *world, k kind) {
			p, q := w.process(), w.process()
			w.mems.Put(locktest.DefaultPrefix+hot, "crashed", 4*time.Second)
			w.wait(p, k, pauseOf(time.Minute))
			time.Sleep(time.Second)
			w.refuse(errRefused, backend.Register, backend.Read)
			time.Sleep(800 * time.Millisecond)
			w.refuse(nil, backend.Register, backend.Read)
			w.served(6*time.Second, q, rivalOf(k))
		})
	})
	for name, k := range map[string]kind{"of a fair caller in the queue": fairKind, "of a caller that has left": plainKind} {
		inCase(t, name, setup{roundTrip: region}, func(t *testing.T, w *world) {
			p := w.process()
			w.refuse(errRefused, backend.Acquire)
			w.wait(p, k, pauseOf(time.Minute), redlock.WithWait(map[string]time.Duration{"fair": time.Minute, "plain": time.Second}[k.name]))
			w.settle()
			w.refuse(nil, backend.Acquire)
			w.served(3*time.Second, p, k)
		})
	}
}

func TestWithBackoff_PacesCallersThatCannotQueue(t *testing.T) {
	const pause = 50 * time.Millisecond
	for _, k := range []kind{plainKind, permitKind} {
		inCase(t, k.name, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
			lease, p := w.hold(hot), w.process()
			w.refuse(errRefused, backend.Register)
			w.start(1, p, k, 0, pauseOf(pause), redlock.WithAsking())
			time.Sleep(60 * pause)
			require.Less(t, len(w.sentBy(p)), 3*60, k.name)
			released := w.release(lease)
			require.Less(t, w.lastGrant().Sub(released), 2*pause, k.name)
		})
	}
}
