package guards_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the guards of a connection: what is sent again, and what is left behind.

// batchFault is what a link does to the next batch that has a call of op.
type batchFault struct {
	op           backend.Op
	requestDelay time.Duration              // less than the node timeout
	replyDelay   time.Duration              // less than the node timeout
	dropRequest  bool                       // the connection is reset before the server reads the batch
	dropReply    bool                       // the connection is reset after the server ran the batch
	shows        func(check *backend.Reply) // changes what the closing check shows
	holdUntil    chan struct{}              // the client times out, and the server runs the batch when this is closed
}

// faultyLink is the network between one Locker and one node.
type faultyLink struct {
	backend.Dialer
	mu      sync.Mutex
	cut     bool
	planned []batchFault
	sent    []backend.Call // all calls so far
}

func (l *faultyLink) setCut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = cut
}

func (l *faultyLink) isCut() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cut
}

// sentOf returns the calls of an op that were sent so far.
func (l *faultyLink) sentOf(op backend.Op) []backend.Call {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.sent), func(c backend.Call) bool { return c.Op != op })
}

// plan adds faults, which happen in this order.
func (l *faultyLink) plan(faults ...batchFault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.planned = append(l.planned, faults...)
}

// takeFault removes and returns the next fault if it applies to the batch.
func (l *faultyLink) takeFault(calls []backend.Call) (f batchFault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, calls...)
	if len(l.planned) > 0 && slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == l.planned[0].op }) {
		f, l.planned = l.planned[0], l.planned[1:]
	}
	return f
}

// arrive lets the batches that were held until the channel closes reach their servers.
func arrive(held chan struct{}) {
	close(held)
	synctest.Wait()
}

func (l *faultyLink) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	if l.isCut() {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := l.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	c := &faultyConn{Conn: conn, link: l, timeout: timeout}
	return locktest.Intercept(c, c.carry), nil
}

type faultyConn struct {
	backend.Conn
	link    *faultyLink
	timeout time.Duration
	holding atomic.Bool // a batch is held back, and the server sees the close only after it
}

func (c *faultyConn) Close() {
	if !c.holding.Load() {
		c.Conn.Close()
	}
}

func (c *faultyConn) carry(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
	if c.link.isCut() || next(nil, nil) != nil { // a connection that is dead already uses up no fault
		return io.EOF
	}

	unheard := make([]backend.Reply, len(calls))
	switch f := c.link.takeFault(calls); {
	case f.dropRequest:
		return io.EOF
	case f.dropReply:
		_ = next(calls, unheard)
		return io.EOF
	case f.shows != nil:
		defer f.shows(&replies[len(replies)-1])
		return next(calls, replies)
	case f.holdUntil != nil:
		c.holding.Store(true)
		go func() {
			<-f.holdUntil
			_ = next(calls, unheard)
			c.Conn.Close()
		}()
		time.Sleep(c.timeout)
		return os.ErrDeadlineExceeded
	default:
		time.Sleep(f.requestDelay)
		defer time.Sleep(f.replyDelay)
		return next(calls, replies)
	}
}

// What follows tests what follows when a connection breaks under a call.

// overFaultyLink runs f with a Locker whose only node is behind a link.
func overFaultyLink(t *testing.T, f func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node)) {
	synctest.Test(t, func(t *testing.T) {
		n := locktest.MemNodes(1)[0]
		link := &faultyLink{Dialer: n.Dialer()}
		l, err := redlock.New([]redlock.Node{redlock.NodeOver(link)})
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		require.NoError(t, l.InitForce(t.Context()))
		f(t, l, link, n)
	})
}

// scenarioRepeatRefused: the node grants each kind of acquire, and the connection breaks before the answer.
func scenarioRepeatRefused(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		ctx, once := t.Context(), redlock.WithWait(0)
		for kind, acquire := range map[string]func(name string) (*redlock.Lease, error){
			"plain":   func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name) },
			"label":   func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name, redlock.WithLabel("me")) },
			"fencing": func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name, redlock.WithFencing()) },
			"fair":    func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name, redlock.WithFair()) },
			"all":     func(name string) (*redlock.Lease, error) { return l.AcquireAll(ctx, []string{name, "other"}, once) },
			"shared":  func(name string) (*redlock.Lease, error) { return l.AcquireShared(ctx, name, once) },
		} {
			link.plan(batchFault{op: backend.Acquire, dropReply: true})
			lease, err := acquire(kind)
			if err != nil {
				violation = fmt.Sprintf("a free lock was refused (%s)", kind)
				continue
			}
			require.NoError(t, lease.Release(ctx))
			require.NotContains(t, n.Keys(), "lock:"+kind)
		}
	})
	return violation
}

