package cluster

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
)

// link is the single connection to one server of the Cluster, shared by its buckets and the lookups. Any goroutine may
// send a batch, and the link's own goroutine reads the replies.
type link struct {
	conn     backend.Conn
	clock    clock.Source
	watchdog *hedge.Watchdog
	hello    *batch // the connection check, which is the first batch
	jitter   hedge.Jitter
	siblings node.Siblings
	refused  atomic.Bool // the server has refused a connection check or CLUSTER NODES

	// What is known of the server's identity (sender.go).
	nodesRequest atomic.Pointer[batch]      // the latest CLUSTER NODES that was sent; nil if none was
	nodes        atomic.Pointer[nodesReply] // the latest reply that was no refusal; nil if there is none
	redirected   atomic.Bool                // the server has refused a slot
	serial       uint64                     // member.links, from before CLUSTER NODES was first sent

	sendSem    chan struct{} // admits one sender at a time
	inFlight   chan *batch   // oldest first
	closing    chan struct{} // closed by close
	closeOnce  sync.Once
	readerDone chan struct{} // closed when readLoop has returned
	readErr    error         // why readLoop returned; valid once readerDone is closed
	hungUp     bool          // the server has closed the connection while it was idle; valid like readErr
}

// batch is a list of calls sent on a link, and their replies.
type batch struct {
	calls          []backend.Call
	replies        []backend.Reply
	sent, answered clock.Instant
	err            error
	done           chan struct{} // closed when replies and err are set
}

// newLink returns a link over conn, and sends the connection check. The caller must run readLoop.
func newLink(conn backend.Conn, hello backend.Call, source clock.Source, watchdog *hedge.Watchdog) *link {
	l := &link{
		conn: conn, clock: source, watchdog: watchdog, jitter: hedge.NewJitter(),
		sendSem: make(chan struct{}, 1), closing: make(chan struct{}), readerDone: make(chan struct{}),
		inFlight: make(chan *batch, backend.MaxBatches-2), // one more is being sent, and one is being read
	}
	l.hello = l.send([]backend.Call{hello})
	return l
}

// send sends calls after the batches in flight. The link takes ownership of the slice.
func (l *link) send(calls []backend.Call) *batch {
	b := &batch{calls: calls, replies: make([]backend.Reply, len(calls)), done: make(chan struct{})}

	// Replies come in the order of the writes, so one sender must both write and join inFlight before the next begins.
	l.sendSem <- struct{}{}
	defer func() { <-l.sendSem }()
	if l.isClosing() {
		b.err = net.ErrClosed // not readErr: this batch was never sent, so it may be retried on the next connection
		close(b.done)
		return b
	}

	b.sent = clock.Quick(l.clock).Instant
	l.watchdog.RecordSend()
	l.conn.Send(calls)
	select {
	case l.inFlight <- b:
	case <-l.readerDone: // await then returns readErr
	}
	return b
}

// askNodes sends CLUSTER NODES.
func (l *link) askNodes() *batch {
	b := l.send(nodesCalls())
	l.nodesRequest.Store(b)
	return b
}

// await waits for the replies to b. It also returns the connection's error if some did not arrive. If stop is closed
// first, it returns no replies and diag.ErrClosed.
func (l *link) await(b *batch, stop <-chan struct{}) ([]backend.Reply, error) {
	select {
	case <-b.done:
	case <-stop:
		return nil, diag.ErrClosed
	case <-l.readerDone:
		// select picks at random if both are ready, and replies that have arrived must not be lost.
		if !isClosed(b.done) {
			return nil, l.readErr
		}
	}
	return b.replies, b.err
}

// awaitRequest is await for a request of ctx, which is late once it is older than the timeout and the link is silent.
// It then fails, unless ctx has overtime.
func (l *link) awaitRequest(ctx context.Context, b *batch, timeout time.Duration) ([]backend.Reply, error) {
	// A batch that waits behind others on a link that still answers is not late.
	var silent <-chan struct{}
	old := time.After(timeout)
	for {
		select {
		case <-old:
			silent = l.watchdog.Silent()
			continue
		case <-silent:
			if isClosed(b.done) {
				break
			}
			goOn := hedge.ReportLate(ctx, os.ErrDeadlineExceeded)
			if !goOn {
				return nil, os.ErrDeadlineExceeded
			}
		case <-b.done:
		case <-l.readerDone:
		case <-ctx.Done():
		}
		return l.await(b, ctx.Done())
	}
}

