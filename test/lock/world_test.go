package lock_test

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync"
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

// hot is the lock that every kind of caller wants: the one permit of the semaphore "s".
const hot = "s#0"

// kind is a way to wait for hot.
type kind struct {
	name    string
	queue   string // under which name its callers queue
	acquire func(context.Context, *redlock.Locker, ...redlock.LockOption) (*redlock.Lease, error)
}

var (
	plainKind = kind{"plain", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.Acquire(ctx, hot, opts...)
	}}
	fairKind = kind{"fair", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.Acquire(ctx, hot, append(opts, redlock.WithFair())...)
	}}
	readerKind = kind{"reader", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.AcquireShared(ctx, hot, opts...)
	}}
	multiKind = kind{"multi-lock", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.AcquireAll(ctx, []string{"other", hot}, opts...)
	}}
	permitKind = permitOf(1)

	kinds = []kind{plainKind, fairKind, readerKind, multiKind, permitKind}
)

// permitOf is a caller of the semaphore "s" of n permits.
func permitOf(n int) kind {
	return kind{"semaphore", "s#*", func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return redlock.NewSemaphore(l, "s", n).Acquire(ctx, opts...)
	}}
}

// named is a plain caller of another lock.
func named(name string) kind {
	return kind{"plain", name, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.Acquire(ctx, name, opts...)
	}}
}

// world is three nodes and the processes that use them.
type world struct {
	*testing.T
	mems      []*memnode.Node
	roundTrip time.Duration
	ctx       context.Context // ends with the test, and after ten minutes
	callers   sync.WaitGroup

	mu     sync.Mutex
	grants []grant
	sent   map[*redlock.Locker][]backend.Call // to the first node
}

// grant is when a caller got its lease.
type grant struct {
	who int
	at  time.Time
}

func inWorld(t *testing.T, roundTrip time.Duration, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		w := &world{T: t, mems: locktest.InitialisedNodes(t, 3), roundTrip: roundTrip, ctx: ctx, sent: make(map[*redlock.Locker][]backend.Call)}
		defer w.callers.Wait()
		defer cancel()
		test(w)
	})
}

// atEachDistance runs a test in one region, and in make test-all also in one rack and across an ocean.
func atEachDistance(t *testing.T, test func(w *world)) {
	t.Helper()
	for _, roundTrip := range firstOrAll(t, 30*time.Millisecond, 200*time.Microsecond, 200*time.Millisecond) {
		t.Run(roundTrip.String(), func(t *testing.T) { inWorld(t, roundTrip, test) })
	}
}

// firstOrAll returns the first case in make test, and all of them in make test-all.
func firstOrAll[T any](t *testing.T, cases ...T) []T {
	t.Helper()
	if testmain.Short(t) {
		return cases[:1]
	}
	return cases
}

func forEachKind(t *testing.T, test func(w *world, k kind)) {
	t.Helper()
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) { atEachDistance(t, func(w *world) { test(w, k) }) })
	}
}

// process starts one at the world's distance.
func (w *world) process() *redlock.Locker {
	return w.processAt(func(int) time.Duration { return w.roundTrip })
}

func (w *world) processes(n int) (all []*redlock.Locker) {
	for range n {
		all = append(all, w.process())
	}
	return all
}

// processAt starts one with a round trip of its own to each node.
func (w *world) processAt(roundTrip func(node int) time.Duration) *redlock.Locker {
	var l *redlock.Locker
	made := locktest.Far(w.T, w.mems, roundTrip, func(node int, calls []backend.Call) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if node == 0 && l != nil {
			w.sent[l] = append(w.sent[l], calls...)
		}
	})
	time.Sleep(2 * w.roundTrip)
	w.mu.Lock()
	defer w.mu.Unlock()
	l = made
	return l
}

// sentBy returns the calls that a process has sent to one node since the last time, without the checks of the node.
func (w *world) sentBy(l *redlock.Locker) []backend.Call {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer delete(w.sent, l)
	return slices.DeleteFunc(w.sent[l], func(c backend.Call) bool { return c.Op == backend.Check || c.Op == backend.Hello })
}

// hold lets a new process acquire a lock.
func (w *world) hold(name string, opts ...redlock.LockOption) *redlock.Lease {
	lease, err := w.process().Acquire(w.ctx, name, opts...)
	require.NoError(w, err)
	w.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease
}

// release returns when the release began.
func (w *world) release(lease *redlock.Lease) time.Time {
	began := time.Now()
	require.NoError(w, lease.Release(w.ctx))
	return began
}

