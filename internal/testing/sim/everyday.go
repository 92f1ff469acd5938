package sim

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file is what befalls servers in everyday use, and costs less than a whole quarantine: see Settings.Everyday.

// Planned is a failover to a replica that has caught up, mostly.
const Planned = "planned failover"

// eviction is every other fault of a node in such runs.
var eviction = fault{"eviction", func(w *World, n int) time.Duration {
	if keys := w.Nodes[n].Keys(); len(keys) > 0 {
		w.Nodes[n].Evict(keys[w.Rand.IntN(len(keys))])
	}
	return w.unsure(n)
}}

// backUp gives one node after another a new replication id, whatever else befalls it.
func (w *World) backUp() {
	if w.calm {
		return
	}
	n := w.Rand.IntN(len(w.Nodes))
	if w.revived[n] == 0 || w.now > w.revived[n]+w.unsure(n) { // a former id outlasts the quarantine: repl-backlog-ttl
		w.happens("backup", "node", n)
		w.Nodes[n].BackUp()
	}
	w.After(w.rest()/2, w.backUp)
}

// rest is a further pause between two faults, so that quarantines end.
func (w *World) rest() time.Duration { return w.upTo(w.set.Q + w.set.Lag) }

// shardFailover promotes another server of slot i. Each of the others follows it sooner or later, so the next one to be
// promoted may never have.
func (w *World) shardFailover(i int) {
	w.happens(Planned, "slot", i)
	s := w.slots[i]
	s.busy = true
	old, heir := w.Nodes[i], (s.serves+1+w.Rand.IntN(2))%len(s.servers)
	var lag time.Duration
	if w.Rand.IntN(3) == 0 {
		lag = w.upTo(w.set.TTL)
	}
	for k, n := range s.servers {
		if n != old && n.Replid() == old.Replid() {
			n.Follow(old, Addr(k)) // what it was sent meanwhile
		}
	}
	w.trouble[i] = max(w.trouble[i], w.now+lag+w.unsure(i)+w.set.TTL)
	w.then(lag, func() {
		old.Demote()
		master := s.servers[heir]
		master.Start()
		master.TakeOver(master.Snapshot())
		w.serve(i, heir)
		for k, n := range s.servers {
			late := []time.Duration{w.set.TTL / 10, w.set.TTL / 10, 3 * w.set.Q}[w.Rand.IntN(3)]
			w.then(w.upTo(late), func() {
				if k != heir && s.serves == heir {
					n.Follow(master, Addr(k))
				}
			})
		}
		w.After(w.set.Lag+w.set.TTL/10, func() { s.busy = false })
	})
}

// Servers is how many vote i has, if it is a group or a slot.
func (w *World) Servers(i int) int {
	if s := w.slots[i]; s != nil {
		return len(s.servers)
	}
	return len(w.groups[i].servers)
}

// Describe carries a question about a server of vote i itself there, and the answer back. It may never come.
func (w *World) Describe(c, i, server int, calls []backend.Call, answered func(backend.Reply)) {
	w.soon(w.Delay(), func() {
		session, ok := w.Connect(c, i, server)
		if !ok {
			return
		}
		host, r := w.host[session], make([]backend.Reply, 1)
		defer host.Sever(session)
		if s := w.slots[i]; s != nil && s.serves != server { // it redirects only what has a key
			host.RefuseAll(nil)
			defer host.RefuseAll(errMoved)
		}
		if host.Exec(session, calls, r) == nil {
			w.Carry(c, func() { answered(r[0]) })
		}
	})
}

// replicate makes the other servers of a slot replicas of its master.
func (s *slot) replicate() {
	for k, n := range s.servers[1:] {
		n.Follow(s.servers[0], Addr(k+1))
	}
}
