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
	f     *Owners
	addr  string
	users int // buckets and questions; guarded by the Owners

	dialing chan struct{}        // one dial at a time; it guards dialErr
	dials   atomic.Uint64        // how many have ended
	dialErr error                // of the last one
	link    atomic.Pointer[link] // nil before the first

	asking chan struct{} // one question of ownView at a time; it guards view
	asked  atomic.Uint64 // how many were begun
	view   *View         // the answer to the last one, nil without

	inquiring chan struct{} // one round of askKin at a time; it guards kin and kinAt
	inquired  atomic.Uint64 // how many were begun
	kin       node.Peers    // what the last one found…
	kinAt     []string      // …at these addresses
}

func newMember(f *Owners, addr string) *member {
	return &member{f: f, addr: addr, dialing: make(chan struct{}, 1), asking: make(chan struct{}, 1), inquiring: make(chan struct{}, 1)}
}

// connect returns the connection to the server, and whether it is new. All who wait share a dial's outcome.
func (m *member) connect() (l *link, isNew bool, err error) {
	f, before := m.f, m.dials.Load()
	m.dialing <- struct{}{}
	defer func() { <-m.dialing }()
	shared := m.dials.Load() > before
	if l = m.link.Load(); l != nil && l.isSpent() {
		l.close()
	}
	if l != nil && !l.hasEnded() {
		return l, shared, nil
	}
	if shared && m.dialErr != nil {
		return nil, false, m.dialErr
	}
	defer m.dials.Add(1)
	conn, err := f.Cluster.Wire.Dial(f.ctx, m.addr, f.timeout)
	if m.dialErr = err; err != nil {
		return nil, false, err
	}
	l = newLink(conn, f.clock)
	m.link.Store(l)
	f.asked.Go(func() {
		l.readAll()
		f.dropBuckets(l)
	})
	if f.ctx.Err() != nil {
		l.close() // Close may have missed it
	}
	return l, true, nil
}

// hangUp ends the connection, if there is one.
func (m *member) hangUp() {
	if l := m.link.Load(); l != nil {
		l.close()
	}
}

// members returns what the server says to CLUSTER NODES. If it has closed an idle connection, a new one is asked.
func (m *member) members() (string, error) {
	for {
		l, isNew, err := m.connect()
		if err != nil {
			return "", err
		}
		switch replies, err := l.await(l.send([]backend.Call{{Op: backend.Members}}), m.f.ctx.Done()); {
		case err == nil:
			return replies[0].Value, explainMembers(replies[0].Err)
		case isNew || diag.IsTimeout(err) || m.f.ctx.Err() != nil:
			return "", err
		}
	}
}

// explainMembers says of a missing right what it is for.
func explainMembers(err error) error {
	if redis.HasErrorPrefix(err, "NOPERM") {
		return fmt.Errorf("%w (CLUSTER NODES is needed, to find the masters)", err)
	}
	return err
}

// ownView is who owns what in the eyes of this server alone, nil where it does not say.
// All who wait share the next question. An earlier answer will not do: the server may
// have got its buckets back since, and been replaced without hearing of it (hazard H12).
func (m *member) ownView() *View {
	before := m.asked.Load()
	m.asking <- struct{}{}
	defer func() { <-m.asking }()
	if m.asked.Load() > before {
		return m.view
	}
	m.asked.Add(1)
	m.view = new(View)
	if text, err := m.members(); err != nil || m.view.Learn(m.addr, text) != nil {
		m.view = nil
	}
	return m.view
}