// watchEvery is how often a link checks whether it is idle, and then begins to watch for a hang-up.
const watchEvery = time.Second

// readLoop reads replies until the connection fails or is closed, or the server hangs up.
func (l *link) readLoop() {
	defer close(l.readerDone)
	defer l.conn.Close()
	defer l.watchdog.Stop()

	// Nothing reads an idle connection, so without a watch the server's restart would show only at the next call.
	var idleCheck <-chan struct{}
	conn, canWatch := l.conn.(backend.WatchedConn)
	if canWatch {
		idleCheck = clock.After(watchEvery)
	}

	var watched <-chan struct{}
	usedSinceWatch := false // a reply, and not a hang-up, may have ended the watch
	for l.readErr == nil {
		select {
		case <-idleCheck:
			idleCheck = nil
			l.whileIdle(func() {
				watched = conn.Watch()
				usedSinceWatch = false
			})
			if watched == nil {
				idleCheck = clock.After(watchEvery)
			}
		case <-watched:
			watched = nil
			if !usedSinceWatch {
				l.whileIdle(l.closeAfterHangUp)
			}
			idleCheck = clock.After(watchEvery)
		case b := <-l.inFlight:
			usedSinceWatch = true
			b.err = l.conn.Receive(b.calls, b.replies)
			b.answered = clock.Quick(l.clock).Instant

			l.readErr = b.err
			l.recordReplies(b)
			if b.err != nil {
				l.close() // first, so that a caller who sees the error and reconnects gets a new link
			}

			l.watchdog.RecordReply(b.answered.Mono-b.sent.Mono, b.err)
			close(b.done)
		case <-l.closing:
			l.readErr = net.ErrClosed
		}
	}
}

// closeAfterHangUp ends readLoop.
func (l *link) closeAfterHangUp() {
	l.readErr = io.EOF
	l.hungUp = true
	l.close()
}

// whileIdle calls f if no batch is in flight or being sent, and keeps senders out meanwhile. Only readLoop may call it.
func (l *link) whileIdle(f func()) {
	select {
	case l.sendSem <- struct{}{}:
		defer func() { <-l.sendSem }()
		if len(l.inFlight) == 0 {
			f()
		}
	default: // a sender may be blocked until readLoop reads, so readLoop must not wait for it
	}
}

// redialAfter is how long a link is kept when the server refuses the client, or is the wrong one. Meanwhile its buckets
// get an error, and do not redial in a loop. It limits the rate of dials, and is not a timeout.
const redialAfter = 500 * time.Millisecond

// mayRedial reports whether the link is old enough to be replaced, and no batch waits on it.
func (l *link) mayRedial() bool {
	return clock.Quick(l.clock).LongestSince(l.hello.sent) >= l.jitter.Shorten(redialAfter) && len(l.inFlight) == 0
}

// recordReplies records what the replies in b show about the server: which member it is, and whether it refuses a slot
// or the connection itself.
func (l *link) recordReplies(b *batch) {
	for i := range b.replies {
		op := b.calls[i].Op
		r := &b.replies[i]

		// Members is CLUSTER NODES. Each reply counts, since CLUSTER RESET changes a server's ID and keeps its connections.
		if op == backend.Members && r.Code == backend.OK {
			l.nodes.Store(newNodesReply(r.Value))
		}
		if r.Code != backend.Error {
			continue
		}

		switch _, isAboutSlot := errtype.As[*diag.Slot](diag.ClusterRefusal(r.Err)); {
		case isAboutSlot:
			l.redirected.Store(true)
		case op == backend.Hello, op == backend.Members: // Hello is the connection check
			l.refused.Store(true)
		}
	}
}

// isClosing reports whether the link has stopped accepting batches.
func (l *link) isClosing() bool { return isClosed(l.closing) }

// whyClosed returns what has ended a link that is closing.
func (l *link) whyClosed() error {
	<-l.readerDone
	return l.readErr
}

// close closes the connection. It may be called more than once.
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
