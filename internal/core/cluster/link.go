package cluster

import (
	"net"
	"sync"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// link is the one connection to a server of the Cluster, which its buckets and the look-ups share. Any goroutine may
// send a batch, and the link's own goroutine reads the replies.
type link struct {
	conn  backend.Conn
	clock clock.Source
	hello *flight // the connection check, which is the first batch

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
			if f.err != nil {
				l.close() // before anybody hears of it, and wants another link
			}
			close(f.done)
		case <-l.closing:
			l.whyEnded = net.ErrClosed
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
