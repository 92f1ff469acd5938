package guards_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file replays schedules that give two holders unless the lemma of docs/design/safety.md holds. They run
// on whole Lockers with default settings, in virtual time, and break no assumption. TestMutants plays each
// without its guard, and requires the two holders.

// rivals are two Lockers that want the lock "x" on three nodes. A is the first holder.
type rivals struct {
	t              *testing.T
	nodes          []*memnode.Node
	a, b           *redlock.Locker
	aLinks, bLinks [3]*faultyLink
	start          time.Time
}

// replay runs a schedule, which returns A's lease and B's, or nil for none. It reports for how long both were
// valid at once, and "" if they never were.
func replay(t *testing.T, schedule func(r *rivals) (first, second *redlock.Lease)) (overlap string) {
	synctest.Test(t, func(t *testing.T) {
		r := &rivals{t: t, nodes: locktest.MemNodes(3)}
		r.a, r.b = r.connect(&r.aLinks), r.connect(&r.bLinks)
		require.NoError(t, r.a.InitForce(t.Context()))
		for _, l := range []*redlock.Locker{r.a, r.b} {
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		}
		synctest.Wait()
		r.start = time.Now()
		first, second := schedule(r)
		from := time.Now()
		for first != nil && second != nil && first.Err() == nil && second.Err() == nil && time.Since(from) < time.Minute {
			time.Sleep(10 * time.Millisecond)
			overlap = fmt.Sprintf("two holders for %v", time.Since(from))
		}
	})
	return overlap
}

func (r *rivals) connect(links *[3]*faultyLink, opts ...redlock.Option) *redlock.Locker {
	var nodes []redlock.Node
	for i, n := range r.nodes {
		links[i] = &faultyLink{Dialer: n.Dialer()}
		nodes = append(nodes, redlock.NodeOver(links[i]))
	}
	l, err := redlock.New(nodes, opts...)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = l.Close() })
	return l
}

// sleepUntil waits until ms milliseconds after the start.
func (r *rivals) sleepUntil(ms int) {
	time.Sleep(time.Until(r.start.Add(time.Duration(ms) * time.Millisecond)))
	synctest.Wait()
}

func (r *rivals) acquire(opts ...redlock.LockOption) *redlock.Lease {
	lease, err := r.a.TryAcquire(r.t.Context(), "x", opts...)
	require.NoError(r.t, err)
	return lease
}

// acquireWithoutLastNode gives A the lock by nodes 0 and 1.
func (r *rivals) acquireWithoutLastNode(opts ...redlock.LockOption) *redlock.Lease {
	r.nodes[2].Put("lock:x", "a caller that lost", time.Millisecond)
	defer synctest.Wait()
	return r.acquire(opts...)
}

// extend sends rounds of renewals, which may fail.
func (r *rivals) extend(lease *redlock.Lease, ttl time.Duration, rounds int) {
	for range rounds {
		_ = lease.Extend(r.t.Context(), ttl)
		synctest.Wait()
	}
}

// tryRival returns B's lease, or nil.
func (r *rivals) tryRival() *redlock.Lease {
	lease, _ := r.b.TryAcquire(r.t.Context(), "x")
	return lease
}

// tryRivalForASecond is tryRival with the time to reconnect.
func (r *rivals) tryRivalForASecond() *redlock.Lease {
	lease, _ := r.b.Acquire(r.t.Context(), "x", redlock.WithWait(time.Second))
	return lease
}

// restartAll restarts all nodes empty.
func (r *rivals) restartAll() {
	synctest.Wait()
	for _, n := range r.nodes {
		n.Forget()
	}
}

// forgetRivalsVote begins an attempt of B whose SET takes 240 ms to node 1. Node 2 grants it, and restarts empty.
func (r *rivals) forgetRivalsVote() <-chan *redlock.Lease {
	r.bLinks[1].plan(batchFault{op: backend.Acquire, requestDelay: 240 * time.Millisecond})
	got := make(chan *redlock.Lease, 1)
	go func() { got <- r.tryRival() }()
	synctest.Wait()
	r.nodes[2].Forget()
	return got
}

func (r *rivals) refuseKill() {
	r.nodes[2].Refuse(backend.Kill, errors.New("NOPERM this user has no permissions to run the 'client|kill' command"))
}

// scenarioLostAnswer: A never hears that its renewal had to set the key again on node 2.
func scenarioLostAnswer(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		first = r.acquireWithoutLastNode(redlock.WithoutRenewal())
		r.aLinks[1].setCut(true)
		r.sleepUntil(9780)
		rival := r.forgetRivalsVote()
		r.aLinks[2].plan(batchFault{op: backend.Extend, dropReply: true})
		r.extend(first, 10*time.Second, 2)
		return first, <-rival
	})
}