// sleep lets virtual time pass.
func (*world) sleep(d time.Duration) { time.Sleep(d) }

// settle lets callers that have come join the queue.
func (w *world) settle() { time.Sleep(6*w.roundTrip + time.Millisecond) }

// use lets the caller who acquire a lease, and hold it for a while. It returns the error of the wait.
func (w *world) use(ctx context.Context, who int, l *redlock.Locker, k kind, hold time.Duration, opts ...redlock.LockOption) error {
	lease, err := k.acquire(ctx, l, opts...)
	if err != nil {
		return err
	}
	w.mu.Lock()
	w.grants = append(w.grants, grant{who, time.Now()})
	w.mu.Unlock()
	time.Sleep(hold)
	assert.NoError(w, lease.Release(context.Background()))
	return nil
}

// start lets a caller use the lock once, in the background.
func (w *world) start(who int, l *redlock.Locker, k kind, hold time.Duration, opts ...redlock.LockOption) {
	w.callers.Go(func() { assert.NoError(w, w.use(w.ctx, who, l, k, hold, opts...), "caller %d", who) })
}

// join is start with a short hold, and returns when the caller stands in the queue.
func (w *world) join(who int, l *redlock.Locker, k kind, opts ...redlock.LockOption) {
	w.start(who, l, k, time.Millisecond, opts...)
	w.settle()
}

// keepBusy lets a caller use the lock again and again, until the test ends.
func (w *world) keepBusy(who int, l *redlock.Locker, k kind, hold time.Duration, opts ...redlock.LockOption) {
	w.callers.Go(func() {
		for w.ctx.Err() == nil {
			_ = w.use(w.ctx, who, l, k, hold, opts...)
		}
	})
}

// granted returns the grants so far.
func (w *world) granted() []grant {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.grants)
}

// order waits for all callers, and returns in which order they got their leases.
func (w *world) order() (order []int) {
	w.callers.Wait()
	for _, g := range w.grants {
		order = append(order, g.who)
	}
	return order
}

// lastGrant waits for all callers, and returns when the last one got its lease.
func (w *world) lastGrant() time.Time {
	w.callers.Wait()
	require.NotEmpty(w, w.grants)
	return w.grants[len(w.grants)-1].at
}

// entries returns the queue of a kind on one node.
func (w *world) entries(node int, k kind) []string {
	return w.mems[node].Members(backend.QueuePrefix + locktest.DefaultPrefix + k.queue)
}

// within requires that d is at most so many round trips.
func (w *world) within(roundTrips float64, d time.Duration, what string) {
	w.Helper()
	require.LessOrEqual(w, float64(d)/float64(w.roundTrip), roundTrips, "round trips: %s", what)
}

// scene is a set of in-memory nodes on which the clients of a scenario meet.
// Unlike redlocktest it lets a test see, and break, single kinds of calls.
type scene struct {
	t     *testing.T
	nodes []*memnode.Node
	deaf  bool // clients made from now on cannot be woken, and poll by their back-off
}

// newWorld makes n nodes, sealed for the clients that will come with opts.
func newWorld(t *testing.T, n int, opts ...redlock.Option) *scene {
	t.Helper()
	w := &scene{t: t, nodes: locktest.MemNodes(n)}
	w.client(opts...).init()
	return w
}

// virtual runs a scenario over n nodes in virtual time.
func virtual(t *testing.T, n int, f func(t *testing.T, w *scene), opts ...redlock.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, newWorld(t, n, opts...)) })
}

// client is one client, as another process would be, with an eye on what it
// sends.
type client struct {
	*redlock.Locker
	t *testing.T

	mu     sync.Mutex
	sent   map[backend.Op]int
	dials  int     // tries to connect
	faults []fault // one per node
}

// fault is what becomes of this client's calls to one node.
type fault struct {
	slow time.Duration       // a batch reaches the node late by this
	only map[backend.Op]bool // …if it has such a call; nil for every batch
	lose map[backend.Op]bool // a batch with such a call is executed, its replies are lost
	late time.Duration       // the replies of a batch with an extend are late by this
}

// client makes a client of the world, closed when the test ends.
func (w *scene) client(opts ...redlock.Option) *client {
	w.t.Helper()
	c := &client{t: w.t, sent: make(map[backend.Op]int), faults: make([]fault, len(w.nodes))}
	var nodes []redlock.Node
	for i, n := range w.nodes {
		var d backend.Dialer = hearingDialer{spyDialer{Dialer: n.Dialer(), c: c, node: i}}
		if w.deaf {
			d = d.(hearingDialer).spyDialer
		}
		nodes = append(nodes, redlock.NodeOver(d))
	}
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	l, err := redlock.New(nodes, append([]redlock.Option{quiet}, opts...)...)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { require.NoError(w.t, l.Close()) })
	c.Locker = l
	return c
}

