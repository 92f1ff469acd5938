package cluster

import (
	"fmt"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// member is one server of the Cluster, used by up to 64 buckets. After a failover they all need the same information
// from it, so they share one dial and one query.
type member struct {
	owners *Owners
	addr   string
	refs   int // number of buckets and queries that use the member; guarded by owners.mu

	dialSem chan struct{}        // admits one dial at a time, and guards dialErr
	dials   atomic.Uint64        // number of finished dials
	dialErr error                // the error of the last dial
	link    atomic.Pointer[link] // nil until a dial has succeeded

	viewSem     chan struct{} // admits one fetchView at a time, and guards view
	viewQueries atomic.Uint64 // number of queries that fetchView has started
	view        *View         // the result of the last query; nil if it failed

	peersSem     chan struct{} // admits one askPeers at a time, and guards peers and peerAddrs
	peersQueries atomic.Uint64 // number of rounds that askPeers has started
	peers        node.Peers    // the result of the last round
	peerAddrs    []string      // the addresses queried in the last round
}

func newMember(o *Owners, addr string) *member {
	return &member{owners: o, addr: addr, dialSem: make(chan struct{}, 1), viewSem: make(chan struct{}, 1), peersSem: make(chan struct{}, 1)}
}

// connect returns the link to the server, dialing if necessary, and reports whether the link is new. Callers that wait
// for the same dial share its result.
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
		l.close() // Owners.Close may have missed this link
	}
	return l, true, nil
}

// disconnect closes the link, if there is one.
func (m *member) disconnect() {
	if l := m.link.Load(); l != nil {
		l.close()
	}
}

// clusterNodes returns the server's reply to CLUSTER NODES. It retries on a new connection if the server has closed an
// idle one.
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

// explainClusterNodes adds to a NOPERM error why CLUSTER NODES is needed.
func explainClusterNodes(err error) error {
	if redis.HasErrorPrefix(err, "NOPERM") {
		return fmt.Errorf("%w (CLUSTER NODES is needed, to find the masters)", err)
	}
	return err
}

// fetchView returns the owners according to this server alone, or nil if the query fails. Callers that wait share the
// next query. The reply to a query that started before the call is not good enough: the server may have regained its
// buckets since, and been replaced again without knowing it (hazard H12).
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
