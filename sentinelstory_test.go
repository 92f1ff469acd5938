package redlock

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
)

// fakeGroup is a Sentinel group of in-memory servers, as one client sees it.
type fakeGroup struct {
	mems []*memnode.Node
	mu   sync.Mutex
	said []sentinel.Said // per sentinel; one without id is out of reach
	from []time.Time     // …and since when it has this master
	slow time.Duration   // to connect to a master
}

func newFakeGroup(mems []*memnode.Node) *fakeGroup {
	return &fakeGroup{mems: mems, said: make([]sentinel.Said, 3), from: make([]time.Time, 3)}
}

// names lets the given sentinels, or all, name a master, as if they had it for long.
func (f *fakeGroup) names(mem int, epoch int64, sentinels ...int) *fakeGroup {
	if len(sentinels) == 0 {
		sentinels = []int{0, 1, 2}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, i := range sentinels {
		f.said[i] = sentinel.Said{ID: fakeAddr(i), Known: true, Master: fakeAddr(mem), Epoch: epoch}
		f.from[i] = time.Now().Add(-time.Hour)
	}
	return f
}

// now lets all sentinels have their master since now.
func (f *fakeGroup) now() *fakeGroup {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.from {
		f.from[i] = time.Now()
	}
	return f
}

// cut takes sentinels out of reach.
func (f *fakeGroup) cut(sentinels ...int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, i := range sentinels {
		f.said[i] = sentinel.Said{}
	}
}

func (f *fakeGroup) Ask(addr, _ string, _ time.Duration) (sentinel.Said, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.said[fakeIndex(addr)]; s.ID != "" {
		s.Age = time.Since(f.from[fakeIndex(addr)])
		return s, nil
	}
	return sentinel.Said{}, errors.New("connection refused")
}

func (f *fakeGroup) Listen(string, time.Duration) (backend.Subscription, error) {
	return nil, errors.New("connection refused")
}

func (f *fakeGroup) Dial(addr string, timeout time.Duration) (backend.Conn, error) {
	time.Sleep(f.slow)
	f.mu.Lock()
	mem := f.mems[fakeIndex(addr)]
	f.mu.Unlock()
	return mem.Dialer().Dial(timeout)
}

func (f *fakeGroup) ListenMaster(addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return f.mems[fakeIndex(addr)].Dialer().(backend.Listener).Listen(channel, timeout)
}

func overGroup(t *testing.T, f *fakeGroup, opts ...Option) *Locker {
	t.Helper()
	g := &sentinel.Group{Name: "g", Addrs: []string{fakeAddr(0), fakeAddr(1), fakeAddr(2)}, Wire: f}
	l, err := New([]Node{NodeOver(g)}, append([]Option{WithMaxTTL(time.Second), WithTTL(time.Second)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// twoMasters is a group whose old master, 0, is sealed and serves, and whose new
// one, 1, is out of quarantine and has granted x to a lease that is renewed.
func twoMasters(t *testing.T, before func(mems []*memnode.Node)) (mems []*memnode.Node, held *Lease) {
	t.Helper()
	mems = memNodes(2)
	require.NoError(t, overGroup(t, newFakeGroup(mems).names(0, 1)).Init(t.Context()))
	if before != nil {
		before(mems)
	}
	held, err := overGroup(t, newFakeGroup(mems).names(1, 2)).Acquire(t.Context(), "x")
	require.NoError(t, err)
	return mems, held
}

// double says whether a second holder of x was found.
func double(t *testing.T, l *Locker, held *Lease) (sin string) {
	t.Helper()
	second, err := l.TryAcquire(t.Context(), "x")
	if err == nil && held.Err() == nil {
		_ = second.Release(t.Context())
		sin = "an old master gave away what its successor had given"
	}
	require.NoError(t, held.Release(t.Context()))
	return sin
}

// storyFirstSentinel is hazard H12: one sentinel is on the old master's side of a
// cut, with a client.
func storyFirstSentinel(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems, held := twoMasters(t, nil)
		sin = double(t, overGroup(t, newFakeGroup(mems).names(0, 1, 2)), held)
	})
	return sin
}

// storyKeptPipelines is hazard H12: a client has a connection to the old master, which
// still serves, and all sentinels know of the new one.
func storyKeptPipelines(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		var l *Locker
		_, held := twoMasters(t, func(mems []*memnode.Node) {
			f := newFakeGroup(mems).names(0, 1)
			l = overGroup(t, f)
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
			f.names(1, 2)
			synctest.Wait()
			asVersion1(mems[0], "")
		})
		sin = double(t, l, held)
	})
	return sin
}

// A connection to the old master that was begun before the switch and is there
// after it serves nobody either.
func TestSentinelSwitchWhileALaneConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *Locker
		_, held := twoMasters(t, func(mems []*memnode.Node) {
			f := newFakeGroup(mems).names(0, 1)
			f.slow = 3 * node.ViewFresh
			l = overGroup(t, f)
			go func() { _, _ = l.TryAcquire(t.Context(), "warm") }()
			time.Sleep(f.slow / 2)
			f.names(1, 2)
			time.Sleep(node.ViewFresh)
			subscription, err := nodesOf(l).Voters[0].Dialer.(backend.Listener).Listen("c", time.Second)
			require.NoError(t, err)
			subscription.Close()
		})
		require.Empty(t, double(t, l, held))
	})
}