// scenarioLostAnswerWhileRenewing is scenarioLostAnswer with automatic renewal. B begins at several moments of the
// lease's last 250 ms.
func scenarioLostAnswerWhileRenewing(t *testing.T) (overlap string) {
	for begins := 765; begins < 1000 && overlap == ""; begins += 20 {
		overlap = replay(t, func(r *rivals) (first, second *redlock.Lease) {
			first = r.acquireWithoutLastNode(redlock.WithTTL(time.Second))
			r.aLinks[1].setCut(true)
			r.aLinks[2].setCut(true)
			r.sleepUntil(begins)
			rival := r.forgetRivalsVote()
			r.aLinks[2].setCut(false)
			r.aLinks[2].plan(batchFault{op: backend.Extend, dropReply: true})
			identify := &node.Call{Op: backend.Identify, Own: &backend.Call{Op: backend.Identify}, Patient: true}
			locktest.NodesOf(r.a).Voters[2].Submit(identify, clock.Moment{}, false) // its pause between two dials ends now
			return first, <-rival
		})
	}
	return overlap
}

// scenarioShorterTTL: A renews twice without node 2, and B's forgotten vote outlasts both rounds.
func scenarioShorterTTL(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		first = r.acquireWithoutLastNode(redlock.WithTTL(150 * time.Millisecond))
		r.nodes[2].Put("lock:x", "a caller that lost", 19*time.Millisecond) // so that A's early renewal is refused too
		r.sleepUntil(20)
		rival := r.forgetRivalsVote()
		r.sleepUntil(105)
		r.aLinks[1].setCut(true)
		return first, <-rival
	})
}

// scenarioShortExtend: node 2 confirmed A's last round, but with a key that has expired since.
func scenarioShortExtend(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		first = r.acquireWithoutLastNode(redlock.WithoutRenewal())
		r.sleepUntil(10)
		r.extend(first, time.Second, 3)
		r.aLinks[1].setCut(true)
		r.sleepUntil(9780)
		rival := r.forgetRivalsVote()
		r.extend(first, 10*time.Second, 2)
		return first, <-rival
	})
}

// scenarioLateGrant: the grant of node 2 arrives after a renewal that never reaches that node.
func scenarioLateGrant(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		lost := batchFault{op: backend.Extend, dropRequest: true}
		r.aLinks[2].plan(batchFault{op: backend.Acquire, replyDelay: 240 * time.Millisecond}, lost, lost)
		first = r.acquire(redlock.WithoutRenewal())
		r.sleepUntil(200)
		r.extend(first, 10*time.Second, 1)
		r.aLinks[1].setCut(true)
		r.sleepUntil(10010)
		rival := r.forgetRivalsVote()
		r.extend(first, 10*time.Second, 2)
		return first, <-rival
	})
}

// lateDelete: node 2 was flushed, so its grant does not count. Any delete that A sends there takes 24 s.
func lateDelete(r *rivals) (first, second *redlock.Lease) {
	r.nodes[2].Flush()
	held := make(chan struct{})
	r.aLinks[2].plan(batchFault{op: backend.Release, holdUntil: held})
	first = r.acquire()
	r.sleepUntil(13500) // the quarantine is over, and A's renewals count there
	r.aLinks[1].setCut(true)
	r.sleepUntil(24000) // A's key has expired on node 1
	arrive(held)
	return first, r.tryRival()
}

func scenarioLateDelete(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		r.refuseKill()
		return lateDelete(r)
	})
}

// scenarioLateRepeat: no node forgets. A's connection to node 2 is reset during the acquire, and the
// repeat arrives after an Extend to a longer TTL.
func scenarioLateRepeat(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		r.refuseKill()
		held := make(chan struct{})
		r.aLinks[2].plan(batchFault{op: backend.Acquire, dropReply: true}, batchFault{op: backend.Acquire, holdUntil: held})
		first = r.acquire(redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		r.aLinks[1].setCut(true)
		r.sleepUntil(500)
		r.extend(first, 10*time.Second, 1)
		arrive(held)
		r.sleepUntil(1600)
		return first, r.tryRival()
	})
}

// scenarioLateReader: a reader's acquire reaches node 2 after its Extend to a longer TTL.
func scenarioLateReader(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		r.refuseKill()
		held := make(chan struct{})
		r.aLinks[2].plan(batchFault{op: backend.Acquire, holdUntil: held})
		first, err := r.a.AcquireShared(r.t.Context(), "x", redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		require.NoError(r.t, err)
		r.sleepUntil(300)
		r.extend(first, time.Second, 2) // sets the entry on node 2, and does without it once
		r.aLinks[1].setCut(true)
		r.extend(first, 10*time.Second, 1)
		arrive(held)
		r.sleepUntil(1600)
		second, _ = r.b.AcquireAll(r.t.Context(), []string{"x", "y"}, redlock.WithWait(0))
		return first, second
	})
}

