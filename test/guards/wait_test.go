package guards_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// storyGatedPolls: somebody's key stands on the designated node alone, so the name
// is free.
func storyGatedPolls(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		d := locktest.SubscriptionsOf(a).Designated("x", "")
		mems[d].Put("lock:x", "stranger", 0)
		lease, err := a.TryAcquire(t.Context(), "x")
		if err != nil {
			sin = "a stale key on the designated node made a free name look held"
			return
		}
		require.NoError(t, lease.Release(t.Context()))
		lease, err = b.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
		require.NoError(t, err)
		// The poll asks all, too: the release wakes nobody, for it is no release.
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		done := locktest.WaitInBackground(ctx, a, "x")
		time.Sleep(500 * time.Millisecond)
		for i, n := range mems {
			if i != d {
				n.Delete("lock:x")
			}
		}
		_ = lease.Release(t.Context()) // its keys are gone, so it is reported as lost
		if <-done != nil {
			sin = "a stale key on the designated node made a free name look held"
		}
	})
	return sin
}

// storyOldHandle: who has handed its lease over releases once more.
func storyOldHandle(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) {
		old, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		got := make(chan *redlock.Lease)
		go func() {
			lease, _ := a.Acquire(context.Background(), "x")
			got <- lease
		}()
		synctest.Wait()
		require.NoError(t, old.Release(t.Context()))
		lease := <-got
		require.Equal(t, old.Token(), lease.Token(), "it was handed over")
		err = old.Release(t.Context())
		synctest.Wait()
		for _, n := range mems {
			if token, _, _ := n.Get("lock:x"); token != lease.Token() {
				sin = "a late Release of the old handle freed the lock"
				return
			}
		}
		require.ErrorIs(t, err, redlock.ErrReleased)
		require.ErrorIs(t, old.Extend(t.Context(), time.Second), redlock.ErrReleased)
		require.ErrorIs(t, old.Err(), redlock.ErrReleased)
		require.NoError(t, lease.Release(t.Context()))
	})
	return sin
}

// storyUndoWakes: a failed attempt, which a minority granted, is undone while
// somebody waits there.
func storyUndoWakes(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		done := locktest.WaitInBackground(ctx, b, "x")
		time.Sleep(100 * time.Millisecond)
		before := locktest.RegisteredAt(b, "x")
		require.GreaterOrEqual(t, before, 0)
		mems[before].Delete("lock:x")
		c := locktest.OverMem(t, mems)
		_, err = c.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(700 * time.Microsecond)
		if locktest.RegisteredAt(b, "x") != before {
			sin = "the undoing of an attempt woke a waiter"
		}
		cancel()
		<-done
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, c.Close())
	})
	return sin
}

// storyNoPassOn: a wake-up reaches a process whose caller has just given up, while
// another process waits.
func storyNoPassOn(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		done := locktest.WaitInBackground(t.Context(), b, "x")
		time.Sleep(100 * time.Millisecond)
		node := locktest.RegisteredAt(b, "x")
		require.GreaterOrEqual(t, node, 0)
		for _, n := range mems {
			n.Delete("lock:x") // as the release did that woke the one who gave up
		}
		start := time.Now()
		c := locktest.OverMem(t, mems)
		require.NoError(t, c.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		locktest.LinesOf(c).Heard("x", node, false)
		require.NoError(t, <-done)
		if took := time.Since(start); took > 20*time.Millisecond {
			sin = fmt.Sprintf("the next waiter slept %v beside a free name", took)
		}
		_ = held.Release(t.Context())
		require.NoError(t, c.Close())
	})
	return sin
}

// storyNoPoll: the name is free, and the wake-up that should tell is lost.
func storyNoPoll(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		_, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		done := locktest.WaitInBackground(ctx, b, "x")
		time.Sleep(500 * time.Millisecond)
		require.GreaterOrEqual(t, locktest.RegisteredAt(b, "x"), 0)
		for _, n := range mems {
			n.Delete("lock:x")
		}
		if <-done != nil {
			sin = "a waiter whose wake-up was lost slept beside a free name"
		}
	})
	return sin
}

