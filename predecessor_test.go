package redlock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
)

// cutOff is a group whose master, mems[0], goes on for client b, on its side of a cut,
// while here tells client a of a successor. a holds x, with a TTL of 3 s.
type cutOff struct {
	mems        []*memnode.Node
	here, there *fakeGroup
	a, b        *Locker
	held        *Lease
}

func newCutOff(t *testing.T) *cutOff {
	t.Helper()
	mems := memNodes(3)
	c := &cutOff{mems: mems, here: newFakeGroup(slices.Clone(mems)).names(0, 1), there: newFakeGroup(mems).names(0, 1)}
	opts := []Option{WithMaxTTL(3 * time.Second), WithTTL(3 * time.Second)}
	c.a, c.b = overGroup(t, c.here, opts...), overGroup(t, c.there, opts...)
	require.NoError(t, c.a.Init(t.Context()))
	require.NoError(t, c.b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
	var err error
	c.held, err = c.a.Acquire(t.Context(), "x")
	require.NoError(t, err)
	time.Sleep(node.SentinelEvery - 100*time.Millisecond) // the sentinels are asked next in 100 ms
	return c
}

// promote makes server i the master, with the data of another one.
func (c *cutOff) promote(i, of int, epoch int64) {
	c.mems[i].Restore(c.mems[of].Snapshot())
	c.mems[i].Promote()
	c.here.names(i, epoch)
}

// double lets b try until it leaves the old master, and says whether it got what a has.
func (c *cutOff) double(t *testing.T) (double bool) {
	t.Helper()
	for began := time.Now(); time.Since(began) < node.HeardFor; time.Sleep(50 * time.Millisecond) {
		second, err := c.b.TryAcquire(t.Context(), "x")
		if err != nil {
			continue
		}
		double = double || c.held.Err() == nil
		require.NoError(t, second.Release(t.Context()))
	}
	_ = c.held.Release(t.Context()) // it may be lost
	return double
}

// storyLastAsked: the successor of an old master that goes on is itself replaced, by
// hand, and stands down.
func storyLastAsked(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutOff(t)
		c.promote(1, 0, 2)
		c.there.cut(1, 2)
		time.Sleep(node.SentinelEvery)
		c.promote(2, 1, 3)
		c.mems[1].Demote()
		if c.double(t) {
			sin = "the second of two old masters stood down, and the first gave the name away"
		}
	})
	return sin
}

// storyAnyRetired: a replica has the address now that the old master had, which goes on
// where nobody of this side reaches it.
func storyAnyRetired(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutOff(t)
		c.promote(1, 0, 2)
		c.there.cut(1, 2)
		c.mems[2].Demote()
		c.here.mu.Lock()
		c.here.mems[0] = c.mems[2]
		c.here.mu.Unlock()
		if c.double(t) {
			sin = "a replica at the old master's address spoke for it, and it gave the name away"
		}
	})
	return sin
}

// wayDialer is one client's way to a server, which may be cut or long.
type wayDialer struct {
	backend.Dialer
	cut  *atomic.Bool
	long *atomic.Int64
}

func (d wayDialer) Dial(timeout time.Duration) (backend.Conn, error) {
	if d.cut.Load() {
		return nil, errors.New("no route to host")
	}
	conn, err := d.Dialer.Dial(timeout)
	return wayConn{conn, d}, err
}

type wayConn struct {
	backend.Conn
	d wayDialer
}

func (c wayConn) Do(calls []backend.Call, replies []backend.Reply) error {
	if c.d.cut.Load() {
		return io.EOF
	}
	time.Sleep(time.Duration(c.d.long.Load()))
	return c.Conn.Do(calls, replies)
}