// scenarioTokenReused: the deletes of A's first lease arrive during its second.
func scenarioTokenReused(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		r.refuseKill()
		held := make(chan struct{})
		r.aLinks[2].plan(batchFault{op: backend.Release, holdUntil: held})
		require.NoError(r.t, r.acquire().Release(r.t.Context()))
		r.sleepUntil(500)
		r.aLinks[1].setCut(true)
		first = r.acquire()
		arrive(held)
		return first, r.tryRival()
	})
}

// scenarioAllRestart: all nodes restart empty under A's lease.
func scenarioAllRestart(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		first = r.acquire(redlock.WithoutRenewal())
		r.restartAll()
		return first, r.tryRivalForASecond()
	})
}

// scenarioQuarantineKeyExpires: all nodes restart empty, and B begins their quarantine. Then their clocks step past its end.
func scenarioQuarantineKeyExpires(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		first = r.acquire(redlock.WithoutRenewal())
		r.restartAll()
		require.Nil(r.t, r.tryRivalForASecond())
		for _, n := range r.nodes {
			n.StepClock(time.Minute)
		}
		r.b = r.connect(&r.bLinks) // it has only the seals to go by
		return first, r.tryRivalForASecond()
	})
}

// scenarioAllLag: replicas that have the seal and lack A's lock replace all nodes. No connection breaks.
func scenarioAllLag(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		var lagging []memnode.Snapshot
		for _, n := range r.nodes {
			lagging = append(lagging, n.Snapshot())
		}
		first = r.acquire(redlock.WithoutRenewal())
		synctest.Wait()
		for i, n := range r.nodes {
			n.Restore(lagging[i])
		}
		return first, r.tryRivalForASecond()
	})
}

// TestAClockJumpGivesTwoHolders is Kleppmann's example, which breaks assumption A2. A has the lock on three of five nodes, and
// the clock of one of them jumps. B reaches that node and the two that A could not.
func TestAClockJumpGivesTwoHolders(t *testing.T) {
	for jump, want := range map[time.Duration]error{0: redlock.ErrHeld, time.Minute: nil} {
		synctest.Test(t, func(t *testing.T) {
			nodes := locktest.MemNodes(5)
			a, b := locktest.OverMem(t, nodes, locktest.NoLog), locktest.OverMem(t, nodes, locktest.NoLog)
			require.NoError(t, a.InitForce(t.Context()))

			for _, n := range nodes[3:] {
				n.RefuseAll(errors.New("LOADING Redis is loading the dataset in memory"))
			}
			first, err := a.TryAcquire(t.Context(), "x")
			require.NoError(t, err)
			synctest.Wait()

			for _, n := range nodes[3:] {
				n.RefuseAll(nil)
			}
			nodes[2].StepClock(jump)
			_, err = b.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, want)
			require.NoError(t, first.Err())
		})
	}
}

// scenarioHalfQuorum: A reaches one node, and B the others.
func scenarioHalfQuorum(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		r.aLinks[1].setCut(true)
		r.aLinks[2].setCut(true)
		first, _ = r.a.TryAcquire(r.t.Context(), "x")
		return first, r.tryRival()
	})
}

// scenarioOwnerless: B asks just after a hand-over between two callers of A.
func scenarioOwnerless(t *testing.T) string {
	return replay(t, func(r *rivals) (first, second *redlock.Lease) {
		first = locktest.NextHolder(r.t, r.a, r.acquire(), func() {})
		synctest.Wait()
		return first, r.tryRival()
	})
}

// No scenario of a lost answer, a late call, a shortened TTL or a promoted copy ends with two holders.
func TestOneHolder(t *testing.T) {
	for name, scenario := range map[string]func(*testing.T) string{
		"lost answer":                  scenarioLostAnswer,
		"lost answer while renewing":   scenarioLostAnswerWhileRenewing,
		"shorter TTL":                  scenarioShorterTTL,
		"short extend":                 scenarioShortExtend,
		"late grant":                   scenarioLateGrant,
		"late delete":                  scenarioLateDelete,
		"late delete with CLIENT KILL": func(t *testing.T) string { return replay(t, lateDelete) },
		"late repeat":                  scenarioLateRepeat,
		"promoted copy":                scenarioAnyHeir,
		"late reader":                  scenarioLateReader,
	} {
		t.Run(name, func(t *testing.T) { require.Empty(t, scenario(t)) })
	}
}

// What follows replays two of these schedules on real servers, in real time.