// storyStaleGift: the process stood still between the hand-over and its other end.
func storyStaleGift(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		clock := &suspendingClock{SuspendedClock: locktest.SuspendedClock{Start: time.Now()}}
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithClock(clock))
		require.NoError(t, l.Init(t.Context()))
		first, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		var second *redlock.Lease
		var waiter sync.WaitGroup
		waiter.Go(func() { second, err = l.Acquire(t.Context(), "x") })
		synctest.Wait()
		clock.afterNextReading.Store(int64(time.Minute))
		require.NoError(t, first.Release(t.Context()))
		waiter.Wait()
		require.NoError(t, err)
		if second.Token() == first.Token() {
			sin = "a lease that had ended was handed over as new"
		}
	})
	return sin
}

// suspendingClock is that of a machine which is suspended right after a reading.
type suspendingClock struct {
	locktest.SuspendedClock
	afterNextReading atomic.Int64 // for how long
}

func (c *suspendingClock) Instant() (mono, boot, wall time.Duration) {
	defer c.Suspended.Add(c.afterNextReading.Swap(0))
	return c.SuspendedClock.Instant()
}

// storyNoGap: a process that has woken another one asks again at once.
func storyNoGap(*testing.T) string {
	front := waiters.NewFront()
	front.Freed(true)
	if front.Next(&waiters.Situation{Designated: -1}).Wait != waiters.StandBack {
		return "the process did not leave the lock to the one that it woke"
	}
	return ""
}

// storyWokenInVain: one woken caller loses all its tries, and another gives up before its first.
func storyWokenInVain(*testing.T) string {
	loses, quits := waiters.NewFront(), waiters.NewFront()
	loses.Woken(0, false)
	quits.Woken(0, false)
	now, passed := &waiters.Situation{Designated: -1}, false
	for loses.Next(now); loses.Working; loses.Next(now) {
		passed = loses.Lost(now)
		loses.Slept()
	}
	if _, to := quits.Over(); !passed || to != 0 {
		return "a wake-up was not passed on"
	}
	return ""
}

// storyNoStandBack: eight callers of one process keep a name busy, and one of
// another wants it.
func storyNoStandBack(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for ctx.Err() == nil {
					if lease, err := a.Acquire(ctx, "x"); err == nil {
						time.Sleep(time.Millisecond)
						_ = lease.Release(ctx)
					}
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		var waited []time.Duration
		for ctx.Err() == nil {
			start := time.Now()
			lease, err := b.Acquire(ctx, "x")
			if waited = append(waited, time.Since(start)); err == nil {
				require.NoError(t, lease.Release(ctx))
			}
		}
		wg.Wait()
		slices.Sort(waited)
		if longest := waited[len(waited)-1]; longest > 250*time.Millisecond {
			sin = fmt.Sprintf("a caller in another process starved for %v", longest)
		}
	})
	return sin
}

// The stories of the queue's mutants.

// storyFreshTicket: two of three nodes lose the queue while two wait, and the second
// is the first to notice.
func storyFreshTicket(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		q := locktest.NewFairTurns(t)
		q.Queue(t.Context(), all[1], 0)
		time.Sleep(waiters.WaiterPoll / 2)
		q.Queue(t.Context(), all[2], 1)
		time.Sleep(waiters.WaiterPoll * 3 / 4) // the first has just refreshed its entry, the second is next
		for _, n := range mems[:2] {
			n.Delete(backend.QueuePrefix + "lock:x")
			n.Delete(backend.EndsPrefix + "lock:x")
			n.Delete(backend.TicketPrefix + "lock:x")
		}
		time.Sleep(2 * waiters.WaiterPoll)
		require.NoError(t, held.Release(t.Context()))
		if order := q.Took(2); order[0] != 0 {
			sin = "who came second was first, after nodes lost the queue"
		}
	})
	return sin
}

