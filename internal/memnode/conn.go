package memnode

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// Session is the server's side of one connection.
type Session struct {
	id           int64
	addr         string
	dead         bool          // guarded by Node.mu
	clientClosed bool          // the client closed the connection while the node hung; guarded by Node.mu
	delay        time.Duration // the least that a reply on this connection takes; guarded by Node.mu
	gone         chan struct{} // closed when dead is set
}

// Gone returns a channel that is closed when the session has ended.
func (s *Session) Gone() <-chan struct{} { return s.gone }

// EndSession ends a session, as when its client hangs up.
func (n *Node) EndSession(s *Session) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closeSession(s)
}

// NewSession accepts a connection. If the node is killed, the session is already closed.
func (n *Node) NewSession() *Session {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.accept()
	if n.down {
		n.closeSession(s)
	}
	return s
}

func (n *Node) accept() *Session {
	n.lastID++
	n.accepted++
	s := &Session{
		id: n.lastID, gone: make(chan struct{}),
		addr: fmt.Sprintf("127.0.0.1:%d", 1024+n.accepted%64000), // ports are not reused soon
	}
	n.sessions[s] = struct{}{}
	return s
}

// closeSession ends a session. Its requests that are still in the backlog are never executed.
func (n *Node) closeSession(s *Session) {
	if !s.dead {
		s.dead = true
		close(s.gone)
		delete(n.sessions, s)
		for channel := range n.subscriptions {
			n.unsubscribe(channel, func(e *subscription) bool { return e.c.s == s })
		}
	}
}

// request is a batch in flight.
type request struct {
	s       *Session
	calls   []backend.Call
	replies []backend.Reply
	ran     time.Time     // when the batch was executed; set only if late is positive
	late    time.Duration // how long after ran the replies arrive
	err     error
	done    chan struct{} // closed when the batch has been executed; nil unless the node hung
}

// never is the delay of a lost reply.
const never = time.Duration(math.MaxInt64)

// lateness returns the delay of the replies to a batch that is executed now.
func (n *Node) lateness() time.Duration {
	if n.lose {
		return never
	}
	return n.delay
}

// Dialer returns a dialer that connects to the node as go-redis would to a server. While the node hangs, a dial blocks
// until its timeout.
func (n *Node) Dialer() backend.Dialer { return dialer{n} }

type dialer struct{ n *Node }

func (d dialer) Node() string { return d.n.name }
func (d dialer) DB() int      { return 0 }

func (d dialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	n := d.n
	n.mu.Lock()
	if n.down || n.full {
		n.mu.Unlock()
		return nil, fmt.Errorf("dial %s: %w", n.name, syscall.ECONNREFUSED)
	}
	c := &conn{n: n, s: n.accept(), timeout: hedge.Limit(ctx, timeout), closed: make(chan struct{})}
	n.mu.Unlock()
	// The handshake is an empty batch, which waits like any other.
	if err := hedge.Call(ctx, c, timeout, nil, nil); err != nil {
		c.Close()
		return nil, fmt.Errorf("dial %s: %w", n.name, err)
	}
	return c, nil
}

// conn is the client's side of a connection.
type conn struct {
	n       *Node
	s       *Session
	timeout time.Duration
	sent    []*request // the batches in flight, oldest first; guarded by Node.mu
	spare   *request   // a received request, kept for reuse; guarded by Node.mu
	failed  error      // the error of an earlier Receive, whose replies might still arrive
	closed  chan struct{}
	once    sync.Once
}

// Send executes a batch at once. If the node hangs, the batch is executed when it resumes, even if the client has gone.
func (c *conn) Send(calls []backend.Call) {
	n := c.n
	n.mu.Lock()
	defer n.mu.Unlock()
	r := c.spare
	c.spare = nil
	if r == nil {
		r = new(request)
	}
	*r = request{s: c.s, calls: calls, replies: slices.Grow(r.replies[:0], len(calls))[:len(calls)]}
	c.sent = append(c.sent, r)
	select {
	case <-c.closed:
		r.err = os.ErrClosed
		return
	default:
	}
	if !n.hung {
		n.run(r)
		return
	}
	r.calls, r.done = slices.Clone(calls), make(chan struct{})
	n.backlog = append(n.backlog, r)
}

// run executes a batch with the node's current faults.
func (n *Node) run(r *request) {
	r.err, r.late = n.exec(r.s, r.calls, r.replies), max(n.lateness(), r.s.delay)
	if n.opDelay > r.late && slices.ContainsFunc(r.calls, func(c backend.Call) bool { return c.Op == n.slowOp }) {
		r.late = n.opDelay
	}
	if r.late > 0 {
		r.ran = time.Now()
	}
}

// Receive waits for the replies to the oldest batch.
func (c *conn) Receive(_ []backend.Call, replies []backend.Reply) error {
	r := c.popOldest()
	if c.failed == nil {
		c.failed = c.await(r, c.timeout)
	}
	if c.failed != nil {
		return c.failed
	}
	copy(replies, r.replies)
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.spare = r
	return nil
}

// Watch implements [backend.WatchedConn].
func (c *conn) Watch() <-chan struct{} { return c.s.gone }

// CanAwait implements [backend.AwaitingConn].
func (*conn) CanAwait() bool { return true }

// Await implements [backend.AwaitingConn].
func (c *conn) Await(d time.Duration) bool {
	c.n.mu.Lock()
	r := c.sent[0]
	c.n.mu.Unlock()
	return c.await(r, d) == nil
}

// popOldest removes and returns the oldest batch in flight.
func (c *conn) popOldest() *request {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	r := c.sent[0]
	c.sent = slices.Delete(c.sent, 0, 1)
	return r
}

// await waits until r has been executed and its replies have arrived, for at most left.
func (c *conn) await(r *request, left time.Duration) error {
	if r.done != nil {
		start := time.Now()
		if timedOut, err := c.wait(r.done, left); timedOut {
			return c.errTimeout()
		} else if err != nil {
			return err
		}
		left -= time.Since(start)
	}
	if r.err != nil || r.late <= 0 {
		return r.err
	}
	late := r.late - time.Since(r.ran)
	if late <= 0 {
		return nil
	}
	_, err := c.wait(nil, min(late, left))
	if err == nil && late >= left {
		return c.errTimeout()
	}
	return err
}

func (c *conn) errTimeout() error {
	return fmt.Errorf("read %s: %w", c.n.name, os.ErrDeadlineExceeded)
}

// wait blocks until done is closed or the connection ends, for at most d.
func (c *conn) wait(done <-chan struct{}, d time.Duration) (timedOut bool, err error) {
	select {
	case <-done: // even if the connection has ended too, so that a seeded run is repeatable
		return false, nil
	default:
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-done:
		return false, nil
	case <-c.s.gone:
		return false, io.EOF
	case <-c.closed:
		return false, os.ErrClosed
	case <-t.C:
		return true, nil
	}
}

// Close closes the connection. The server notices at once, unless it hangs; in that case it first executes the requests
// that it has not read yet.
func (c *conn) Close() {
	c.once.Do(func() {
		close(c.closed)
		c.n.mu.Lock()
		defer c.n.mu.Unlock()
		if c.n.hung {
			c.s.clientClosed = true
			return
		}
		c.n.closeSession(c.s)
	})
}
