package sentinel

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file collects the evidence with which the voter may shorten the quarantine after a failover: that the old master
// has stepped down, and that the new one has all its locks. The old master is found among the replicas of the new one,
// so that even a client that was never connected to it can query it.

// replicaDialer is implemented by an endpoint's Dialer if it can connect to the replicas that the server lists.
type replicaDialer interface {
	// ReplicaAt returns nil for an address that must not be dialled.
	ReplicaAt(addr string) backend.Dialer
}

// Peers queries the master and the replicas that it lists. Behind an endpoint the replicas may be unreachable, so Peers
// also tries the kept connection to the old master. An endpoint's Wire finds that by the server's run_id, q.Former.
func (w *Watch) Peers(ctx context.Context, q node.Question, timeout time.Duration) node.Peers {
	addr, ok := w.currentMaster()
	if !ok {
		return node.Peers{}
	}

	// The connections stay open until the end, since AskPeers may ask a server several times to compare clocks.
	var all []*peerConn
	defer func() {
		for _, s := range all {
			s.close()
		}
	}()
	at := func(dial func() (backend.Conn, error)) node.Asker {
		s := &peerConn{ctx: ctx, timeout: timeout, dial: dial}
		all = append(all, s)
		return s.ask
	}

	// The master's reply lists the addresses of its replicas in Values. MaxSentinels serves only as a bound on their
	// number; no sentinel is asked here.
	master := at(func() (backend.Conn, error) { return w.wire.Dial(ctx, addr, timeout) })
	first := master()
	var others []node.Asker
	if w.group.Endpoint != nil {
		others = append(others, at(func() (backend.Conn, error) { return w.wire.Dial(ctx, q.Former, timeout) }))
	}
	for _, replica := range first.Values[:min(len(first.Values), MaxSentinels)] {
		others = append(others, at(func() (backend.Conn, error) { return w.dialReplica(ctx, replica, timeout) }))
	}

	return node.AskPeers(master, first, others)
}

// currentMaster returns the address of the master that a majority last reported, and false once the Watch is closed.
func (w *Watch) currentMaster() (string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current, !w.closed
}

func (w *Watch) dialReplica(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	if w.group.Endpoint == nil {
		return w.wire.Dial(ctx, addr, timeout)
	}

	if d, ok := w.group.Endpoint.(replicaDialer); ok {
		if replica := d.ReplicaAt(addr); replica != nil {
			return replica.Dial(ctx, timeout)
		}
	}
	return nil, errors.ErrUnsupported
}

// peerConn queries one server repeatedly over the same connection, which it dials on first use.
type peerConn struct {
	ctx     context.Context
	timeout time.Duration
	dial    func() (backend.Conn, error)
	conn    backend.Conn
	err     error
}

// ask is the [node.Asker] of the server. After any failure it returns the zero Reply, which proves nothing.
func (s *peerConn) ask() backend.Reply {
	if s.conn == nil && s.err == nil {
		s.conn, s.err = s.dial()
	}

	var r [1]backend.Reply
	if s.err != nil || s.ctx.Err() != nil {
		return r[0]
	}

	s.err = hedge.Call(s.ctx, s.conn, s.timeout, node.IdentifyCalls(), r[:])
	if s.err != nil {
		return backend.Reply{}
	}
	return r[0]
}

func (s *peerConn) close() {
	if s.conn != nil {
		s.conn.Close()
	}
}
