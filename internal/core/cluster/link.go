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
	hello   *flight     // the connection check, which is the first batch
	refused atomic.Bool // the server has refused a connection check or a question on it

	turn     chan struct{} // one sender at a time
	out      chan *flight  // in flight, the oldest first
	closing  chan struct{} // closed by close
	closeIt  sync.Once
	ended    chan struct{} // closed when no reply is read any more…
	whyEnded error         // …for this reason
}

// flight is a batch on a link.
type flight struct {
	calls          []backend.Call
	replies        []backend.Reply
	sent, answered clock.Instant
	err            error
	done           chan struct{} // closed when the replies are there, or err
}

// newLink sends the connection check. Somebody has to run readAll.
func newLink(conn backend.Conn, source clock.Source) *link {
	l := &link{
		conn: conn, clock: source, turn: make(chan struct{}, 1), closing: make(chan struct{}), ended: make(chan struct{}),
		out: make(chan *flight, backend.MaxBatches-2), // one more is being sent, and one is being read
	}
	l.hello = l.send([]backend.Call{{Op: backend.Hello}})
	return l
}

// send puts a batch behind those in flight. The calls are the link's from now on.
func (l *link) send(calls []backend.Call) *flight {
	f := &flight{calls: calls, replies: make([]backend.Reply, len(calls)), done: make(chan struct{})}
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	if l.hasEnded() {
		f.err = net.ErrClosed // and not why it ended: this batch may go out on the next connection
		close(f.done)
		return f
	}
	f.sent = clock.Quick(l.clock).Instant
	l.conn.Send(calls)
	select {
	case l.out <- f:
	case <-l.ended:
	}
	return f
}

// await waits for the replies to a batch, and returns them with the error of the connection if they have not all
// come. It gives up when stop is closed, and returns no replies then.
func (l *link) await(f *flight, stop <-chan struct{}) ([]backend.Reply, error) {
	select {
	case <-f.done:
	case <-stop:
		return nil, diag.ErrClosed
	case <-l.ended:
		if !isClosed(f.done) {
			return nil, l.whyEnded
		}
	}
	return f.replies, f.err
}

// readAll reads replies until the connection fails or is closed.
func (l *link) readAll() {
	defer close(l.ended)
	defer l.conn.Close()
	for l.whyEnded == nil {
		select {
		case f := <-l.out:
			f.err = l.conn.Receive(f.calls, f.replies)
			f.answered, l.whyEnded = clock.Quick(l.clock).Instant, f.err
			if l.noteRefusals(f); f.err != nil {
				l.close() // before anybody hears of it, and wants another link
			}
			close(f.done)
		case <-l.closing:
			l.whyEnded = net.ErrClosed
		}
	}
}

// refusedFor is how long a link is kept on which the server refuses us: its buckets hear why, and it is not dialled
// again and again. It paces the dials and limits none.
const refusedFor = 500 * time.Millisecond

// isSpent reports whether a new connection may do better: with other credentials, or at another server of that address.
func (l *link) isSpent() bool {
	return l.refused.Load() && clock.Quick(l.clock).Since(l.hello.sent) >= refusedFor && len(l.out) == 0
}

// noteRefusals records whether the server refuses the connection itself. A slot that it does not serve is no such sign.
func (l *link) noteRefusals(f *flight) {
	for i := range f.replies {
		if op, r := f.calls[i].Op, &f.replies[i]; r.Code == backend.Error && (op == backend.Hello || op == backend.Members) {
			if _, slot := errors.AsType[*diag.Slot](diag.ClusterRefusal(r.Err)); !slot {
				l.refused.Store(true)
			}
		}
	}
}

// hasEnded reports whether the link takes no more batches.
func (l *link) hasEnded() bool { return isClosed(l.closing) }

// close ends the connection.
func (l *link) close() {
	l.closeIt.Do(func() {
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
