package redisconn

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Conn runs batches on a connection on which go-redis has done the handshake. This is the hot path, so a call allocates
// only the data that its reply keeps. The sender and the receiver use separate fields, and need no lock.
type Conn struct {
	resp
	net     net.Conn
	socket  io.Closer     // the connection below TLS, since closing TLS would wait for a server that does not read
	timeout time.Duration // for each write and each Receive: the node timeout, plus any overtime

	inFlight chan *plan // the plans of batches that are not received yet, oldest first
	spare    chan *plan // plans for reuse

	// sourceRefused is set once a resumed call has met NOSCRIPT again. The call that carried the source was then refused,
	// as for a key that the ACL forbids, and may lead every batch. So each resumed call carries the source from then on.
	sourceRefused atomic.Bool

	// Used only by the sender.
	name     string          // the client name, until the first batch has set it
	known    map[string]bool // the scripts whose source was sent, by their SHA-1
	keys     []string        // of the script that is being written
	kept     []keptKey       // those of keys that the ledger keeps
	call     *backend.Call   // the call that is being written
	writeErr error
	last     *plan // of the newest batch

	// Used only by the receiver.
	explainHangUp              func(error) error // explains a connection that ends before its first reply; nil after that
	watch                      chan struct{}     // nil unless Watch has begun a read, for which Receive has to wait
	readErr                    error
	unanswered                 []sentScript // of the batch that is being read
	answers                    int          // how many replies of that batch were read
	seal, replid, term, origin cachedString
	nums                       []int64
}

// plan records how a batch was written, so that the receiver can match the replies to the calls.
type plan struct {
	bundling
	scripts  []sentScript // in the order of their commands
	setsName bool         // the batch begins with CLIENT SETNAME
	buffered bool         // Await has read all replies
	err      error        // why the batch could not be written
}

// sparePlans is how many plans a Conn keeps for later batches.
const sparePlans = 8

func newConn(nc net.Conn, socket io.Closer, timeout time.Duration) *Conn {
	return &Conn{
		net: nc, socket: socket, timeout: timeout, known: make(map[string]bool),
		inFlight: make(chan *plan, backend.MaxBatches), spare: make(chan *plan, sparePlans),
	}
}

// cachedString avoids allocating a string for a value that rarely changes.
type cachedString string

func (k *cachedString) of(text []byte) string {
	if string(*k) != string(text) {
		*k = cachedString(text)
	}
	return string(*k)
}

// Send writes a batch. A failure is reported by the Receive of that batch.
func (c *Conn) Send(calls []backend.Call) {
	p := c.planBatch(calls)
	c.last = p
	c.inFlight <- p // before the write, so that Receive cannot mistake this batch's replies for unsolicited ones

	// After a failed write the server may have half a command, so nothing more may be written.
	if c.writeErr == nil {
		c.writeBatch(calls, p)
		c.writeErr = c.flush()
	}
	p.err = c.writeErr
}

// planBatch decides which calls are bundled into one script.
func (c *Conn) planBatch(calls []backend.Call) (p *plan) {
	select {
	case p = <-c.spare:
	default:
		p = new(plan)
	}

	p.setsName = c.name != ""
	p.buffered = false
	p.plan(calls)
	return p
}

// writeBatch appends the commands of a batch to the output buffer.
func (c *Conn) writeBatch(calls []backend.Call, p *plan) {
	c.commands = 0
	p.scripts = p.scripts[:0]
	if p.setsName {
		c.command("client", "setname", c.name)
		c.name = ""
	}

	// A resumed call has usually met NOSCRIPT. A server forgets all its scripts at once, so each script is sent with
	// its source again on its next use.
	for i := range calls {
		if calls[i].Resumed {
			clear(c.known)
			break
		}
	}

	for i := range calls {
		c.call = &calls[i]
		// The other members of a bundle are written with its first call.
		switch {
		case p.sizes[i] > 1:
			c.writeBundle(calls, &p.bundling, i)
		case p.leads[i] == i:
			if c.call.Resumed && c.sourceRefused.Load() {
				clear(c.known)
			}
			c.write(c.call)
		}
	}
	c.call = nil
}

// flush sends the output buffer.
func (c *Conn) flush() error {
	err := c.net.SetWriteDeadline(time.Now().Add(c.timeout))
	if err == nil {
		_, err = c.net.Write(c.out)
	}
	c.out = c.out[:0]
	return err
}

