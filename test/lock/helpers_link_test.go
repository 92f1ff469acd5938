package lock_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// link is what lies between one Locker and the nodes.
type link struct {
	carry   func(b batch) error // may delay a batch, drop it or send it
	listen  listenFunc          // nil for a Locker that cannot be woken
	dialled func()              // may be nil
}

type listenFunc func(node backend.Listener, ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error)

// batch is calls on their way to a node.
type batch struct {
	node    int
	calls   []backend.Call
	replies []backend.Reply
	send    func() error    // lets the node execute the calls, and fills in the replies
	timeout time.Duration   // of the connection
	limit   time.Duration   // the timeout, with the overtime that a late reply gets
	closed  <-chan struct{} // with the connection
}

func (b batch) has(op backend.Op) bool {
	return slices.ContainsFunc(b.calls, func(c backend.Call) bool { return c.Op == op })
}

func (b batch) writesARecord() bool {
	return slices.ContainsFunc(b.calls, locktest.IsRecordWrite)
}

// pause waits, and reports whether the connection is still open.
func (b batch) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-b.closed:
		return false
	}
}

// linked returns a Locker that reaches the nodes over k.
func (w *world) linked(k link, opts ...redlock.Option) *redlock.Locker {
	w.t.Helper()
	var nodes []redlock.Node
	for i, n := range w.mems {
		var d backend.Dialer = linkDialer{n.Dialer(), k, i}
		if k.listen == nil {
			d = struct{ backend.Dialer }{d} // hides Listen
		}
		nodes = append(nodes, redlock.NodeOver(d))
	}
	return newLocker(w.t, nodes, slices.Concat(w.opts, opts)...)
}

// through returns a Locker whose batches pass through carry, and which cannot be woken.
func (w *world) through(carry func(b batch) error, opts ...redlock.Option) *redlock.Locker {
	w.t.Helper()
	return w.linked(link{carry: carry}, opts...)
}

// cutOff returns a process whose connection breaks with every batch for which cut says so.
func (w *world) cutOff(cut func(b batch) bool) *redlock.Locker {
	return w.through(func(b batch) error {
		time.Sleep(time.Millisecond)
		if cut(b) {
			return errRefused
		}
		return b.send()
	})
}

type linkDialer struct {
	backend.Dialer
	link
	node int
}

func (d linkDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	if d.dialled != nil {
		d.dialled()
	}
	conn, err := d.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	closed := make(chan struct{})
	limit := hedge.Limit(ctx, timeout)
	return locktest.Intercept(linkConn{conn, sync.OnceFunc(func() { close(closed) })}, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		return d.carry(batch{d.node, calls, replies, func() error { return next(calls, replies) }, timeout, limit, closed})
	}), nil
}

func (d linkDialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	return d.listen(d.Dialer.(backend.Listener), ctx, channel, timeout)
}

type linkConn struct {
	backend.Conn
	closing func()
}

func (c linkConn) Close() {
	c.closing()
	c.Conn.Close()
}

// spy is a Locker whose calls a test counts, and spoils node by node.
type spy struct {
	*redlock.Locker
	dials atomic.Int64 // to all nodes together

	mu     sync.Mutex
	sent   map[backend.Op]int
	faults map[int]fault
}

// fault is what becomes of a spy's batches for one node.
type fault struct {
	only []backend.Op  // limits it to batches with such a call
	slow time.Duration // they reach the node late by this
	late time.Duration // their replies are late by this, and lost beyond the connection's timeout
}

func (w *world) spy(opts ...redlock.Option) *spy {
	w.t.Helper()
	s := &spy{sent: map[backend.Op]int{}, faults: map[int]fault{}}
	s.Locker = w.linked(link{s.carry, backend.Listener.Listen, func() { s.dials.Add(1) }}, opts...)
	return s
}

// count returns how many calls of one kind were sent to all nodes together.
func (s *spy) count(op backend.Op) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent[op]
}

func (s *spy) fault(node int, f fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[node] = f
}

// note counts a batch, and returns the fault that it meets.
func (s *spy) note(b batch) fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range b.calls {
		s.sent[b.calls[i].Op]++
	}
	if f := s.faults[b.node]; f.only == nil || slices.ContainsFunc(f.only, b.has) {
		return f
	}
	return fault{}
}

func (s *spy) carry(b batch) error {
	f := s.note(b)
	if f.slow > 0 && !b.pause(f.slow) {
		return os.ErrClosed
	}
	if err := b.send(); err != nil || f.late == 0 {
		return err
	}
	if b.pause(min(f.late, b.timeout)) && f.late < b.timeout {
		return nil
	}
	clear(b.replies)
	return os.ErrDeadlineExceeded
}

// Errors with which a node refuses a call.
var (
	errRefused = errors.New("ERR refused")
	errOOM     = errors.New("OOM command not allowed")
)

// mortal insists that every key but the seal dies, and says how many there are
// that were not released: those keep more than the min hold.
func mortal(t *testing.T, s *realServer) (n int) {
	t.Helper()
	keys, err := s.admin.Keys(t.Context(), "*").Result()
	require.NoError(t, err)
	for _, key := range keys {
		if strings.HasPrefix(key, "redlock:seal:") || strings.HasPrefix(key, "redlock:o:") || strings.HasPrefix(key, "redlock:v:") {
			continue // the node's own
		}
		ttl, err := s.admin.PTTL(t.Context(), key).Result()
		require.NoError(t, err)
		if ttl == -2 {
			continue // it died between the two questions
		}
		require.GreaterOrEqual(t, ttl, time.Duration(0), "%s has no TTL", key)
		if strings.HasPrefix(key, "redlock:q:") || strings.HasPrefix(key, "redlock:e:") || strings.HasPrefix(s.admin.Get(t.Context(), key).Val(), "reserved:") {
			require.LessOrEqual(t, ttl, 3*time.Second, "%s outlives its waiters", key)
			continue
		}
		require.LessOrEqual(t, ttl, time.Second, "%s outlives the largest TTL", key)
		if ttl > 50*time.Millisecond {
			n++
		}
	}
	return n
}

// mortal starts a process whose calls arrive nowhere once it has died, and which hears no wake-up then.
func (w *world) mortal() (l *redlock.Locker, die func()) {
	var dead atomic.Bool
	l = w.through(func(b batch) error {
		if dead.Load() {
			return errors.New("dead")
		}
		return b.send()
	})
	return l, func() { dead.Store(true); _ = l.Close() }
}
