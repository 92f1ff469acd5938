package sentinel

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file collects the evidence with which package trust may shorten the quarantine after a failover: that the old master
// has stepped down, and that the new one has all its locks. The old master is found among the replicas of the new one,
// so that even a client that was never connected to it can query it.

// Peers queries the master and the replicas that it lists.
func (w *Watch) Peers(ctx context.Context, q trust.Question, timeout time.Duration) trust.Peers {
	addr, ok := w.currentMaster()
	if !ok {
		return trust.Peers{}
	}
	return w.peers.ask(ctx, q, timeout, peer{addr, w.wire.Dial}, w.wire.Dial)
}

// peer is a server, and the way to it.
type peer struct {
	addr string
	dial dialFunc
}

// ask is one round of an inquiry. It queries the master, the replicas that the master lists, and others.
func (k *keptPeers) ask(ctx context.Context, q trust.Question, timeout time.Duration, master peer, dialReplica dialFunc, others ...peer) trust.Peers {
	conns := k.begin(q)
	defer k.end()
	askerOf := func(p peer) locate.Asker {
		conn := conns.to(p.addr, p.dial)
		return func() backend.Reply { return conn.ask(ctx, timeout) }
	}

	// The master's reply lists the addresses of its replicas in Values. MaxSentinels serves only as a bound on their
	// number; no sentinel is asked here.
	askMaster := askerOf(master)
	first := askMaster()
	for _, replica := range first.Values[:min(len(first.Values), MaxSentinels)] {
		others = append(others, peer{replica, dialReplica})
	}

	var askers []locate.Asker
	for _, p := range others {
		askers = append(askers, askerOf(p))
	}
	return locate.AskPeers(askMaster, first, askers)
}
