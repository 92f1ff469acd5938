package redisconn

import (
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Conn runs batches on a connection that go-redis has made. It is the hot path: a call allocates nothing but what
// its reply has to keep. The sender and the receiver have separate fields, and need no lock.
type Conn struct {
	resp
	net     *spinReader
	socket  io.Closer // under TLS, whose own Close would wait for a server that does not read
	timeout time.Duration

	inFlight       chan *plan             // of the batches that are not received yet, the oldest first
	spare          chan *plan             // received, and ready for another batch
	deletes        atomic.Pointer[string] // delIfEq or delEx; nil if the server has neither, or not for this user
	scriptReleases atomic.Int32           // how many releases go by script before plain ones are tried again

	// Of the sender.
	name     string          // the client name, until the first batch has set it
	known    map[string]bool // the scripts whose source was sent, by their SHA-1
	writeErr error

	// Of the receiver.
	explainHangUp              func(error) error // explains a connection that ends before its first reply; nil after that
	readErr                    error
	seal, replid, term, origin cachedString
	nums                       []int64
}

// plan is how a batch was written, which its receiver has to know.
type plan struct {
	bundling
	plain    []bool // per call: it is a release without a script
	setsName bool   // CLIENT SETNAME went first
	err      error  // the batch could not be written
}

// sparePlans is how many plans a Conn keeps for later batches.
const sparePlans = 8

func newConn(nc net.Conn, socket io.Closer, timeout time.Duration) *Conn {
	return &Conn{
		net: newSpinReader(nc), socket: socket, timeout: timeout, known: make(map[string]bool),
		inFlight: make(chan *plan, backend.MaxBatches), spare: make(chan *plan, sparePlans),
	}
}

// cachedString is a text that is mostly the same as the last time.
type cachedString string

func (k *cachedString) of(text []byte) string {
	if string(*k) != string(text) {
		*k = cachedString(text)
	}
	return string(*k)
}

// Send writes a batch.
func (c *Conn) Send(calls []backend.Call) {
	p := c.planBatch(calls)
	c.inFlight <- p // before the bytes, so that Receive takes no reply to them for one that nobody asked for
	if c.writeErr == nil {
		c.writeBatch(calls, p)
		c.writeErr = c.flush()
	}
	p.err = c.writeErr
}

// planBatch decides which releases go without a script, and which share one.
func (c *Conn) planBatch(calls []backend.Call) (p *plan) {
	select {
	case p = <-c.spare:
	default:
		p = new(plan)
	}
	p.setsName = c.name != ""
	p.plain = c.planPlain(calls, p.plain[:0])
	p.plan(calls, p.plain)
	return p
}

// writeBatch adds the commands of a batch.
func (c *Conn) writeBatch(calls []backend.Call, p *plan) {
	if p.setsName {
		c.command("client", "setname", c.name)
		c.name = ""
	}
	for i := range calls {
		if calls[i].Resumes&backend.NoScript != 0 {
			clear(c.known) // a server forgets all scripts at once
			break
		}
	}
	for i := range calls {
		switch {
		case p.plain[i]:
			c.writePlain(&calls[i])
		case p.sizes[i] > 1:
			c.writeBundle(calls, &p.bundling, i)
		case p.leads[i] == i:
			c.write(&calls[i])
		}
	}
}

// flush sends what was written.
func (c *Conn) flush() error {
	err := c.net.SetWriteDeadline(time.Now().Add(c.timeout))
	if err == nil {
		_, err = c.net.Write(c.out)
	}
	c.out = c.out[:0]
	return err
}

// Receive reads the replies to the oldest batch. The timeout begins now and not with the Send, since a server that
// still answers earlier batches does not hang.
func (c *Conn) Receive(calls []backend.Call, replies []backend.Reply) error {
	p := <-c.inFlight
	if c.readErr == nil {
		if c.readErr = c.readBatch(calls, replies, p); c.readErr != nil {
			c.Close() // the next batch would read what this one is still owed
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

// readBatch reads the replies of a batch as it was planned.
func (c *Conn) readBatch(calls []backend.Call, replies []backend.Reply, p *plan) error {
	err := p.err
	if err == nil {
		err = c.net.SetReadDeadline(time.Now().Add(c.timeout))
	}
	c.net.expect(len(calls))
	if err == nil && p.setsName {
		_, err = c.next(c.net) // a lock does without the name, so a refusal is no harm
	}
	for i := 0; err == nil && i < len(calls); i++ {
		r := &replies[i]
		switch {
		case p.plain[i]:
			err = c.readPlain(&calls[i], r)
		case p.sizes[i] > 1:
			err = c.readBundle(replies, &p.bundling, i)
		case p.leads[i] == i:
			err = c.read(&calls[i], r)
		}
		if calls[i].Op == backend.Release {
			c.countWaiters(r)
		}
	}
	if err == nil && c.from < len(c.in) && len(c.inFlight) == 0 {
		return errProtocol // it said more than it was asked
	}
	return err
}

// SetOnlyNode is [backend.Sole].
func (c *Conn) SetOnlyNode() { c.net.setOnlyNode(runtime.GOMAXPROCS(0)) }

// Close ends the connection, also under batches in flight.
func (c *Conn) Close() { _ = c.socket.Close() }