// expect gives the server d for the replies to a batch.
func (c *Conn) expect(d time.Duration) error { return c.net.SetReadDeadline(time.Now().Add(d)) }

// CanAwait implements [backend.AwaitingConn]. Await must be able to miss its deadline, and a userConn, which wraps a
// connection from the user's Dialer, would then close itself.
func (c *Conn) CanAwait() bool {
	_, fragile := c.net.(*userConn)
	return !fragile
}

// Await implements [backend.AwaitingConn]. A caller that has sent its own batch uses it to stop waiting at the node
// timeout without ending the connection. It leaves every error to Receive.
func (c *Conn) Await(d time.Duration) bool {
	p := c.last
	d = c.awaitWatch(d)
	p.buffered = false
	if p.err != nil || d <= 0 {
		return false
	}

	// Nothing is parsed yet, so after a missed deadline Receive can go on with the same bytes.
	if err := c.expect(d); err != nil {
		return false
	}
	err := c.buffer(c.net, c.commands)
	p.buffered = err == nil
	return p.buffered
}

// Watch implements [backend.WatchedConn]. It is called on an idle connection, to notice a hang-up before the next
// batch. A read cannot be interrupted on every kind of connection, so it goes on until the server sends something, and
// then leaves those bytes to Receive.
func (c *Conn) Watch() <-chan struct{} {
	done := make(chan struct{})
	c.watch = done
	go func() {
		defer close(done)
		if c.net.SetReadDeadline(time.Time{}) == nil {
			_ = c.fill(c.net) // the next read fails again
		}
	}()
	return done
}

// awaitWatch waits for at most d until the read of Watch has returned, and returns the rest of d.
func (c *Conn) awaitWatch(d time.Duration) time.Duration {
	if c.watch == nil {
		return d
	}

	deadline := time.Now().Add(d)
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-c.watch:
		c.watch = nil
		return max(time.Until(deadline), time.Millisecond) // what has arrived is read even after a pause of this process
	case <-timer.C:
		return 0
	}
}

// Receive reads the replies to the oldest batch. The timeout starts now and not at Send, because a server that is still
// answering earlier batches is not hung.
func (c *Conn) Receive(calls []backend.Call, replies []backend.Reply) error {
	p := <-c.inFlight
	if c.readErr == nil {
		c.readErr = c.readBatch(calls, replies, p)
		if c.readErr != nil {
			c.Close() // otherwise the next batch would read this batch's outstanding replies
			if c.explainHangUp != nil {
				c.readErr = c.explainHangUp(c.readErr)
			}
		}
		c.explainHangUp = nil
	}

	select {
	case c.spare <- p:
	default:
	}
	return c.readErr
}

// readBatch reads the replies to a batch that was written according to p.
func (c *Conn) readBatch(calls []backend.Call, replies []backend.Reply, p *plan) error {
	c.unanswered = p.scripts
	c.answers = 0

	err := p.err
	if err == nil && !p.buffered {
		// The read that Watch has begun uses the same buffer, and must return first.
		err = os.ErrDeadlineExceeded
		if left := c.awaitWatch(c.timeout); left > 0 {
			err = c.expect(left)
		}
	}
	if err == nil && p.setsName {
		_, err = c.nextReply() // locks work without the client name, so a refusal is ignored
	}

	for i := 0; err == nil && i < len(calls); i++ {
		switch {
		case p.sizes[i] > 1:
			err = c.readBundle(calls, replies, &p.bundling, i)
		case p.leads[i] == i:
			err = c.read(&calls[i], &replies[i])
			if err == nil && checksLedger(&calls[i]) {
				err = c.readLedgerCheck(&replies[i])
			}
			if calls[i].Resumed && replies[i].NoScript {
				c.sourceRefused.Store(true)
			}
		}
	}

	// Bytes that remain belong to the next batch. If there is none, the server has sent more replies than were
	// requested.
	if err == nil && c.from < len(c.in) && len(c.inFlight) == 0 {
		return errProtocol
	}
	return err
}

// RemoteAddr returns the address at which the connection has reached the server.
func (c *Conn) RemoteAddr() net.Addr { return c.net.RemoteAddr() }

// Close closes the connection, even if batches are in flight.
func (c *Conn) Close() { _ = c.socket.Close() }
