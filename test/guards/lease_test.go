package guards_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The scenarios of the mutants: each tells what went wrong, or "" when nothing did.

func scenarioWonLate(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		require.NoError(t, a.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		for _, n := range mems {
			n.Delay(150 * time.Millisecond)
		}
		lease, err := a.TryAcquire(t.Context(), "x", redlock.WithTTL(100*time.Millisecond), redlock.WithoutRenewal())
		if err == nil && lease.Until().Before(time.Now()) {
			return "a lease was handed out that had ended"
		}
		return ""
	}, redlock.WithNodeTimeout(500*time.Millisecond))
}

// scenarioLateExtend: the answers to an Extend come after the end.
func scenarioLateExtend(t *testing.T) string {
	h := &protocol.State{Rules: locktest.Rules(), TTL: time.Second, Nodes: make([]protocol.Node, 3), Round: vote.NewRound(locktest.Rules(), 3, nil)}
	for i := range h.Nodes {
		grant := locktest.Grant()
		h.RecordVote(i, &grant)
	}
	require.True(t, h.Win(clock.Moment{}))
	sent := clock.Moment{Instant: locktest.Instant(900*time.Millisecond, 0, 0)}
	seq := h.BeginExtend(time.Second, sent)
	after := clock.Moment{Instant: locktest.Instant(1100*time.Millisecond, 0, 0)}
	for i := range h.Nodes {
		if h.RecordExtend(i, seq, &node.Answer{Code: backend.Mine}, after) == protocol.ExtendKept {
			return "a lease that had ended was alive again"
		}
	}
	return ""
}

// scenarioStrangers is a lease on a bare majority, one of which forgets.
func scenarioStrangers(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[1].Forget()
		time.Sleep(5 * time.Second)
		if lease.Err() != nil {
			return "the lease was given up, although it could be carried through"
		}
		return ""
	})
}

// scenarioReadded: while A's key was gone from one node, B had the name and gave it
// back. A node that sets A's key again proves nothing about that time.
func scenarioReadded(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[1].Delete("lock:x")
		theirs, err := b.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, theirs.Release(t.Context()))
		time.Sleep(3 * time.Second)
		if lease.Err() == nil {
			return "a lease went on, although another had held its name meanwhile"
		}
		return ""
	})
}

func scenarioReplica(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, _ *memnode.Node) {
		link.plan(batchFault{op: backend.Check, shows: func(r *backend.Reply) { r.Master = false }})
		if _, err := l.TryAcquire(t.Context(), "x"); err == nil {
			violation = "a writable replica had a vote"
		}
	})
	return violation
}

// scenarioForeign: a client that believes in N = 1 asks a node of three.
func scenarioForeign(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		_, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		mems[0].Delete("lock:x") // the client of one is lucky, a minority of three lost it
		one := locktest.OverMem(t, mems[:1], redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		if _, err := one.TryAcquire(t.Context(), "x"); err == nil {
			return "a second holder, by one of three nodes"
		}
		return ""
	})
}

// scenarioSealEarly: a client that believes in N = 1 meets a node that forgot.
func scenarioSealEarly(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, _, _ *redlock.Locker) string {
		synctest.Wait() // what the others have yet to send is through, and they don't seal it again
		mems[2].Forget()
		five := locktest.OverMem(t, append(mems[:3:3], memnode.New("new0", nil), memnode.New("new1", nil)), redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		_, _ = five.TryAcquire(t.Context(), "x")
		time.Sleep(time.Second)
		if text, _, ok := mems[2].Get("redlock:seal:lock:"); ok && text != "" {
			got, _ := seal.Parse(text)
			if got.N == 5 {
				return "a node of three was sealed for five"
			}
		}
		return ""
	})
}

func scenarioSameServer(_ *testing.T) string {
	members := trust.NewMembership(seal.NewSettings([]string{"redis1", "localhost"}, seal.Strict, locktest.DefaultPrefix, time.Second))
	hello := &backend.Reply{Code: backend.OK, Master: true, Replid: "id", Facts: &backend.Facts{RunID: "run-1"}}

	for i := range 2 {
		if trust.NewState(members, trust.Config{Index: i}).HelloError(hello) != nil {
			return ""
		}
	}
	return "one server was taken for two"
}

