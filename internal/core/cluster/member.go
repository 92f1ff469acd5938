package cluster

import (
	"fmt"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// member is one server of the Cluster, which up to 64 buckets share. After a failover they all want the same of it,
// and share one dial and one question.
type member struct {
	owners *Owners
	addr   string
	refs   int // buckets and questions; guarded by the Owners

	dialSem chan struct{}        // one dial at a time; it guards dialErr
	dials   atomic.Uint64        // how many have ended
	dialErr error                // of the last one
	link    atomic.Pointer[link] // nil before the first

	viewSem     chan struct{} // one question of ownView at a time; it guards view
	viewQueries atomic.Uint64 // how many were begun
	view        *View         // the answer to the last one, nil without

	peersSem     chan struct{} // one round of askKin at a time; it guards kin and kinAt
	peersQueries atomic.Uint64 // how many were begun
	peers        node.Peers    // what the last one found…
	peerAddrs    []string      // …at these addresses
}

func newMember(o *Owners, addr string) *member {
	return &member{owners: o, addr: addr, dialSem: make(chan struct{}, 1), viewSem: make(chan struct{}, 1), peersSem: make(chan struct{}, 1)}
}

// connect returns the connection to the server, and whether it is new. All who wait share a dial's outcome.
func (m *member) connect() (l *link, isNew bool, err error) {
	o, before := m.owners, m.dials.Load()
	m.dialSem <- struct{}{}
	defer func() { <-m.dialSem }()
	shared := m.dials.Load() > before
	if l = m.link.Load(); l != nil && l.shouldRedial() {
		l.close()
	}
	if l != nil && !l.isClosing() {
		return l, shared, nil
	}
	if shared && m.dialErr != nil {
		return nil, false, m.dialErr
	}
	defer m.dials.Add(1)
	conn, err := o.Cluster.Wire.Dial(o.ctx, m.addr, o.timeout)
	if m.dialErr = err; err != nil {
		return nil, false, err
	}
	l = newLink(conn, o.clock)
	m.link.Store(l)
	o.wg.Go(func() {
		l.readLoop()
		o.dropBuckets(l)
	})
	if o.ctx.Err() != nil {
		l.close() // Close may have missed it
	}
	return l, true, nil
}

// disconnect ends the connection, if there is one.
func (m *member) disconnect() {
	if l := m.link.Load(); l != nil {
		l.close()
	}
}

// clusterNodes returns what the server says to CLUSTER NODES. If it has closed an idle connection, a new one is asked.
func (m *member) clusterNodes() (string, error) {
	for {
		l, isNew, err := m.connect()
		if err != nil {
			return "", err
		}
		switch replies, err := l.await(l.send([]backend.Call{{Op: backend.Members}}), m.owners.ctx.Done()); {
		case err == nil:
			return replies[0].Value, explainClusterNodes(replies[0].Err)
		case isNew || diag.IsTimeout(err) || m.owners.ctx.Err() != nil:
			return "", err
		}
	}
}

// explainClusterNodes says of a missing right what it is for.
func explainClusterNodes(err error) error {
	if redis.HasErrorPrefix(err, "NOPERM") {
		return fmt.Errorf("%w (CLUSTER NODES is needed, to find the masters)", err)
	}
	return err
}

// fetchView is who owns what in the eyes of this server alone, nil where it does not say.
// All who wait share the next question. An earlier answer will not do: the server may
// have got its buckets back since, and been replaced without hearing of it (hazard H12).
func (m *member) fetchView() *View {
	before := m.viewQueries.Load()
	m.viewSem <- struct{}{}
	defer func() { <-m.viewSem }()
	if m.viewQueries.Load() > before {
		return m.view
	}
	m.viewQueries.Add(1)
	m.view = new(View)
	if text, err := m.clusterNodes(); err != nil || m.view.Learn(m.addr, text) != nil {
		m.view = nil
	}
	return m.view
}