// storyUnheard is hazard H12 on the old master's side of a cut: a client has a
// connection to it, it still serves, and one sentinel of three is in reach.
func storyUnheard(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		var l *Locker
		_, held := twoMasters(t, func(mems []*memnode.Node) {
			f := newFakeGroup(mems).names(0, 1)
			l = overGroup(t, f)
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
			f.cut(1, 2)
		})
		sin = double(t, l, held)
	})
	return sin
}

// storyCopyCounts is hazard H12 in the keys that a promoted copy has: a holder follows the
// sentinels to it and extends there, so its key on the old master expires, which goes on
// granting for who is cut off with it.
func storyCopyCounts(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(2)
		here, there := newFakeGroup(mems).names(0, 1), newFakeGroup(mems).names(0, 1)
		a, b := overGroup(t, here), overGroup(t, there)
		require.NoError(t, a.Init(t.Context()))
		require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(node.SentinelEvery - 100*time.Millisecond) // the sentinels are asked next before the copied key expires
		mems[1].Restore(mems[0].Snapshot())
		mems[1].Promote()
		here.names(1, 2)
		there.cut(1, 2)
		for began := time.Now(); time.Since(began) < node.HeardFor; time.Sleep(100 * time.Millisecond) {
			second, err := b.TryAcquire(t.Context(), "x")
			if err != nil {
				continue
			}
			if held.Err() == nil {
				sin = "a lease was extended on a copy, and the old master gave its name away"
			}
			require.NoError(t, second.Release(t.Context()))
			break
		}
		_ = held.Release(t.Context()) // it was lost
	})
	return sin
}

// suspendedClock is the system's clock, of which a test moves the suspended time.
type suspendedClock struct {
	start     time.Time
	suspended atomic.Int64
}

func (*suspendedClock) Now() time.Time { return time.Now() }

func (*suspendedClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

func (c *suspendedClock) Instant() (mono, boot, wall time.Duration) {
	mono = time.Since(c.start)
	return mono, mono + time.Duration(c.suspended.Load()), mono
}

// A machine that was suspended asks the sentinels before it sends anything: the
// background has not had its turn yet.
func TestSentinelIsAskedAfterASuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := &suspendedClock{start: time.Now()}
		var f *fakeGroup
		var l *Locker
		mems, held := twoMasters(t, func(mems []*memnode.Node) {
			f = newFakeGroup(mems).names(0, 1)
			l = overGroup(t, f, WithClock(clock))
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		})
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }), "it was there in time")
		clock.suspended.Add(int64(30 * time.Second))
		f.cut(1, 2)
		sent := mems[0].Commands()
		require.Empty(t, double(t, l, held))
		require.Equal(t, sent, mems[0].Commands(), "sent before anybody was asked")
	})
}

// The word of a majority serves for half of the time that the successor's
// quarantine is the longer by, at the send and at the check behind it.
func TestSentinelsWordEnds(t *testing.T) {
	n := node.NewState(0, "n", 0, node.NewDeployment([]string{"n"}, seal.Strict, "lock:", time.Second), time.Second)
	n.Group, n.Heard = true, at(5*time.Second, 5*time.Second, 5*time.Second)
	l := n.Pipelines[0]
	l.Phase, l.Queue = node.PhaseOpen, []*node.Call{{Op: backend.Acquire, Token: &node.Token{}}}
	l.SentAt, l.Checked = n.Heard, n.Heard
	for after, over := range map[time.Duration]bool{0: false, node.HeardFor: false, node.HeardFor + 1: true, time.Hour: true} {
		at := 5*time.Second + after
		now := clock.Moment{Instant: clock.Instant{Mono: at, Boot: at, Wall: at}}
		require.Equal(t, over, l.Outdated(now), after)
		s := n.Assess(&backend.Reply{Code: backend.OK, Master: true, Replid: "r"}, now)
		require.Equal(t, over, errors.Is(s.Err, node.ErrUnnamed), after)
		require.Equal(t, over, s.Drop, after)
	}
	require.Less(t, node.HeardFor, node.DeposedFor)
}
