package lock_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// setup describes a world. Its zero value is three nodes that answer at once.
type setup struct {
	nodes     int
	delay     time.Duration    // of each node's answers
	roundTrip time.Duration    // between a process and each node, also for wake-ups
	ttl       time.Duration    // the TTL and the max TTL of every Locker
	maxTTL    time.Duration    // the max TTL alone
	opts      []redlock.Option // of every Locker
}

// Round trips within one rack, within one region, and across an ocean.
const (
	rack   = 200 * time.Microsecond
	region = 30 * time.Millisecond
	ocean  = 200 * time.Millisecond
)

// world is initialised in-memory nodes and the processes that use them. Each Locker stands for a process.
type world struct {
	setup
	t       *testing.T
	mems    memNodes
	ctx     context.Context // ends with the test, and after ten minutes
	callers sync.WaitGroup

	mu     sync.Mutex
	grants []grant
	sent   map[*redlock.Locker][]backend.Call // to the first node
}

// newWorld makes a world in the time of its caller, which is real outside a bubble.
func newWorld(t *testing.T, s setup) *world {
	t.Helper()
	if s.maxTTL != 0 {
		s.opts = append([]redlock.Option{redlock.WithMaxTTL(s.maxTTL)}, s.opts...)
	}
	if s.ttl != 0 {
		s.opts = append(withTTLs(s.ttl), s.opts...)
	}
	w := &world{setup: s, t: t, ctx: t.Context(), mems: locktest.MemNodes(cmp.Or(s.nodes, 3)), sent: map[*redlock.Locker][]backend.Call{}}
	require.NoError(t, w.connected().Close())
	w.mems.Delay(s.delay)
	return w
}

// inWorld runs a test in virtual time.
func inWorld(t *testing.T, s setup, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		w.ctx = ctx
		defer w.callers.Wait()
		defer cancel()
		test(t, w)
	})
}

// inCase is inWorld as a subtest.
func inCase(t *testing.T, name string, s setup, test func(t *testing.T, w *world)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { inWorld(t, s, test) })
}

// atEachDistance runs a test in one region, in one rack and across an ocean.
func atEachDistance(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	for _, roundTrip := range []time.Duration{region, rack, ocean} {
		inCase(t, roundTrip.String(), setup{roundTrip: roundTrip}, test)
	}
}

// withTTLs sets the TTL and the max TTL, before more options.
func withTTLs(ttl time.Duration, more ...redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl)}, more...)
}

func logTo(out io.Writer) redlock.Option {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(out, nil)))
}