func (c *client) init() {
	c.t.Helper()
	require.NoError(c.t, c.Init(c.t.Context()))
}

// held acquires a name, or fails the test.
func (c *client) held(name string, opts ...redlock.LockOption) *redlock.Lease {
	c.t.Helper()
	lease, err := c.Acquire(c.t.Context(), name, opts...)
	require.NoError(c.t, err)
	return lease
}

// count is how many calls of one kind the client sent to all nodes together.
func (c *client) count(op backend.Op) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sent[op]
}

// dialled is how often the client tried to connect, to all nodes together.
func (c *client) dialled() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dials
}

// fault changes what becomes of the client's calls to node i.
func (c *client) fault(i int, f fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults[i] = f
}

// note counts a batch, and says which fault it meets.
func (c *client) note(node int, calls []backend.Call) (f fault, lost, late bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f = c.faults[node]
	hit := f.only == nil
	for i := range calls {
		hit = hit || f.only[calls[i].Op]
		c.sent[calls[i].Op]++
		lost = lost || f.lose[calls[i].Op]
		late = late || f.late > 0 && calls[i].Op == backend.Extend
	}
	if !hit {
		f.slow = 0
	}
	return f, lost, late
}

type spyDialer struct {
	backend.Dialer
	c    *client
	node int
}

func (d spyDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	d.c.mu.Lock()
	d.c.dials++
	d.c.mu.Unlock()
	conn, err := d.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	c := &spyConn{Conn: conn, d: d, timeout: timeout, closed: make(chan struct{})}
	return locktest.Intercept(c, c.carry), nil
}

// hearingDialer also lets those who wait be woken, as servers do.
type hearingDialer struct{ spyDialer }

func (d hearingDialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	return d.Dialer.(backend.Listener).Listen(ctx, channel, timeout)
}

type spyConn struct {
	backend.Conn
	d       spyDialer
	timeout time.Duration
	once    sync.Once
	closed  chan struct{}
}

func (c *spyConn) carry(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
	f, lost, late := c.d.c.note(c.d.node, calls)
	if f.slow > 0 && !c.pause(f.slow) {
		return os.ErrClosed
	}
	err := next(calls, replies)
	switch {
	case err != nil:
		return err
	case lost, late && f.late >= c.timeout:
		c.pause(c.timeout)
		clear(replies)
		return os.ErrDeadlineExceeded
	case late && !c.pause(f.late):
		clear(replies)
		return os.ErrClosed
	}
	return nil
}

// pause waits, and is false when the connection was closed meanwhile.
func (c *spyConn) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-c.closed:
		return false
	}
}

func (c *spyConn) Close() {
	c.once.Do(func() { close(c.closed) })
	c.Conn.Close()
}

// put lets another's key stand on the given nodes.
func (w *scene) put(key, value string, ttl time.Duration, nodes ...int) {
	for _, i := range nodes {
		w.nodes[i].Put(key, value, ttl)
	}
}

// holds insists on who has a key on the given nodes; "" for nobody.
func (w *scene) holds(key, value string, nodes ...int) {
	w.t.Helper()
	for _, i := range nodes {
		got, _, _ := w.nodes[i].Get(key)
		require.Equal(w.t, value, got, "%s on node %d", key, i)
	}
}

// gone insists that nothing stands at a key, once everybody is idle.
func (w *scene) gone(key string) {
	w.t.Helper()
	synctest.Wait()
	for i := range w.nodes {
		w.holds(key, "", i)
	}
}

// warm connects a client, and lets every trip take a moment: else a verdict may
// come before the last node was sent its call, which then needs no sending.
func (w *scene) warm(c *client) {
	w.t.Helper()
	w.first(len(w.nodes), func(n *memnode.Node) { n.Delay(time.Millisecond) })
	require.NoError(w.t, c.held("warm").Release(w.t.Context()))
	time.Sleep(time.Second)
}

// first does something to each of the first n nodes.
func (w *scene) first(n int, f func(*memnode.Node)) {
	for _, node := range w.nodes[:n] {
		f(node)
	}
}

// took is how long f takes.
func took(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

// pass lets virtual time pass.
func (*scene) pass(d time.Duration) { time.Sleep(d) }