// storyAnyHeir: of a holder's three votes one is a group whose old master goes on, where
// its key has ended. While it loses another vote, a second client has that old master's,
// which stands down then, and waits for the other vote.
func storyAnyHeir(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(4)
		here, there := newFakeGroup(mems).names(0, 1), newFakeGroup(mems).names(0, 1)
		over := func(f *fakeGroup) (*Locker, wayDialer) {
			way := wayDialer{mems[3].Dialer(), new(atomic.Bool), new(atomic.Int64)}
			g := &sentinel.Group{Name: "g", Addrs: []string{fakeAddr(0), fakeAddr(1), fakeAddr(2)}, Wire: f}
			l, err := New([]Node{NodeOver(g), NodeOver(mems[2].Dialer()), NodeOver(way)},
				WithMaxTTL(2*time.Second), WithTTL(2*time.Second), WithNodeTimeout(2*time.Second))
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return l, way
		}
		a, cut := over(here)
		b, long := over(there)
		require.NoError(t, a.Init(t.Context()))
		require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(node.SentinelEvery - 100*time.Millisecond)
		mems[1].Restore(mems[0].Snapshot())
		mems[1].Promote()
		here.names(1, 2)
		there.cut(1, 2)
		time.Sleep(2200 * time.Millisecond)
		_, _, stands := mems[0].Get("lock:x")
		require.False(t, stands, "nobody extended it on the old master")
		require.NoError(t, held.Err(), "two votes carry it")

		cut.cut.Store(true)
		_, left, _ := mems[3].Get("lock:x")
		time.Sleep(left - 1200*time.Millisecond)
		long.long.Store(int64(1300 * time.Millisecond))
		time.AfterFunc(10*time.Millisecond, mems[0].Demote)
		second, err := b.TryAcquire(t.Context(), "x")
		if err == nil && held.Err() == nil {
			sin = "what an old master had granted before it stood down was extended on its copy"
		}
		require.NoError(t, err)
		_ = second.Release(t.Context())
		_ = held.Release(t.Context()) // it may be lost
	})
	return sin
}

// Sentinel tells an old master 8 s after the promotion, or later. A lease of the group alone
// that lasts until then is renewed at once when it is told.
func TestALeaseAwaitsTheOldMastersWord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newDuos(1)[0]
		l := duos{p}.client(t, WithMaxTTL(30*time.Second), WithTTL(30*time.Second))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(19 * time.Second) // it is renewed every 10 s
		p.mems[1].Restore(p.copied())
		p.mems[1].Promote()
		p.names(1, 2)
		time.Sleep(11 * time.Second)
		before := lease.Until()
		p.mems[0].Demote()
		time.Sleep(3*node.SentinelEvery + 100*time.Millisecond) // one was asked just before, the next asks, and the one after counts
		require.Greater(t, lease.Until(), before)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A copy inherits what its old masters have not given away: every one of them is heard to
// be none any more, by itself.
func TestPredecessors(t *testing.T) {
	var p node.Predecessors
	at := func(d time.Duration) clock.Instant { return clock.Instant{Mono: d} }
	a, b := node.OldMaster{Addr: "a", ID: "1"}, node.OldMaster{Addr: "b", ID: "2"}
	require.Empty(t, p.Due(at(0)), "nobody was replaced")
	require.False(t, p.Retired(), "nor seen to be")
	p.Replaces(a, "")
	p.Next = at(0)
	require.Equal(t, []node.OldMaster{a}, p.Due(at(0)))
	require.Empty(t, p.Due(at(time.Hour)), "a question is out")
	p.Heard(a, false)
	require.Empty(t, p.Due(at(node.SentinelEvery-1)))
	require.Equal(t, []node.OldMaster{a}, p.Due(at(node.SentinelEvery)))
	p.Heard(b, true)
	require.False(t, p.Retired(), "that was about another one")
	p.Heard(a, true)
	require.True(t, p.Retired())
	p.Replaces(b, "")
	p.Replaces(a, "")
	require.False(t, p.Retired())
	require.Equal(t, []node.OldMaster{b, a}, p.Due(at(time.Hour)))
	p.Heard(a, true)
	p.Heard(b, false)
	require.False(t, p.Retired(), "one of two")
	p.Replaces(a, "2")
	require.Equal(t, []node.OldMaster{a}, p.Serve, "b is the master again")
	p.Heard(a, true)
	require.True(t, p.Retired())
	for i := range node.MaxOld + 1 {
		p.Replaces(node.OldMaster{Addr: "c", ID: fmt.Sprint(i)}, "")
	}
	for _, o := range slices.Clone(p.Serve) {
		p.Heard(o, true)
	}
	require.Empty(t, p.Serve)
	require.False(t, p.Retired(), "one was not asked")
}

// Who was the owner of a slot speaks for itself, and nobody else does.
func TestOwnerYields(t *testing.T) {
	text := func(me, owner string) string {
		line := func(id, slots string) string {
			flags := "master"
			if id == me {
				flags = "myself,master"
			}
			return id + " 10.0.0.1:6379@16379 " + flags + " - 0 0 3 connected" + slots + "\n"
		}
		slots := map[string]string{owner: " 0-16383"}
		return line("old", slots["old"]) + line("new", slots["new"])
	}
	for _, c := range []struct {
		me, owner string
		yields    bool
	}{{"old", "new", true}, {"old", "old", false}, {"new", "new", false}, {"old", "", false}} {
		var v cluster.View
		require.NoError(t, v.Learn("10.0.0.1:6379", text(c.me, c.owner)))
		require.Equal(t, c.yields, v.Yields(7, "old"), "%+v", c)
	}
}
