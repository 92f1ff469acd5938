package sentinel

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file keeps the connections of an inquiry from one round to the next (peers.go). A kept connection may lead to a
// server that has since lost its address. That proves nothing false, since package trust knows the servers by their run_id
// and their replication IDs.

// keptPeers has the connections of the current inquiry. Its rounds do not overlap.
type keptPeers struct {
	ctx context.Context // its follower's
	wg  *sync.WaitGroup

	mu     sync.Mutex
	conns  *peerConns  // nil before the first round
	linger *time.Timer // closes conns unless another round begins; nil during a round
}

// peerConns are the connections for one question, by address.
type peerConns struct {
	question trust.Question
	ctx      context.Context
	close    context.CancelFunc // ends ctx, which closes the connections
	wg       *sync.WaitGroup
	at       map[string]*peerConn
}

// begin returns the connections for a round about q. The round must call end.
func (k *keptPeers) begin(q trust.Question) *peerConns {
	k.mu.Lock()
	defer k.mu.Unlock()

	areOpen := k.linger != nil && k.linger.Stop()
	k.linger = nil
	if areOpen && k.conns.question == q {
		return k.conns
	}

	// After another failover an address may stand for another server.
	if areOpen {
		k.conns.close()
	}
	k.conns = &peerConns{question: q, wg: k.wg, at: make(map[string]*peerConn)}
	k.conns.ctx, k.conns.close = context.WithCancel(k.ctx)
	return k.conns
}

// end closes the connections after node.InquiryLinger, unless another round begins.
func (k *keptPeers) end() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ctx.Err() == nil {
		k.linger = time.AfterFunc(node.InquiryLinger, k.conns.close)
	}
}

// close stops the timer of end. The connections close with k.ctx.
func (k *keptPeers) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.linger != nil {
		k.linger.Stop()
	}
}

// dialFunc connects to the server at addr.
type dialFunc func(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error)

// to returns the connection to addr, which is dialled on first use.
func (cs *peerConns) to(addr string, dial dialFunc) *peerConn {
	if cs.at[addr] == nil {
		c := &peerConn{addr: addr, dial: dial, ctx: cs.ctx, queries: make(chan peerQuery), idle: make(chan struct{}, 1)}
		c.idle <- struct{}{}
		cs.at[addr] = c
		cs.wg.Go(c.serve)
	}
	return cs.at[addr]
}

// peerRedialAfter is the pause after a server of the group could not be dialled. It only delays a proof.
const peerRedialAfter = 2 * time.Second

// peerConn queries one server over the same connection. A query that is late goes on without its round, so that a slow server
// keeps its connection too.
type peerConn struct {
	addr    string
	dial    dialFunc
	ctx     context.Context // ends serve
	queries chan peerQuery
	idle    chan struct{} // has an element while no query is in progress

	// These belong to serve.
	conn     backend.Conn // nil if not connected
	redialAt time.Time
}

// peerQuery is one call of peerConn.ask.
type peerQuery struct {
	timeout time.Duration
	late    context.CancelFunc
	reply   chan<- backend.Reply // buffered, since the caller may have left
}

// ask is the [locate.Asker] of the server. It returns the zero Reply, which proves nothing, after any failure, if the query
// is late, or while an earlier one is.
func (c *peerConn) ask(ctx context.Context, timeout time.Duration) backend.Reply {
	select {
	case <-c.idle:
	default:
		return backend.Reply{}
	}

	ctx, late := context.WithCancel(ctx)
	defer late()
	reply := make(chan backend.Reply, 1)
	select {
	case c.queries <- peerQuery{timeout, late, reply}:
	case <-c.ctx.Done():
		return backend.Reply{}
	}

	select {
	case r := <-reply:
		return r
	case <-ctx.Done():
		return backend.Reply{}
	}
}

// serve runs the queries until c.ctx ends.
func (c *peerConn) serve() {
	defer c.disconnect()
	for {
		select {
		case q := <-c.queries:
			r := c.query(hedge.WithOvertime(c.ctx, func(error) { q.late() }), q.timeout)
			c.idle <- struct{}{} // before the reply, which the next query may follow at once
			q.reply <- r
		case <-c.ctx.Done():
			return
		}
	}
}

// query sends the calls of a [locate.Asker], and first connects if necessary.
func (c *peerConn) query(ctx context.Context, timeout time.Duration) backend.Reply {
	if c.conn == nil && time.Now().Before(c.redialAt) {
		return backend.Reply{}
	}

	// The pause counts from the dial, so that it also covers a server that hangs up on each new connection.
	if c.conn == nil {
		c.redialAt = time.Now().Add(hedge.NewJitter().Shorten(peerRedialAfter))
		conn, err := c.dial(ctx, c.addr, timeout)
		if err != nil {
			return backend.Reply{}
		}
		c.conn = conn
	}

	var r [1]backend.Reply
	if err := hedge.Call(ctx, c.conn, timeout, locate.IdentifyCalls(), r[:]); err != nil {
		c.disconnect()
		return backend.Reply{}
	}
	return r[0]
}

func (c *peerConn) disconnect() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
