package locktest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// Run carries a batch to a server and back.
type Run func(calls []backend.Call, replies []backend.Reply) error

// Intercept returns a connection that passes each batch to f, in a goroutine of its own. f may delay the batch, drop
// it, or let it reach the server by calling next. Batches reach the server in their order, and none does behind one that
// has failed.
func Intercept(conn backend.Conn, f func(calls []backend.Call, replies []backend.Reply, next Run) error) backend.Conn {
	begun := make(chan struct{})
	close(begun)
	return &intercepted{Conn: conn, f: f, passed: begun, received: begun}
}

// Through makes a Locker without a log, whose batches for each of the nodes pass through f as with Intercept.
func Through(t *testing.T, mems []*memnode.Node, f func(node int, calls []backend.Call, replies []backend.Reply, next Run) error, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	var nodes []redlock.Node
	for i, m := range mems {
		nodes = append(nodes, redlock.NodeOver(interceptedDialer{m.Dialer(), func(calls []backend.Call, replies []backend.Reply, next Run) error {
			return f(i, calls, replies, next)
		}}))
	}
	l, err := redlock.New(nodes, append(opts, NoLog)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

type interceptedDialer struct {
	backend.Dialer
	f func([]backend.Call, []backend.Reply, Run) error
}

func (d interceptedDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	c, err := d.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return Intercept(c, d.f), nil
}

type intercepted struct {
	backend.Conn
	f func([]backend.Call, []backend.Reply, Run) error

	mu       sync.Mutex
	out      []*interceptedBatch
	passed   chan struct{} // closed when the newest batch has gone on to the server, or never will
	received chan struct{} // closed when the newest one that went on is back
	failed   error         // of any batch

	reported error // by Receive
}

type interceptedBatch struct {
	replies []backend.Reply
	err     error
	done    chan struct{}
}

func (c *intercepted) Send(calls []backend.Call) {
	b := &interceptedBatch{replies: make([]backend.Reply, len(calls)), done: make(chan struct{})}
	calls = slices.Clone(calls)
	c.mu.Lock()
	defer c.mu.Unlock()
	before, passed := c.passed, make(chan struct{})
	c.passed, c.out = passed, append(c.out, b)
	pass := sync.OnceFunc(func() { close(passed) })
	go func() {
		defer close(b.done)
		b.err = c.f(calls, b.replies, func(calls []backend.Call, replies []backend.Reply) error {
			<-before
			return c.run(calls, replies, passed, pass)
		})
		<-before
		c.fail(b.err)
		pass()
	}()
}

// run sends calls and receives their replies. An empty batch lets no later one pass.
func (c *intercepted) run(calls []backend.Call, replies []backend.Reply, passed chan struct{}, pass func()) error {
	c.mu.Lock()
	select {
	case <-passed: // it was held back, and arrives after its sender has given up
	default:
		if err := c.failed; err != nil {
			c.mu.Unlock()
			return err
		}
	}
	c.Conn.Send(calls)
	before, received := c.received, make(chan struct{})
	c.received = received
	c.mu.Unlock()
	defer close(received)
	if len(calls) > 0 {
		pass()
	}
	<-before
	return c.Conn.Receive(calls, replies)
}

func (c *intercepted) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed == nil {
		c.failed = err
	}
}

func (c *intercepted) Receive(_ []backend.Call, replies []backend.Reply) error {
	c.mu.Lock()
	b := c.out[0]
	c.out = c.out[1:]
	c.mu.Unlock()
	<-b.done
	if c.reported == nil {
		c.reported = b.err
		copy(replies, b.replies)
	}
	return c.reported
}

// IsRecordWrite reports whether c writes a marker or a history.
func IsRecordWrite(c backend.Call) bool { return c.Name() == "record" && len(c.Eval.Args) > 0 }

// IsHolderWrite is like IsRecordWrite, but leaves out copies, which need no lock.
func IsHolderWrite(c backend.Call) bool { return IsRecordWrite(c) && c.Eval.Args[0] != "" }

// Watch implements [backend.WatchedConn].
func (c *intercepted) Watch() <-chan struct{} {
	if watched, ok := c.Conn.(backend.WatchedConn); ok {
		return watched.Watch()
	}
	return make(chan struct{})
}
