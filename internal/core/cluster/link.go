package cluster

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// link is the one connection to a server of the Cluster, which its buckets and the look-ups share. Any goroutine may
// send a batch, and the link's own goroutine reads the replies.
type link struct {
	conn    backend.Conn
	clock   clock.Source
	hello   *batch      // the connection check, which is the first batch
	refused atomic.Bool // the server has refused a connection check or a question on it

	sendSem    chan struct{} // one sender at a time
	inFlight   chan *batch   // in flight, the oldest first
	closing    chan struct{} // closed by close
	closeOnce  sync.Once
	readerDone chan struct{} // closed when no reply is read any more…
	readErr    error         // …for this reason
}

// batch is a batch on a link.
type batch struct {
	calls          []backend.Call
	replies        []backend.Reply
	sent, answered clock.Instant
	err            error
	done           chan struct{} // closed when the replies are there, or err
}

// newLink sends the connection check. Somebody has to run readAll.
func newLink(conn backend.Conn, source clock.Source) *link {
	l := &link{
		conn: conn, clock: source, sendSem: make(chan struct{}, 1), closing: make(chan struct{}), readerDone: make(chan struct{}),
		inFlight: make(chan *batch, backend.MaxBatches-2), // one more is being sent, and one is being read
	}
	l.hello = l.send([]backend.Call{{Op: backend.Hello}})
	return l
}

// send puts a batch behind those in flight. The calls are the link's from now on.
func (l *link) send(calls []backend.Call) *batch {
	b := &batch{calls: calls, replies: make([]backend.Reply, len(calls)), done: make(chan struct{})}
	l.sendSem <- struct{}{}
	defer func() { <-l.sendSem }()
	if l.isClosing() {
		b.err = net.ErrClosed // and not why it ended: this batch may go out on the next connection
		close(b.done)
		return b
	}
	b.sent = clock.Quick(l.clock).Instant
	l.conn.Send(calls)
	select {
	case l.inFlight <- b:
	case <-l.readerDone:
	}
	return b
}

// await waits for the replies to a batch, and returns them with the error of the connection if they have not all
// come. It gives up when stop is closed, and returns no replies then.
func (l *link) await(b *batch, stop <-chan struct{}) ([]backend.Reply, error) {
	select {
	case <-b.done:
	case <-stop:
		return nil, diag.ErrClosed
	case <-l.readerDone:
		if !isClosed(b.done) {
			return nil, l.readErr
		}
	}
	return b.replies, b.err
}

// readLoop reads replies until the connection fails or is closed.
func (l *link) readLoop() {
	defer close(l.readerDone)
	defer l.conn.Close()
	for l.readErr == nil {
		select {
		case b := <-l.inFlight:
			b.err = l.conn.Receive(b.calls, b.replies)
			b.answered, l.readErr = clock.Quick(l.clock).Instant, b.err
			if l.recordRefusals(b); b.err != nil {
				l.close() // before anybody hears of it, and wants another link
			}
			close(b.done)
		case <-l.closing:
			l.readErr = net.ErrClosed
		}
	}
}

// redialAfterRefusal is how long a link is kept on which the server refuses us: its buckets hear why, and it is not dialled
// again and again. It paces the dials and limits none.
const redialAfterRefusal = 500 * time.Millisecond

// shouldRedial reports whether a new connection may do better: with other credentials, or at another server of that address.
func (l *link) shouldRedial() bool {
	return l.refused.Load() && clock.Quick(l.clock).Since(l.hello.sent) >= redialAfterRefusal && len(l.inFlight) == 0
}

// recordRefusals records whether the server refuses the connection itself. A slot that it does not serve is no such sign.
func (l *link) recordRefusals(b *batch) {
	for i := range b.replies {
		if op, r := b.calls[i].Op, &b.replies[i]; r.Code == backend.Error && (op == backend.Hello || op == backend.Members) {
			if _, slot := errors.AsType[*diag.Slot](diag.ClusterRefusal(r.Err)); !slot {
				l.refused.Store(true)
			}
		}
	}
}

// isClosing reports whether the link takes no more batches.
func (l *link) isClosing() bool { return isClosed(l.closing) }

// close ends the connection.
func (l *link) close() {
	l.closeOnce.Do(func() {
		close(l.closing)
		l.conn.Close()
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
