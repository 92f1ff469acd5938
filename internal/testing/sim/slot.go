package sim

import (
	"errors"
	"strings"

	"github.com/redlock-go/redlock/internal/memnode"
)

// This file is the votes that are slots of a Cluster: a master that has it, another one to
// which it is moved, and that one's replica.

// Masters is how many nodes of the Cluster say who has a slot.
const Masters = 3

// Moved is a slot that is moved to another master, which fails over to a copy that has a
// part of its keys, and is moved back.
const Moved = "slot moved and back"

// slot is such a vote. World.Nodes has the master that serves it.
type slot struct {
	servers [3]*memnode.Node
	serves  int
	says    [Masters]said // by master that is asked
	busy    bool
}

// errMoved is what a master says of a slot that it gave away.
var errMoved = errors.New("MOVED 0 elsewhere")

func newSlot(master, other, replica *memnode.Node) *slot {
	other.RefuseAll(errMoved)
	replica.RefuseAll(errMoved)
	s := &slot{servers: [3]*memnode.Node{master, other, replica}}
	for k := range s.says {
		s.says[k].epoch = 1
	}
	return s
}

// Slot says whether vote i is a slot of a Cluster.
func (w *World) Slot(i int) bool { return w.slots[i] != nil }

// Owner asks one master of the Cluster who has slot i, and under which epoch. The answer
// may never come.
func (w *World) Owner(c, i, master int, answered func(server int, epoch int64)) {
	if w.chance(w.odds.lost) {
		return
	}
	w.soon(w.Delay(), func() {
		says := w.slots[i].says[master]
		w.soon(w.Delay(), func() { w.when(c, func() { answered(says.server, says.epoch) }) })
	})
}

// Retired asks a server whether it knows that it has not slot i any more.
func (w *World) Retired(c, i, server int, answered func(retired bool)) {
	w.soon(w.Delay(), func() {
		s := w.slots[i]
		if node := s.servers[server]; node.Exec(node.NewSession(), nil, nil) != nil {
			return // it is down
		}
		retired := s.serves != server
		w.soon(w.Delay(), func() { w.when(c, func() { answered(retired) }) })
	})
}

// slotFault befalls one slot, or all at once. The slot stays away for a quarantine after the failover, as
// docs/design/proof.md assumes.
func (w *World) slotFault() {
	only := w.Rand.IntN(w.set.Slots)
	if w.set.Together || w.Rand.IntN(2) == 0 {
		only = -1
	}
	crash := w.upTo((w.set.Lag + w.set.TTL/10) / 2)
	trip := crash + w.set.Q + w.set.Lag
	back := trip + w.upTo(w.set.TTL/10)
	if w.Rand.IntN(4) == 0 {
		back += w.upTo(w.set.TTL) // the other one grants leases
	}
	for i, s := range w.slots {
		if s == nil || s.busy || only >= 0 && i != only {
			continue
		}
		if w.set.Everyday {
			w.shardFailover(i)
			continue
		}
		w.happens(Moved, "slot", i)
		s.busy = true
		w.trouble[i] = max(w.trouble[i], w.now+back+w.unsure(i)+w.set.TTL)
		copied := s.servers[0].Snapshot()
		w.give(i, 1)
		w.then(crash, func() {
			s.servers[1].Kill()
			w.lag(s.servers[2], copied)
			w.serve(i, 2)
		})
		w.After(trip, func() { // also when the faults end: a faster trip would break an assumption
			w.then(back-trip, func() {
				w.give(i, 0)
				s.servers[1].Forget()
				s.busy = false
			})
		})
	}
}

// lag makes a server a copy that has the one key, and the other not yet: the older ones,
// mostly.
func (w *World) lag(n *memnode.Node, copied memnode.Snapshot) {
	n.Restore(copied)
	for _, key := range n.Keys() {
		if strings.HasPrefix(key, "redlock:") == (w.Rand.IntN(8) == 0) {
			n.Delete(key)
		}
	}
}

// give moves slot i, with its keys.
func (w *World) give(i, to int) {
	s := w.slots[i]
	s.servers[s.serves].MoveTo(s.servers[to])
	w.serve(i, to)
}

// serve makes a server the master of slot i. The other masters hear of it one by one.
func (w *World) serve(i, server int) {
	s := w.slots[i]
	now := said{server, s.says[0].epoch + 1, w.now}
	for k := range s.says {
		now.epoch = max(now.epoch, s.says[k].epoch+1)
	}
	w.Note("slot %d has server %d, epoch %d", i, now.server, now.epoch)
	s.servers[s.serves].RefuseAll(errMoved)
	s.servers[server].RefuseAll(nil)
	s.serves, w.Nodes[i], w.revived[i] = server, s.servers[server], w.now
	s.says[w.Rand.IntN(Masters)] = now
	for k := range s.says {
		w.then(w.upTo(w.set.TTL/20), func() {
			if s.says[k].epoch < now.epoch {
				s.says[k] = now
			}
		})
	}
}