// scenarioDroppedConn: an acquire is held in a connection, and more connections break than a pipeline
// remembers, each before the server has read its kills.
func scenarioDroppedConn(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		held := make(chan struct{})
		link.plan(batchFault{op: backend.Acquire, holdUntil: held})
		for range 10 {
			link.plan(batchFault{op: backend.Kill, dropRequest: true})
		}
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(5 * time.Second) // with the pauses between the dials
		arrive(held)
		require.Contains(t, n.Keys(), "lock:x", "its connection was never killed")
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
		if _, _, stands := n.Get("lock:x"); stands {
			violation = "the key of a failed attempt was left to its TTL"
		}
	})
	return violation
}

// scenarioShortDebts: the old connection cannot be killed, so one answered delete proves nothing.
func scenarioShortDebts(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		n.Refuse(backend.Kill, errors.New("NOPERM this user has no permissions to run the 'client|kill' command"))
		held := make(chan struct{})
		link.plan(batchFault{op: backend.Acquire, holdUntil: held})
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
		arrive(held)
		require.Contains(t, n.Keys(), "lock:x")
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
		if _, _, stands := n.Get("lock:x"); stands {
			violation = "the delete was not repeated while the old connection may still write"
		}
	})
	return violation
}

// scenarioStamp: an extend waits in a connection that cannot be killed, and arrives after the release.
func scenarioStamp(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		n.Refuse(backend.Kill, errors.New("NOPERM this user has no permissions to run the 'client|kill' command"))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		held := make(chan struct{})
		link.plan(batchFault{op: backend.Extend, holdUntil: held})
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrNoQuorum)
		require.NoError(t, lease.Release(t.Context()))
		time.Sleep(time.Millisecond)
		arrive(held)
		if _, _, stands := n.Get("lock:x"); stands {
			violation = "an extend that was stuck for longer than the node timeout brought its key back"
		}
	})
	return violation
}

// scenarioKillsStrangers: the server restarted, and our old id is somebody else's.
func scenarioKillsStrangers(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		n.Kill()
		n.Start()
		_, err := l.TryAcquire(t.Context(), "x") // it finds its connection broken
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		if len(link.sentOf(backend.Kill)) > 0 {
			violation = "a stranger's connection was killed"
		}
	})
	return violation
}

// scenarioUnsharedDebt: what a reader could not release is deleted over the next connection.
func scenarioUnsharedDebt(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		leaves, err := l.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		stays, err := l.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		link.setCut(true)
		require.ErrorIs(t, leaves.Release(t.Context()), redlock.ErrNoQuorum)
		link.setCut(false)
		time.Sleep(time.Second)
		if readers, _ := n.Readers("lock:x"); !slices.Equal(readers, []string{stays.Token()}) {
			violation = "what a reader left stands, and nobody will delete it"
		}
		require.NoError(t, stays.Release(t.Context()))
	})
	return violation
}

// farTrip is the round trip of the scenarios in which several batches are in flight.
const farTrip = 20 * time.Millisecond

// overFarNodes runs f with a Locker whose last node is three times as far away as the others.
func overFarNodes(t *testing.T, f func(t *testing.T, l *redlock.Locker, far *memnode.Node)) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].Delay(farTrip)
		mems[1].Delay(farTrip)
		mems[2].Delay(3 * farTrip)
		l := locktest.OverMem(t, mems)
		locktest.StopListWatch(l)
		require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		time.Sleep(time.Second)
		f(t, l, mems[2])
	})
}

// scenarioResumedAfterRelease: the far node answers an acquire with NOSCRIPT, when the release is in flight already.
func scenarioResumedAfterRelease(t *testing.T) (violation string) {
	overFarNodes(t, func(t *testing.T, l *redlock.Locker, far *memnode.Node) {
		far.FlushScripts(backend.Acquire)
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithLabel("me")))
		time.Sleep(time.Second)
		if _, _, stands := far.Get("lock:x"); stands {
			violation = "an acquire ran behind its release"
		}
	})
	return violation
}

