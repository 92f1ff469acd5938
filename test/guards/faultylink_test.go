package guards_test

import (
	"io"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file is a network for tests in virtual time, which delays or loses single batches.

// batchFault is what a link does to the next batch that has a call of op.
type batchFault struct {
	op           backend.Op
	requestDelay time.Duration // less than the node timeout
	replyDelay   time.Duration // less than the node timeout
	dropRequest  bool          // the connection is reset before the server reads the batch
	dropReply    bool          // the connection is reset after the server ran the batch
	holdUntil    chan struct{} // the client times out, and the server runs the batch when this is closed
}

// faultyLink is the network between one Locker and one node.
type faultyLink struct {
	backend.Dialer
	mu      sync.Mutex
	cut     bool
	planned []batchFault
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

func (l *faultyLink) Dial(timeout time.Duration) (backend.Conn, error) {
	if l.isCut() {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := l.Dialer.Dial(timeout)
	if err != nil {
		return nil, err
	}
	return &faultyConn{Conn: conn, link: l, timeout: timeout}, nil
}

type faultyConn struct {
	backend.Conn
	link    *faultyLink
	timeout time.Duration
	holding bool // a batch is held back, and the server sees the close only after it
}

func (c *faultyConn) Close() {
	if !c.holding {
		c.Conn.Close()
	}
}

func (c *faultyConn) Do(calls []backend.Call, replies []backend.Reply) error {
	if c.link.isCut() || c.Conn.Do(nil, nil) != nil { // a connection that is dead already uses up no fault
		return io.EOF
	}
	unheard := make([]backend.Reply, len(calls))
	switch f := c.link.takeFault(calls); {
	case f.dropRequest:
		return io.EOF
	case f.dropReply:
		_ = c.Conn.Do(calls, unheard)
		return io.EOF
	case f.holdUntil != nil:
		c.holding, calls = true, slices.Clone(calls)
		go func() {
			<-f.holdUntil
			_ = c.Conn.Do(calls, unheard)
			c.Conn.Close()
		}()
		time.Sleep(c.timeout)
		return os.ErrDeadlineExceeded
	default:
		time.Sleep(f.requestDelay)
		defer time.Sleep(f.replyDelay)
		return c.Conn.Do(calls, replies)
	}
}