// storyNoPrune: the first of the queue is gone without a word.
func storyNoPrune(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		q := locktest.NewFairTurns(t)
		ctx, cancel := context.WithCancel(t.Context())
		q.Queue(ctx, all[1], 0)
		for _, n := range mems {
			n.Refuse(backend.Leave, errors.New("ERR refused"))
		}
		cancel()
		require.ErrorIs(t, <-q.Ended, context.Canceled)
		synctest.Wait()
		for _, n := range mems {
			n.Refuse(backend.Leave, nil)
		}
		require.NoError(t, held.Release(t.Context()))
		if _, err := all[2].Acquire(t.Context(), "x", redlock.WithFair(), redlock.WithWait(10*time.Second)); err != nil {
			sin = "a dead waiter blocks the queue"
		}
	})
	return sin
}

// storyArrivalTicket: on one node the second waiter gets a smaller ticket than the
// first one has there, another node is gone.
func storyArrivalTicket(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		q := locktest.NewFairTurns(t)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		q.Queue(ctx, all[1], 0)
		mems[1].StepClock(-200 * time.Millisecond)
		mems[1].Delete(backend.TicketPrefix + "lock:x")
		q.Queue(ctx, all[2], 1)
		require.NoError(t, held.Release(t.Context()))
		for range 2 {
			if <-q.Ended != nil {
				sin = "the nodes do not agree on who is first, and nobody gets the name"
			}
		}
	})
	return sin
}

func storyReleaseDeletes(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 2, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x")
		require.NoError(t, err)
		locktest.EnqueueDeadWaiter(t, all[1], "slow.1", 1)
		require.NoError(t, held.Release(t.Context()))
		if _, err := all[1].TryAcquire(t.Context(), "x"); err == nil {
			sin = "somebody got in before the first of the queue"
		}
	})
	return sin
}

// storyReservedVote: another has the name on two nodes, and on one of them it was kept
// for a waiter once.
func storyReservedVote(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 1, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		l := all[0]
		d := locktest.SubscriptionsOf(l).Designated("x", "")
		mems[d].Put("lock:x", "another", 20*time.Second)
		mems[(d+1)%3].Put("lock:x", "another", 20*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		q := locktest.NewFairTurns(t)
		q.Queue(ctx, l, 0)
		for _, who := range locktest.SubscriptionsOf(l).Fair.Entries() {
			go locktest.SubscriptionsOf(l).Fair.Heard(who, d)
		}
		if err := <-q.Ended; err == nil {
			sin = "a name was had that another had on a majority"
		}
	})
	return sin
}

// An entry that nodes lost is made again where it stood.
func TestFair_ALostEntryKeepsItsPlace(t *testing.T) {
	require.Empty(t, storyFreshTicket(t))
}

// meeting is callers who want one name at about the same moment, each on a host of its own.
type meeting struct {
	nodes, callers int
	apart          time.Duration // they begin within this
	even           bool          // all ways to another zone are as long
	far            time.Duration // if set, every round trip takes from half of this to all of it
	down           int           // nodes that do not answer
	left           bool          // a node has the key of somebody who is gone
	opts           []redlock.LockOption
}

// play returns how many had the name, and when the first did.
func (m meeting) play(t *testing.T, seed uint64) (won int64, first time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(seed, 1))
		mems := locktest.MemNodes(m.nodes)
		hosts := make([]*redlock.Locker, m.callers)
		for h := range hosts {
			var nodes []redlock.Node
			for i, n := range mems {
				trip := time.Duration(50+random.IntN(2000)) * time.Microsecond
				if m.even {
					trip = time.Millisecond
				}
				if i == h%len(mems) {
					trip = 50 * time.Microsecond // its own zone
				}
				if m.far > 0 {
					trip = m.far/4 + time.Duration(random.Int64N(int64(m.far/4)))
				}
				nodes = append(nodes, redlock.NodeOver(locktest.FarDialer{Dialer: n.Dialer(), Trip: func() time.Duration { return trip }}))
			}
			l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)))
			require.NoError(t, err)
			defer func() { require.NoError(t, l.Close()) }()
			if h == 0 {
				require.NoError(t, l.Init(t.Context()))
			}
			require.NoError(t, l.Do(t.Context(), fmt.Sprint("warm", h), func(context.Context) error { return nil }))
			hosts[h] = l
		}
		for _, n := range mems[:m.down] {
			n.Kill()
		}
		if m.left {
			mems[m.down].Put(locktest.DefaultPrefix+"x", "0", time.Minute)
		}
		var tick sync.WaitGroup
		var had atomic.Int64
		var at atomic.Int64
		begin := time.Now()
		for _, l := range hosts {
			later := time.Duration(random.Int64N(int64(m.apart) + 1))
			tick.Go(func() {
				time.Sleep(later)
				lease, err := l.Acquire(t.Context(), "x", append([]redlock.LockOption{redlock.WithWait(0)}, m.opts...)...)
				if err != nil {
					require.ErrorIs(t, err, redlock.ErrHeld)
					return
				}
				if had.Add(1) == 1 {
					at.Store(int64(time.Since(begin)))
				}
				if m.far > 0 {
					return // the lease is renewed until Close, since the others may need many round trips
				}
				time.Sleep(2 * time.Second)
				require.NoError(t, lease.Release(t.Context()))
			})
		}
		tick.Wait()
		won, first = had.Load(), time.Duration(at.Load())
	})
	return won, first
}

