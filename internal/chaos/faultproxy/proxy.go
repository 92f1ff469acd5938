package faultproxy

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Proxy is one proxy. Its methods are safe for concurrent use.
type Proxy struct {
	addr string
	free func() // gives the port back

	openTap atomic.Pointer[func() Tap]

	setMu      sync.Mutex  // one Set, Reset or Close at a time; locked before mu
	acceptLoop *acceptLoop // nil while new connections are refused

	mu         sync.Mutex
	target     string     // of new connections
	writeEnded *sync.Cond // signalled when a link's write returns
	fault      Fault      // CutReplyAfter and DropReplies are used up as they strike
	gates      []*Gate    // replaced, and never changed
	epoch      int        // counts the Sets
	cut        *pair      // the connection that CutReplyAfter hits, once there is one
	cutIn      int        // how many more bytes of reply that connection gets before it is cut
	pairs      map[*pair]struct{}
	stats      Stats
	closed     bool

	running sync.WaitGroup // pairs
}

// New starts a proxy on a free port of 127.0.0.1 that connects to target, a
// host:port or the absolute path of a Unix socket. It need not be up.
func New(target string) (*Proxy, error) {
	if _, _, err := net.SplitHostPort(target); err != nil && networkOf(target) == "tcp" {
		return nil, fmt.Errorf("target %q is no host:port: %w", target, err)
	}

	addr, free, err := reserve()
	if err != nil {
		return nil, err
	}
	ln, err := listen(addr)
	if err != nil {
		free()
		return nil, err
	}

	p := &Proxy{target: target, addr: ln.Addr().String(), free: free, pairs: make(map[*pair]struct{})}
	p.writeEnded = sync.NewCond(&p.mu)
	p.acceptLoop = p.startAccepting(ln)
	return p, nil
}

// Addr is where clients connect to.
func (p *Proxy) Addr() string { return p.addr }

// MoveTo leads new connections to another target, as a name that was moved does. Present connections go on.
func (p *Proxy) MoveTo(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// Stats are the counters now.
func (p *Proxy) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats
}

// Fault is the fault in force; CutReplyAfter is 0 once it has hit, and
// DropReplies is what is left of it.
func (p *Proxy) Fault() Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fault
}

// Heal ends all faults: what was held is delivered.
func (p *Proxy) Heal() { p.Set(Fault{}) }

// Set replaces the fault in force. When it returns, the new one is: bytes that
// the client's or the server's kernel does not have yet are subject to it.
func (p *Proxy) Set(f Fault) {
	p.setMu.Lock()
	defer p.setMu.Unlock()

	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return
	}

	f.CutReplyAfter = max(0, f.CutReplyAfter)
	f.DropReplies = max(0, f.DropReplies)
	p.markHeld()
	p.fault = f
	p.epoch++
	p.cut = nil
	p.cutIn = f.CutReplyAfter

	// Reset the connections on which bytes would now follow a gap. Interrupt the writes that are under way, so that the
	// new fault decides about their remaining bytes.
	var ended []*pair
	for c := range p.pairs {
		if c.passesGap(&f) {
			c.abort(true)
			ended = append(ended, c)
		}
		for _, l := range c.links() {
			if l.writing {
				_ = l.dst.SetWriteDeadline(time.Unix(1, 0))
			}
			notify(l.wake)
		}
	}

	// The new fault is in force only when no write that began under the old one is left.
	for c := range p.pairs {
		for _, l := range c.links() {
			for l.writing && l.epoch != p.epoch {
				p.writeEnded.Wait()
			}
		}
	}
	p.mu.Unlock()

	// A pair needs the mutex to finish, so this wait comes after the unlock.
	for _, c := range ended {
		<-c.done
	}

	switch {
	case f.RefuseNew && p.acceptLoop != nil:
		p.acceptLoop.stop()
		p.acceptLoop = nil
	case !f.RefuseNew && p.acceptLoop == nil:
		ln, err := listen(p.addr)
		if err != nil {
			ln = nil // the loop keeps trying to listen
		}
		p.acceptLoop = p.startAccepting(ln)
	}
}

// Reset cuts all present connections with RST, towards both ends.
func (p *Proxy) Reset() {
	p.setMu.Lock()
	defer p.setMu.Unlock()
	p.abortAll(true)
}

// abortAll resets all connections, and waits until they are closed.
func (p *Proxy) abortAll(count bool) {
	p.mu.Lock()
	var ended []*pair
	for c := range p.pairs {
		c.abort(count)
		ended = append(ended, c)
	}
	p.mu.Unlock()

	// A pair needs the mutex to finish, so this wait comes after the unlock.
	for _, c := range ended {
		<-c.done
	}
}

// Close cuts all connections, which throws away what is held, gives the port
// back, and returns when nothing of the proxy runs any more.
func (p *Proxy) Close() {
	p.setMu.Lock()
	defer p.setMu.Unlock()

	p.mu.Lock()
	wasClosed := p.closed
	p.closed = true
	p.mu.Unlock()
	if wasClosed {
		return
	}

	// Accepting stops first, or a new connection could escape abortAll.
	if p.acceptLoop != nil {
		p.acceptLoop.stop()
		p.acceptLoop = nil
	}
	p.abortAll(false)
	p.running.Wait()
	p.free()
}

// add takes over an accepted connection.
func (p *Proxy) add(client *net.TCPConn) {
	p.mu.Lock()
	defer p.mu.Unlock()

	ctx, cancel := context.WithCancel(context.Background())
	c := &pair{p: p, target: p.target, cancel: cancel, client: client, done: make(chan struct{})}
	c.ctx = context.WithValue(ctx, pairKey{}, c)
	c.tap = sync.OnceValue(p.newTap)
	p.pairs[c] = struct{}{}
	p.stats.Accepted++
	p.stats.Open++
	p.running.Go(c.run)
}

// flow is the counters of one direction.
func (p *Proxy) flow(d direction) *Flow {
	if d == up {
		return &p.stats.Up
	}
	return &p.stats.Down
}

// countDroppedReply counts a chunk of reply against DropReplies, if any of those are left. At the last one it carries
// out DropThenReset. The caller holds p.mu, and discards the chunk.
func (p *Proxy) countDroppedReply(l *link) {
	if p.fault.DropReplies == 0 {
		return
	}

	l.lost = true
	p.fault.DropReplies--
	if p.fault.DropReplies == 0 && p.fault.DropThenReset {
		for c := range p.pairs {
			if c.down != nil && c.down.lost {
				c.abort(true)
			}
		}
	}
}

// untilCut is how many of n bytes of reply may pass before the connection is cut.
func (p *Proxy) untilCut(c *pair, n int) int {
	if p.fault.CutReplyAfter == 0 {
		return n
	}

	if p.cut == nil {
		p.cut = c
	}
	if p.cut != c {
		return n
	}
	return min(n, p.cutIn)
}

// cutAfter counts n bytes of reply and cuts the connection when it is due.
func (p *Proxy) cutAfter(c *pair, n int) {
	if p.cut != c {
		return
	}

	p.cutIn -= n
	if p.cutIn <= 0 {
		p.cut = nil
		p.fault.CutReplyAfter = 0
		c.abort(true)
	}
}
