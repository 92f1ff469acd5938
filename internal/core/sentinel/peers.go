package sentinel

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file collects the evidence with which package trust may shorten the quarantine after a failover: that the old master
// has stepped down, and that the new one has all its locks. The old master is found among the replicas of the new one,
// so that even a client that was never connected to it can query it.

// replicaDialer is implemented by an endpoint's Dialer if it can connect to the replicas that the server lists.
type replicaDialer interface {
	// ReplicaAt returns nil for an address that must not be dialled.
	ReplicaAt(addr string) backend.Dialer
}

// Peers queries the master and the replicas that it lists. Behind an endpoint the replicas may be unreachable, so Peers
// also tries the kept connection to the old master. An endpoint's Wire finds that by the server's run_id, q.Former.
func (w *Watch) Peers(ctx context.Context, q trust.Question, timeout time.Duration) trust.Peers {
	addr, ok := w.currentMaster()
	if !ok {
		return trust.Peers{}
	}

	conns := w.peers.begin(q)
	defer w.peers.end()
	at := func(addr string, dial dialFunc) locate.Asker {
		conn := conns.to(addr, dial)
		return func() backend.Reply { return conn.ask(ctx, timeout) }
	}

	// The master's reply lists the addresses of its replicas in Values. MaxSentinels serves only as a bound on their
	// number; no sentinel is asked here.
	master := at(addr, w.wire.Dial)
	first := master()
	var others []locate.Asker
	if w.group.Endpoint != nil {
		others = append(others, at(q.Former, w.wire.Dial))
	}
	for _, replica := range first.Values[:min(len(first.Values), MaxSentinels)] {
		others = append(others, at(replica, w.dialReplica))
	}

	return locate.AskPeers(master, first, others)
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
