package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// AtOnce is how many buckets connect to one server at the same time. All of them
// do when a master was replaced, and they would be each other's time-out.
const AtOnce = 4

// member is one server of the Cluster, which up to 64 buckets share. After a failover they
// all want the same of it, and a lease may end while its bucket waits for the others.
type member struct {
	addr string
	wire clusterWire
	done <-chan struct{} // closed with the Locker

	mu       sync.Mutex
	turns    int // that were taken and have not ended
	line     []waiter
	loadedOn string // run_id of the process that got the scripts

	asking chan struct{} // one question at a time
	asked  atomic.Uint64 // how many were begun
	view   *View         // the answer to the last one, nil without
}

// waiter is a bucket that waits for its turn.
type waiter struct {
	bucket awaited
	turn   chan struct{}
}

// awaited says whether a call waits for a bucket.
type awaited interface{ Awaited() bool }

func newMember(addr string, wire clusterWire, done <-chan struct{}) *member {
	return &member{addr: addr, wire: wire, done: done, asking: make(chan struct{}, 1)}
}

// takeTurn waits for a turn to connect. The node timeout begins with it.
func (m *member) takeTurn(bucket awaited) error {
	w := waiter{bucket, make(chan struct{})}
	m.mu.Lock()
	if m.turns < AtOnce {
		m.turns++
		close(w.turn)
	} else {
		m.line = append(m.line, w)
	}
	m.mu.Unlock()
	select {
	case <-w.turn:
		return nil
	case <-m.done:
		return diag.ErrClosed
	}
}

// endTurn gives the turn to the first bucket that a call waits for, or else to the first in line.
func (m *member) endTurn() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.line) == 0 {
		m.turns--
		return
	}
	next := max(slices.IndexFunc(m.line, func(w waiter) bool { return w.bucket.Awaited() }), 0)
	close(m.line[next].turn)
	m.line = slices.Delete(m.line, next, next+1)
}

// hasScripts says that a connection check need not load them, which is most of its work.
// Where the server has lost them after all, a call that misses one brings it along.
func (m *member) hasScripts() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.loadedOn != ""
}

// greeted takes which process answered a connection check, and whether that loaded the scripts.
func (m *member) greeted(runID string, loaded bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if loaded {
		m.loadedOn = runID
	} else if m.loadedOn != runID {
		m.loadedOn = "" // it restarted
	}
}

// ownView is who owns what in the eyes of this server alone, nil where it does not say.
// All who wait share the next question. An earlier answer will not do: the server may
// have got its buckets back since, and been replaced without hearing of it (hazard H12).
func (m *member) ownView(timeout time.Duration) *View {
	before := m.asked.Load()
	select {
	case m.asking <- struct{}{}:
	case <-m.done:
		return nil
	}
	defer func() { <-m.asking }()
	if m.asked.Load() > before {
		return m.view
	}
	m.asked.Add(1)
	m.view = new(View)
	if text, err := m.wire.Nodes(m.addr, timeout); err != nil || m.view.Learn(m.addr, text) != nil {
		m.view = nil
	}
	return m.view
}