func scenarioEvicting(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(1)
		mems[0].SetMaxMemory(1<<20, "allkeys-lru")
		a, b := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
		require.NoError(t, a.InitForce(t.Context()))
		_, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		mems[0].Evict("lock:x")
		if _, err = b.TryAcquire(t.Context(), "x"); err == nil {
			violation = "two holders"
		}
	})
	return violation
}

func scenarioInitTrusts(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()
		mems[0].Forget()
		mems[1].Forget()
		c := locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		_ = c.InitForce(t.Context())
		if _, err := c.TryAcquire(t.Context(), "x"); err == nil && lease.Err() == nil {
			return "a second holder, right after init"
		}
		return ""
	})
}

// scenarioInitSkips: a start script runs init after every node has lost a lock that is still held.
func scenarioInitSkips(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()
		for _, m := range mems {
			m.Flush()
		}

		return initAndRival(t, b, lease)
	})
}

// initAndRival lets rival call Init and take the lock, and reports whether held has lasted until then.
func initAndRival(t *testing.T, rival *redlock.Locker, held *redlock.Lease) string {
	require.NoError(t, held.Err())
	require.NoError(t, rival.Init(t.Context()))

	_, err := rival.TryAcquire(t.Context(), "x")
	require.NoError(t, err)
	return violationIf(held.Err() == nil, "a second holder, right after init")
}

// scenarioValidity lets a lease without renewal run out, on nodes with the given
// clock rate and delay, and tries to take its name while it is believed alive.
func scenarioValidity(t *testing.T, rate float64, delay time.Duration) string {
	const ttl = 10 * time.Second
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		for _, n := range mems {
			n.SkewClock(0, rate)
			n.Delay(delay)
		}
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		for _, n := range mems {
			n.Delay(0)
		}

		for lease.Err() == nil {
			if _, err := b.TryAcquire(t.Context(), "x"); err == nil && lease.Err() == nil {
				return "a second holder, before the first one's Context was done"
			}
			time.Sleep(5 * time.Millisecond)
		}
		return ""
	}, redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl))
}

func scenarioFromReply(t *testing.T) string {
	return scenarioValidity(t, 1, 200*time.Millisecond)
}

func scenarioDrift(t *testing.T) string {
	return scenarioValidity(t, 1.009, 0) // within the one percent that the drift allows
}

func scenarioReleaseOnCtx(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		for _, n := range mems {
			n.Delay(10 * time.Millisecond)
		}
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if lease.Release(ctx) != nil {
			return "a release under a cancelled context failed"
		}
		return ""
	})
}

func scenarioNoMargin(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, _ *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		<-lease.Context().Done()
		if !time.Now().Before(lease.Until()) {
			return "the Context was not done before Until"
		}
		return ""
	})
}

// scenarioOneClock: the machine sleeps for a minute, in which Go's clock stands still.
func scenarioOneClock(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		clock := &locktest.SuspendedClock{Start: time.Now()}
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithClock(clock))
		require.NoError(t, l.InitForce(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		clock.Suspended.Add(int64(time.Minute))
		if lease.Err() == nil {
			violation = "a lease of 10 s outlived a minute of suspend"
		}
	})
	return violation
}

// scenarioFreedEarly is a lease that cannot be renewed, and another client that asks for
// the name all the time: it must not have it before the end that the holder was told.
func scenarioFreedEarly(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		until := lease.Until()
		<-lease.Context().Done()
		next, err := b.TryAcquire(t.Context(), "x")
		for ; err != nil; next, err = b.TryAcquire(t.Context(), "x") {
			time.Sleep(time.Millisecond)
		}
		if early := time.Until(until); early > 0 {
			return fmt.Sprintf("another holds the name %v before the Until of the first", early)
		}
		require.NoError(t, next.Release(t.Context()))
		return ""
	})
}

