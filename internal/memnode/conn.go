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
)

// Session is the server's side of one connection.
type Session struct {
	id           int64
	addr         string
	dead         bool          // guarded by the node
	clientClosed bool          // guarded by the node: the client closed it while the node hung
	gone         chan struct{} // closed with dead
}

// NewSession accepts a connection. That of a killed node is gone at once.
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
		addr: fmt.Sprintf("127.0.0.1:%d", 1024+n.accepted%64000), // no port comes back soon
	}
	n.sessions[s] = struct{}{}
	return s
}

// closeSession ends a session. What it still had in the backlog is never executed.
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
	ran     time.Time     // when the replies were made…
	late    time.Duration // …and how late they come
	err     error
	done    chan struct{} // closed when the above are filled in; nil unless the node hung
}

// never is how late a lost reply comes.
const never = time.Duration(math.MaxInt64)

// lateness is how late the reply to a batch comes that is executed now.
func (n *Node) lateness() time.Duration {
	if n.lose {
		return never
	}
	return n.delay
}

// Dialer connects to the node as go-redis would to a server: an attempt blocks
// while the node hangs, until the timeout.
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
	c := &conn{n: n, s: n.accept(), timeout: timeout, closed: make(chan struct{})}
	n.mu.Unlock()
	// The handshake: an empty batch, which waits like any other.
	defer context.AfterFunc(ctx, c.Close)()
	if err := backend.Do(c, nil, nil); err != nil {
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
	sent    []*request // in flight, the oldest first; guarded by the node
	spare   *request   // received, and ready for another batch; guarded by the node
	failed  error      // of an earlier Receive, whose replies might still come
	closed  chan struct{}
	once    sync.Once
}

// Send runs a batch at once, or when a node that hangs goes on: whatever becomes of this client until then.
func (c *conn) Send(calls []backend.Call) {
	n := c.n
	n.mu.Lock()
	defer n.mu.Unlock()
	r := c.spare
	if c.spare = nil; r == nil {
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

// run executes a batch, with the faults that the node has at the moment.
func (n *Node) run(r *request) {
	r.err, r.late = n.exec(r.s, r.calls, r.replies), n.lateness()
	if r.late > 0 {
		r.ran = time.Now()
	}
}

// Receive waits for the replies to the oldest batch.
func (c *conn) Receive(_ []backend.Call, replies []backend.Reply) error {
	r := c.popOldest()
	if c.failed == nil {
		c.failed = c.await(r)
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

// popOldest takes the oldest batch off those in flight.
func (c *conn) popOldest() *request {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	r := c.sent[0]
	c.sent = slices.Delete(c.sent, 0, 1)
	return r
}

// await waits for a batch to be run, and for its replies to come, at most for the timeout.
func (c *conn) await(r *request) error {
	left := c.timeout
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

// wait blocks until done or the end of the connection, at most for d.
func (c *conn) wait(done <-chan struct{}, d time.Duration) (timedOut bool, err error) {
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

// Close ends the connection. The server notices at once, unless it hangs: then
// what it has not read yet is still executed before it does.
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
