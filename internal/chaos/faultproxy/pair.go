package faultproxy

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// dialLimit bounds the dial to a server that does not answer, such as a stopped one whose backlog is full.
const dialLimit = 10 * time.Second

// stream is a TCP or Unix connection.
type stream interface {
	net.Conn
	CloseWrite() error
}

// networkOf returns the network of a target.
func networkOf(target string) string {
	if strings.HasPrefix(target, "/") {
		return "unix"
	}
	return "tcp"
}

// pair is a client's connection together with the proxy's connection to the server.
type pair struct {
	p      *Proxy
	target string
	ctx    context.Context // ends with the pair
	cancel context.CancelFunc
	client *net.TCPConn
	done   chan struct{} // closed when both connections are closed
	tap    func() Tap    // returns the connection's Tap, which the first call opens, or nil

	losesReply atomic.Bool // a gate has decided that the next reply breaks the connection

	// Under p.mu.
	server   stream // nil until connected, as are the links
	up, down *link
	ended    bool
}

func (c *pair) run() {
	defer c.unregister()
	d := net.Dialer{Timeout: dialLimit}
	nc, err := d.DialContext(c.ctx, networkOf(c.target), c.target)
	if !c.attachServer(nc, err) {
		return
	}

	var wg sync.WaitGroup
	for _, l := range []*link{c.up, c.down} {
		wg.Go(l.read)
		wg.Go(l.write)
	}
	wg.Wait()
}

// attachServer takes the result of the dial, and creates the links. It returns false if the pair has ended.
func (c *pair) attachServer(nc net.Conn, err error) bool {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	if err != nil {
		c.abort(true)
		return false
	}

	c.server = nc.(stream)
	if c.ended { // the pair was aborted during the dial
		reset(c.server)
		return false
	}

	c.up = newLink(c, up, c.client, c.server)
	c.down = newLink(c, down, c.server, c.client)
	return true
}

// links are the directions, none while the server is being connected to.
func (c *pair) links() []*link {
	if c.up == nil {
		return nil
	}
	return []*link{c.up, c.down}
}

// passesGap reports whether bytes that follow lost ones would pass.
func (c *pair) passesGap(f *Fault) bool {
	for _, l := range c.links() {
		if l.lost && !f.blackholes(l.dir) {
			return true
		}
	}
	return false
}

// abort ends the pair with RST towards both ends. A dial that is under way is cancelled, which may look like FIN to the
// server. count says whether this adds to Stats.Resets. The caller holds p.mu.
func (c *pair) abort(count bool) {
	if c.ended {
		return
	}

	c.ended = true
	if count {
		c.p.stats.Resets++
	}

	c.cancel()
	reset(c.client)
	if c.server != nil {
		reset(c.server)
	}
}

// finish closes both connections once both links have delivered their FIN. The caller holds p.mu.
func (c *pair) finish() {
	if c.ended || !c.up.finished || !c.down.finished {
		return
	}

	c.ended = true
	c.cancel()
	_ = c.client.Close()
	_ = c.server.Close()
}

// unregister removes an ended pair from the proxy and its counters.
func (c *pair) unregister() {
	c.p.mu.Lock()
	delete(c.p.pairs, c)
	c.p.stats.Open--
	for _, l := range c.links() {
		c.p.flow(l.dir).Waiting -= int64(l.size)
	}

	// If the pair has ended before CutReplyAfter could cut it, the fault waits for another connection.
	if c.p.cut == c {
		c.p.cut = nil
		c.p.cutIn = c.p.fault.CutReplyAfter
	}

	c.p.mu.Unlock()
	close(c.done)
}

// reset closes a connection with RST instead of FIN.
func reset(nc net.Conn) {
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = nc.Close()
}