// scenarioResumedLate: the far node answers a poll with NOSCRIPT, when its waiters have given up and left the queue.
func scenarioResumedLate(t *testing.T) (violation string) {
	overFarNodes(t, func(t *testing.T, l *redlock.Locker, far *memnode.Node) {
		defer hold(t, l, "x").Release(t.Context())
		ctx, cancel := context.WithCancel(t.Context())
		join(ctx, l.Acquire, fair...)
		time.Sleep(15 * farTrip)
		far.FlushScripts(backend.Register)
		time.AfterFunc(farTrip/2, cancel)
		join(ctx, l.Acquire, fair...) // a fair caller begins a poll
		time.Sleep(10 * farTrip)
		if len(far.Queued(backend.QueuePrefix+"lock:x", backend.EndsPrefix+"lock:x", 0)) > 0 {
			violation = "a waiter that had left was put into the queue again"
		}
	})
	return violation
}

// scenarioResumedUnchecked: the node loses its data between the two runs of an acquire.
func scenarioResumedUnchecked(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		a, b := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		mems[0].Delay(farTrip)
		mems[0].FlushScripts(backend.Acquire)
		time.AfterFunc(farTrip/2, mems[0].Flush)
		if _, err := b.TryAcquire(t.Context(), "x", redlock.WithLabel("me")); err == nil && held.Err() == nil {
			violation = "a second holder, by a closing check from before the node forgot"
		}
	})
	return violation
}

// scenarioUnfitVotes: the user has lost the right to run scripts, as the connection check shows that goes with an acquire.
func scenarioUnfitVotes(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		time.Sleep(2 * time.Minute)
		mems[0].Refuse(backend.Hello, errors.New("NOPERM this user has no permissions to run the 'eval' command"))
		if _, err := l.TryAcquire(t.Context(), "x"); err == nil {
			violation = "a lock was granted that cannot be released"
		}
	})
	return violation
}

// A proxy hangs up on every connection that carries a delete, which is owed to it again and again.
func TestConnectionsThatKeepBreakingArePaced(t *testing.T) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		link.plan(slices.Repeat([]batchFault{{op: backend.Release, dropRequest: true}}, 100)...)
		before, _ := n.Connections()
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		time.Sleep(5 * time.Second)
		after, _ := n.Connections()
		require.Less(t, after-before, 20)
	})
}

// keyLeftBehind plays calls of a Locker with three nodes, and reports a key that node 2 still has two seconds later.
func keyLeftBehind(t *testing.T, calls func(r *rivals)) (violation string) {
	replay(t, func(r *rivals) (_, _ *redlock.Lease) {
		calls(r)
		time.Sleep(2 * time.Second)
		if _, ttl, ok := r.nodes[2].Get("lock:x"); ok {
			violation = fmt.Sprintf("a key that nobody holds stays for %v", ttl)
		}
		return nil, nil
	})
	return violation
}

// scenarioUnheardGrant: two nodes refuse an attempt before the grant of the third arrives.
func scenarioUnheardGrant(t *testing.T) string {
	return keyLeftBehind(t, func(r *rivals) {
		for _, n := range r.nodes[:2] {
			n.Put("lock:x", "another holder", time.Second)
			n.Delay(time.Millisecond) // so that the acquire is sent to all
		}
		r.aLinks[2].plan(batchFault{op: backend.Acquire, replyDelay: 100 * time.Millisecond})
		_, err := r.a.TryAcquire(r.t.Context(), "x")
		require.ErrorIs(r.t, err, redlock.ErrHeld)
	})
}

// scenarioAcquireAfterRelease: an acquire waits in the buffer of a broken connection until its lease is released.
func scenarioAcquireAfterRelease(t *testing.T) string {
	return keyLeftBehind(t, func(r *rivals) {
		held := make(chan struct{})
		r.aLinks[2].plan(batchFault{op: backend.Acquire, holdUntil: held})
		lease := r.acquire()
		r.sleepUntil(100)
		require.NoError(r.t, lease.Release(r.t.Context()))
		r.sleepUntil(5000)
		arrive(held)
	})
}

// scenarioLostDelete: a node is out of reach during a release, and comes back.
func scenarioLostDelete(t *testing.T) string {
	return keyLeftBehind(t, func(r *rivals) {
		lease := r.acquire()
		synctest.Wait()
		r.aLinks[2].setCut(true)
		require.NoError(r.t, lease.Release(r.t.Context()))
		r.sleepUntil(500)
		r.aLinks[2].setCut(false)
	})
}