func scenarioBreakMark(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		require.NoError(t, b.Break(t.Context(), "x", lease.Token()))
		<-lease.Context().Done()
		if lost, _ := errtype.As[*redlock.LostError](lease.Err()); lost.Reason != redlock.LostBroken {
			return "a renewal set the key again, and the holder was not told of the Break"
		}
		return ""
	})
}

// nestedStory acquires a name and a nested lease of it, lets f release handles,
// and says what is wrong if another client then gets the name.
func nestedStory(t *testing.T, what string, f func(outer, inner *redlock.Lease)) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		outer, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		inner, err := a.Acquire(outer.Context(), "x", redlock.WithReentry())
		require.NoError(t, err)
		f(outer, inner)
		if _, err := b.TryAcquire(t.Context(), "x"); err == nil {
			return what
		}
		return ""
	})
}

func scenarioInnerFrees(t *testing.T) string {
	return nestedStory(t, "a nested Release freed what the outer holder relies on", func(_, inner *redlock.Lease) {
		require.NoError(t, inner.Release(t.Context()))
	})
}

func scenarioReleasedTwice(t *testing.T) string {
	return nestedStory(t, "one handle was released twice, and that freed the other's", func(outer, _ *redlock.Lease) {
		require.NoError(t, outer.Release(t.Context()))
		_ = outer.Release(t.Context())
	})
}

// scenarioNestedUnfenced: a library function that needs a fence is called under a lease
// without one.
func scenarioNestedUnfenced(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, _ *redlock.Locker) string {
		outer, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)

		inner, err := a.Acquire(outer.Context(), "x", redlock.WithReentry(), redlock.WithFencing())
		if err == nil {
			require.Zero(t, inner.Fence())
			return "a call that asked for a fence got a lease without one"
		}
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "give WithFencing to the call that acquired the lock")
		require.NoError(t, outer.Release(t.Context()))

		// Under a lease with a fencing token, the nested call gets the same token.
		fenced, err := a.Acquire(t.Context(), "x", redlock.WithFencing())
		require.NoError(t, err)
		inner, err = a.Acquire(fenced.Context(), "x", redlock.WithReentry(), redlock.WithFencing())
		require.NoError(t, err)
		require.Equal(t, fenced.Fence(), inner.Fence())
		return ""
	})
}

// scenarioKeptNot: a majority hangs at the Release of a short job that is to keep its name.
func scenarioKeptNot(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		lease := hold(t, a, "job", redlock.WithMinHold(800*time.Millisecond))
		got := time.Now()

		for _, n := range mems[:2] {
			n.Hang()
		}
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		synctest.Wait() // both calls time out, or a broken connection would repeat the release itself

		for _, n := range mems[:2] {
			n.Reset() // or the release itself would still be answered
			n.Resume()
		}

		time.Sleep(700*time.Millisecond - time.Since(got)) // a waiter's next poll may come after the min hold
		second, err := b.Acquire(t.Context(), "job")
		require.NoError(t, err)
		defer func() { require.NoError(t, second.Release(t.Context())) }()
		if time.Since(got) < 800*time.Millisecond {
			return "the deletes that were owed freed a name that was to stay taken"
		}
		return ""
	})
}

// scenarioBriefGift: the lease that a caller is handed has less left than the caller's name
// is to stay taken.
func scenarioBriefGift(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		first, err := a.Acquire(t.Context(), "job", redlock.WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(5 * time.Millisecond)
		const least = 998 * time.Millisecond // the keys last for 995 yet
		heir := locktest.NextHolder(t, a, first, func() {}, redlock.WithoutRenewal(), redlock.WithMinHold(least))
		got := time.Now()
		require.Equal(t, first.Token(), heir.Token(), "it was handed over")
		<-heir.Context().Done() // a Release would have let the keys stand
		second, err := b.Acquire(t.Context(), "job")
		require.NoError(t, err)
		defer func() { require.NoError(t, second.Release(t.Context())) }()
		if time.Since(got) < least {
			return "a name was free before the min hold of who was handed it"
		}
		return ""
	})
}