// newLocker returns a Locker that is closed with the test. It has no log unless opts give it one.
func newLocker(t *testing.T, nodes []redlock.Node, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(nodes, append([]redlock.Option{locktest.NoLog}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func (w *world) list() []redlock.Node { return locktest.NodesAt(w.mems, upTo(len(w.mems))...) }

// locker returns a Locker that has not connected yet.
func (w *world) locker(opts ...redlock.Option) *redlock.Locker {
	w.t.Helper()
	return newLocker(w.t, w.list(), slices.Concat(w.opts, opts)...)
}

// connected returns a Locker that has called Init, and so is connected to every node.
func (w *world) connected(opts ...redlock.Option) *redlock.Locker {
	w.t.Helper()
	l := w.locker(opts...)
	require.NoError(w.t, l.InitForce(w.t.Context()))
	return l
}

// process returns a Locker at the world's distance that has used a lock, and sends only what its callers ask for.
func (w *world) process() *redlock.Locker {
	if w.roundTrip > 0 {
		return w.processAt(func(int) time.Duration { return w.roundTrip })
	}
	l := w.locker()
	locktest.StopListWatch(l)
	require.NoError(w.t, errors.Join(l.InitForce(w.ctx), l.Do(w.ctx, "warm", nothing)))
	return l
}

func (w *world) processes(n int) (all []*redlock.Locker) {
	for range n {
		all = append(all, w.process())
	}
	return all
}

// processAt returns a process with a round trip of its own to each node.
func (w *world) processAt(roundTrip func(node int) time.Duration, opts ...redlock.Option) *redlock.Locker {
	var l *redlock.Locker
	made := locktest.Far(w.t, w.mems, roundTrip, func(node int, calls []backend.Call) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if node == 0 && l != nil {
			w.sent[l] = append(w.sent[l], calls...)
		}
	}, slices.Concat(w.opts, opts)...)
	time.Sleep(2 * w.roundTrip)
	w.mu.Lock()
	defer w.mu.Unlock()
	l = made
	return l
}

// distant returns a process whose node timeout is a quarter above its round trip, as the default is above an ocean's.
func (w *world) distant(roundTrip time.Duration) *redlock.Locker {
	return w.processAt(func(int) time.Duration { return roundTrip }, redlock.WithNodeTimeout(roundTrip*5/4))
}

// sentBy returns the calls that a process at a distance has sent to one node since the last time, without the checks of the node.
func (w *world) sentBy(l *redlock.Locker) []backend.Call {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer delete(w.sent, l)
	return slices.DeleteFunc(w.sent[l], func(c backend.Call) bool {
		return c.Op == backend.Check || c.Op == backend.Hello || c.Op == backend.Identify
	})
}

// warm connects a Locker, and lets every answer take a moment. Else a verdict may come before the last node's call is sent.
func (w *world) warm(l acquirer) {
	w.t.Helper()
	w.mems.Delay(time.Millisecond)
	require.NoError(w.t, acquire(w.t, l, "warm").Release(w.t.Context()))
	time.Sleep(time.Second)
}

// holds requires the value of a key on the given nodes.
func (w *world) holds(key, value string, nodes ...int) {
	w.t.Helper()
	for _, i := range nodes {
		got, _, _ := w.mems[i].Get(key)
		require.Equal(w.t, value, got, "%s on node %d", key, i)
	}
}

// gone requires that no node has a key, once all goroutines are idle.
func (w *world) gone(key string) {
	w.t.Helper()
	synctest.Wait()
	for i, n := range w.mems {
		require.NotContains(w.t, n.Keys(), key, "node %d", i)
	}
}

// memNodes has the methods of a node for several at once, as in w.mems[:2].Kill().
type memNodes []*memnode.Node

func (m memNodes) each(f func(*memnode.Node)) {
	for _, n := range m {
		f(n)
	}
}

func (m memNodes) Kill() { m.each((*memnode.Node).Kill) }

func (m memNodes) Start() { m.each((*memnode.Node).Start) }

func (m memNodes) Hang() { m.each((*memnode.Node).Hang) }

func (m memNodes) Resume() { m.each((*memnode.Node).Resume) }

func (m memNodes) Forget() { m.each((*memnode.Node).Forget) }

func (m memNodes) Delay(d time.Duration) { m.each(func(n *memnode.Node) { n.Delay(d) }) }

func (m memNodes) LoseReplies(lose bool) { m.each(func(n *memnode.Node) { n.LoseReplies(lose) }) }

func (m memNodes) Delete(key string) { m.each(func(n *memnode.Node) { n.Delete(key) }) }

func (m memNodes) Put(key, value string, ttl time.Duration) {
	m.each(func(n *memnode.Node) { n.Put(key, value, ttl) })
}

func (m memNodes) Refuse(op backend.Op, err error) {
	m.each(func(n *memnode.Node) { n.Refuse(op, err) })
}

// outage is a way in which nodes fail and recover.
type outage struct {
	name       string
	begin, end func(memNodes)
}

var (
	hanging     = outage{"hanging", memNodes.Hang, memNodes.Resume}
	killed      = outage{"killed", memNodes.Kill, memNodes.Start}
	answersLost = outage{"answers lost", func(m memNodes) { m.LoseReplies(true) }, func(m memNodes) { m.LoseReplies(false) }}
)

func slowBy(d time.Duration) outage {
	return outage{"slow", func(m memNodes) { m.Delay(d) }, func(m memNodes) { m.Delay(0) }}
}

// probeWait returns the round trips for which a call may wait for a probe. Only on a far link does one outlast the last confirmation.
func (w *world) probeWait() float64 {
	if w.roundTrip < 200*time.Millisecond {
		return 0
	}
	return 2
}