// storyMeeting is callers who split the votes of four nodes, to which all ways are as long.
func storyMeeting(t *testing.T) string {
	for seed := range uint64(10) {
		if won, first := (meeting{nodes: 4, callers: 4, even: true}).play(t, seed); won == 0 || first > soonEnough {
			return "callers kept the name from each other"
		}
	}
	return ""
}

// soonEnough is thirty times the way to a node and back.
const soonEnough = 120 * time.Millisecond

// Callers who meet split the votes, and one of them gets the name all the same.
func TestOneOfThoseWhoMeetWins(t *testing.T) {
	wait := []redlock.LockOption{redlock.WithWait(time.Second)}
	for name, m := range map[string]meeting{
		"two":                      {nodes: 3, callers: 2},
		"three":                    {nodes: 3, callers: 3},
		"five":                     {nodes: 3, callers: 5},
		"twenty":                   {nodes: 3, callers: 20},
		"two nodes":                {nodes: 2, callers: 2},
		"four nodes":               {nodes: 4, callers: 4},
		"five nodes":               {nodes: 5, callers: 3},
		"five nodes, twenty":       {nodes: 5, callers: 20},
		"seven nodes, twenty":      {nodes: 7, callers: 20},
		"in step":                  {nodes: 3, callers: 3, even: true},
		"in step, twenty":          {nodes: 5, callers: 20, even: true},
		"a little apart":           {nodes: 3, callers: 3, apart: 2 * time.Millisecond},
		"apart, twenty":            {nodes: 5, callers: 20, apart: 5 * time.Millisecond},
		"a node is down":           {nodes: 3, callers: 3, down: 1},
		"two nodes are down":       {nodes: 5, callers: 20, down: 2},
		"a key was left":           {nodes: 3, callers: 3, left: true},
		"with a fence":             {nodes: 5, callers: 5, apart: time.Millisecond, opts: []redlock.LockOption{redlock.WithFencing()}},
		"three who wait":           {nodes: 3, callers: 3, opts: wait},
		"twenty who wait":          {nodes: 3, callers: 20, opts: wait},
		"twenty who wait for five": {nodes: 5, callers: 20, opts: wait},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(testmain.Share(t, 20)) {
				won, first := m.play(t, seed)
				require.EqualValues(t, 1, won, "seed %d", seed)
				if !m.left { // its owner may be slow, and is waited for
					require.Less(t, first, m.apart+soonEnough, "seed %d", seed)
				}
			}
		})
	}
}

// A split vote is settled in round trips, also where one of them takes most of the node timeout.
func TestASplitVoteHasAWinnerAtADistance(t *testing.T) {
	const far = 200 * time.Millisecond
	for name, m := range map[string]meeting{
		"three":            {nodes: 3, callers: 3, far: far},
		"five nodes":       {nodes: 5, callers: 5, far: far},
		"a node is down":   {nodes: 3, callers: 2, far: far / 2, down: 1},
		"a key is left":    {nodes: 3, callers: 2, far: far, left: true},
		"left, five nodes": {nodes: 5, callers: 5, far: far, left: true},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(testmain.Share(t, 20)) {
				won, _ := m.play(t, seed)
				require.EqualValues(t, 1, won, "seed %d", seed)
			}
		})
	}
}