// scenarioBlindGift: Break has ended a lease and another process has the name, when the lease
// is handed on.
func scenarioBlindGift(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) (violation string) {
		first, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(15 * time.Millisecond) // over a hundredth of the TTL, and within the process's turn

		var other *redlock.Lease
		heir := locktest.NextHolder(t, a, first, func() {
			require.NoError(t, b.Break(t.Context(), "x", first.Token()))
			other, err = b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			go func() {
				time.Sleep(200 * time.Millisecond)
				_ = other.Release(t.Context())
			}()
		}, redlock.WithoutRenewal())

		if other.Err() == nil && heir.Err() == nil {
			violation = "a lease that Break had ended was handed to a new caller"
		}
		_ = heir.Release(t.Context())
		time.Sleep(200 * time.Millisecond) // for the other's release
		return violation
	})
}

// scenarioShortCounter: the clocks of two nodes are hours apart, as a long quarantine allows,
// and the first grant's counter is looked for after an hour.
func scenarioShortCounter(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		mems[0].StepClock(3 * time.Hour)
		opts := []redlock.Option{redlock.WithMaxTTL(24 * time.Hour), redlock.WithTTL(10 * time.Second), redlock.WithFencing()}
		a, b := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
		require.NoError(t, a.InitForce(t.Context()))

		// The first grant comes from nodes 0 and 1, and has the fencing token of the fast clock.
		full := errors.New("OOM command not allowed")
		mems[2].Refuse(backend.Acquire, full)
		first := locktest.GrantedFence(t, a)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)

		// The second comes from nodes 1 and 2, so only the counter on node 1 keeps the order.
		time.Sleep(time.Hour + time.Minute)
		mems[0].Refuse(backend.Acquire, full)
		if second := locktest.GrantedFence(t, b); second <= first {
			violation = "a fence fell by two hours"
		}
	})
	return violation
}

func scenarioExtendsFirst(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		lease, err := a.AcquireAll(t.Context(), []string{"x", "y"})
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		if _, _, ok := mems[0].Get("lock:y"); !ok && lease.Err() == nil {
			return "a lease went on without one of its names"
		}
		return ""
	})
}

// scenarioAnyGroup: one locks two names of two groups as one lease, another the second
// name by itself.
func scenarioAnyGroup(t *testing.T) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := redlock.Shard(locktest.OverMem(t, []*memnode.Node{memnode.New("a", nil)}), locktest.OverMem(t, []*memnode.Node{memnode.New("b", nil)}))
		require.NoError(t, s.InitForce(t.Context()))

		names := []string{"x"}
		for i := 0; len(names) < 2; i++ {
			if name := fmt.Sprint("y", i); locktest.GroupFor(t, s, name) != locktest.GroupFor(t, s, "x") {
				names = append(names, name)
			}
		}

		both, err := s.AcquireAll(t.Context(), names)
		if err != nil {
			require.ErrorIs(t, err, redlock.ErrConfig)
			return
		}

		one, err := s.TryAcquire(t.Context(), names[1])
		if err == nil && both.Err() == nil && one.Err() == nil {
			violation = "a name had two holders"
		}
	})
	return violation
}

// scenarioHeldStays: a node that refused the acquire gets the key from a renewal. Then the lease is lost on the others.
func scenarioHeldStays(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		synctest.Wait()
		mems[2].Put("lock:x", "a rival's attempt", 100*time.Millisecond)
		mems[0].Delay(time.Millisecond) // the refusal is counted before the verdict
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)

		time.Sleep(500 * time.Millisecond)
		value, _, _ := mems[2].Get("lock:x")
		require.Equal(t, lease.Token(), value)

		mems[0].Put("lock:x", "another holder", time.Second)
		mems[1].Put("lock:x", "another holder", time.Second)
		<-lease.Context().Done()
		time.Sleep(time.Until(lease.Until()) + 10*time.Millisecond)
		if value, _, _ = mems[2].Get("lock:x"); value == lease.Token() {
			return "a lost lease left its key on the node that had refused it"
		}
		return ""
	})
}