// overLinks returns a connected Locker with a faultyLink to each server.
func overLinks(t *testing.T, servers []*redisproc.Server, opts ...redlock.Option) (*redlock.Locker, []*faultyLink) {
	var nodes []redlock.Node
	var links []*faultyLink
	for _, s := range servers {
		link := &faultyLink{Dialer: locktest.DialerOf(redlock.Master(&redis.Options{Addr: s.Addr()}))}
		nodes, links = append(nodes, redlock.NodeOver(link)), append(links, link)
	}
	l, err := redlock.New(nodes, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	locktest.StopListWatch(l) // the nodes are asked what the scenario asks, and no more
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
	return l, links
}

func twoHolders(first, second *redlock.Lease) string {
	if second != nil && second.Err() == nil && first.Err() == nil {
		return "two holders"
	}
	return ""
}

// scenarioRealLostAnswer is scenarioLostAnswer.
func scenarioRealLostAnswer(t *testing.T) string {
	const ttl = 4 * time.Second
	ctx, servers := t.Context(), redistest.Start(t, 3, redisproc.Options{})
	a, aLinks := overLinks(t, servers, redlock.WithNodeTimeout(time.Second))
	b, bLinks := overLinks(t, servers, redlock.WithNodeTimeout(2*ttl))
	aLinks[2].setCut(true)
	first, err := a.Acquire(ctx, "x", redlock.WithTTL(ttl), redlock.WithoutRenewal())
	require.NoError(t, err)
	aLinks[1].setCut(true)

	bLinks[1].plan(batchFault{op: backend.Acquire, requestDelay: ttl + 100*time.Millisecond})
	rival := make(chan *redlock.Lease, 1)
	go func() {
		lease, _ := b.TryAcquire(ctx, "x")
		rival <- lease
	}()
	admin := redistest.Admin(t, servers[2])
	require.Eventually(t, func() bool { return admin.Exists(ctx, "lock:x").Val() == 1 }, ttl, 10*time.Millisecond)
	require.NoError(t, admin.Ping(ctx).Err()) // B's answer was written before this one
	require.NoError(t, servers[2].Restart(ctx, true))

	aLinks[2].plan(batchFault{op: backend.Extend, dropReply: true})
	aLinks[2].setCut(false)
	require.Eventually(t, func() bool { return first.Extend(ctx, 10*time.Second) == nil || first.Err() != nil }, 3*ttl, 20*time.Millisecond)
	second := <-rival
	require.NotNil(t, second, "B has the vote that node 2 forgot, and that of node 1")
	return twoHolders(first, second)
}

// scenarioRealLateDelete is scenarioLateDelete.
func scenarioRealLateDelete(t *testing.T) string {
	const ttl = 4 * time.Second
	ctx, servers := t.Context(), redistest.Start(t, 3, redisproc.Options{})
	admins := []*redis.Client{redistest.Admin(t, servers[0]), redistest.Admin(t, servers[1]), redistest.Admin(t, servers[2])}
	require.NoError(t, admins[2].Do(ctx, "acl", "setuser", "default", "-client", "+client|id", "+client|setname").Err())
	opts := []redlock.Option{redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl), redlock.WithNodeTimeout(time.Second)}
	a, aLinks := overLinks(t, servers, opts...)
	b, _ := overLinks(t, servers, opts...)
	require.NoError(t, admins[2].FlushAll(ctx).Err())

	held := make(chan struct{})
	aLinks[2].plan(batchFault{op: backend.Release, holdUntil: held})
	first, err := a.Acquire(ctx, "x", redlock.WithoutRenewal())
	require.NoError(t, err)
	// Acquire has not waited for node 2. Its new seal shows that its answer was read, before any extension.
	require.Eventually(t, func() bool { return admins[2].Exists(ctx, "redlock:seal:lock:").Val() == 1 }, ttl, 10*time.Millisecond)
	extendUntil := func(done func() bool) {
		require.Eventually(t, func() bool { return first.Extend(ctx, ttl) == nil && done() }, 5*ttl, 100*time.Millisecond)
	}
	extendUntil(func() bool { return locktest.IsConfirmedBy(first, 2) })
	aLinks[1].setCut(true)
	extendUntil(func() bool { return admins[1].Exists(ctx, "lock:x").Val() == 0 })

	close(held)
	second, _ := b.Acquire(ctx, "x", redlock.WithWait(ttl/4))
	return twoHolders(first, second)
}

// On real servers too, neither a lost answer nor a late delete leads to two holders.
func TestOneHolderOnRealServers(t *testing.T) {
	testmain.Long(t)
	for name, scenario := range map[string]func(*testing.T) string{"lost answer": scenarioRealLostAnswer, "late delete": scenarioRealLateDelete} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Empty(t, scenario(t))
		})
	}
}

// What follows is a network for tests in virtual time, which delays or loses single batches.
