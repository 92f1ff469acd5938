package sim

import (
	"cmp"
	"slices"
	"time"
)

// fault is one kind of trouble. It returns how long the node it befell may
// disagree with what it granted: so long no other node is touched, since a
// minority at a time is what the lock assumes.
type fault struct {
	name string
	do   func(w *World, node int) (trouble time.Duration)
}

// faults are within the assumptions of the lock: at any time a minority of nodes
// is in trouble, clocks run at rates within the drift, and nobody deletes keys.
var faults = []fault{
	{"restart empty", func(w *World, n int) time.Duration { w.Nodes[n].Forget(); return w.unsure(n) }},
	{"flush", func(w *World, n int) time.Duration { w.Nodes[n].Flush(); return w.unsure(n) }},
	{"restart", restart},
	{"restart with part of the data", func(w *World, n int) time.Duration {
		w.Nodes[n].Kill()
		for _, key := range w.Nodes[n].Keys() {
			if w.Rand.IntN(2) == 0 {
				w.Nodes[n].Delete(key)
			}
		}
		return restart(w, n)
	}},
	{"restart empty, its clock far ahead", func(w *World, n int) time.Duration {
		node := w.Nodes[n]
		node.Forget()
		step := time.Duration(1+w.Rand.IntN(3)) * w.unsure(n)
		if w.set.Clocks == 0 {
			w.soon(time.Duration(w.Rand.Int64N(int64(w.set.TTL/4))), func() { node.StepClock(step) })
		}
		return w.unsure(n)
	}},
	{"restart with old data", func(w *World, n int) time.Duration {
		w.Nodes[n].Kill()
		saved := w.Nodes[n].Snapshot()
		w.Nodes[n].Restore(w.saved[n])
		w.saved[n], w.revived[n] = saved, w.now
		return restart(w, n)
	}},
	{"promotion of a copy that lags", func(w *World, n int) time.Duration {
		lag := time.Duration(w.Rand.Int64N(int64(w.set.TTL)))
		copied := w.Nodes[n].Snapshot()
		w.soon(lag, func() {
			w.Nodes[n].Restore(copied)
			w.revived[n] = w.now
		})
		return lag + w.unsure(n)
	}},
	{"hang", func(w *World, n int) time.Duration {
		w.hung[n] = w.now + time.Duration(w.Rand.Int64N(int64(3*w.set.TTL)))
		return w.hung[n] - w.now
	}},
	{"connections reset", func(w *World, n int) time.Duration { w.Nodes[n].Reset(); return 0 }},
	{"clock at another rate", func(w *World, n int) time.Duration { w.Nodes[n].DriftClock(w.Rate()); return 0 }},
}

// clientFaults befall a process, or its way to a node, at any time.
var clientFaults = []clientFault{
	{"stopped client", func(w *World, c int) {
		w.paused[c] = w.now + time.Duration(w.Rand.Int64N(int64(2*w.set.TTL)))
	}},
	{"cancelled call", func(w *World, c int) { w.For(c, 0, w.clients[c].Cancel) }},
	{"way to a node cut", func(w *World, c int) {
		l := &w.links[c][w.Rand.IntN(len(w.Nodes))]
		until := w.now + time.Duration(w.Rand.Int64N(int64(2*w.set.TTL)))
		kind := w.Rand.IntN(3)
		if kind != 0 {
			l.requests = until
		}
		if kind != 1 {
			l.replies = until
		}
	}},
	{"client's clock at another rate", func(w *World, c int) { w.clients[c].Drift(w.Rate()) }},
	{"client's wall clock steps", func(w *World, c int) {
		w.clients[c].StepWall(time.Duration(w.Rand.Int64N(int64(4*w.set.TTL))) - 2*w.set.TTL)
	}},
	{"new process", func(w *World, c int) { w.clients[c].Restart() }},
}

type clientFault struct {
	name string
	do   func(w *World, client int)
}

func restart(w *World, n int) time.Duration {
	down := time.Duration(w.Rand.Int64N(int64(w.set.TTL)))
	w.Nodes[n].Kill()
	w.soon(down, w.Nodes[n].Start)
	return down + w.unsure(n)
}

// FaultNames lists the kinds.
func FaultNames() []string {
	var names []string
	for _, f := range faults {
		names = append(names, f.name)
	}
	for _, f := range clientFaults {
		names = append(names, f.name)
	}
	return append(names, messageFaults...)
}

// Revived says that keys may stand on node i that were deleted there: it has the
// data of a copy that did not hear of it, and they have not expired yet.
func (w *World) Revived(i int) bool { return w.revived[i] > 0 && w.now < w.revived[i]+2*w.set.TTL }

// swarm draws which kinds of trouble this run has and how much of it: a run with
// everything at once is so busy that it seldom gets to where one fault matters.
type swarm struct {
	nodes   []fault
	clients []clientFault
	pause   time.Duration // between two faults of a stream, at most
	overlap bool          // faults of nodes come while others last; else each finds all nodes well
	// One message in so many is slow, lost on either way, or the last of its connection.
	slow, lost, reset int
}

func (w *World) swarm() swarm {
	s := swarm{pause: w.set.TTL / 2 << (2 * w.Rand.IntN(2)), overlap: w.Rand.IntN(3) == 0}
	for _, f := range faults {
		if w.Rand.IntN(2) == 0 {
			s.nodes = append(s.nodes, f)
		}
	}
	for _, f := range clientFaults {
		if w.Rand.IntN(2) == 0 {
			s.clients = append(s.clients, f)
		}
	}
	if w.set.Only != "" {
		s.nodes, s.overlap, s.pause = nil, false, w.set.TTL/2
		for _, f := range faults {
			if f.name == w.set.Only {
				s.nodes = append(s.nodes, f)
			}
		}
	}
	if w.set.Everyday {
		s.nodes, s.overlap = append(s.nodes, slices.Repeat([]fault{eviction}, max(len(s.nodes), 1))...), true
	}
	s.slow = []int{10, 20, 20, 60}[w.Rand.IntN(4)]
	s.lost = []int{30, 100, 100, 1000}[w.Rand.IntN(4)]
	s.reset = []int{50, 200, 200, 1000}[w.Rand.IntN(4)]
	if w.set.Steady {
		s.clients, s.slow, s.lost, s.reset = nil, 1000, 100_000, 100_000
	}
	s.reset = cmp.Or(w.set.Resets, s.reset)
	return s
}

// Faults lets trouble begin, until the given time: faults of nodes and faults of
// clients, each kind one after another and both at once.
func (w *World) Faults(until time.Duration) {
	if w.set.Calm {
		return
	}
	w.After(until, w.Calm)
	if len(w.odds.nodes) > 0 {
		w.next(0, until, w.nodeFault)
	}
	if len(w.odds.clients) > 0 {
		w.next(1, until, w.clientFault)
	}
	if w.set.Groups > 0 {
		w.next(2, until, w.groupFault)
	}
	if w.set.Everyday {
		w.After(w.rest(), w.backUp)
	}
	if w.set.Slots > 0 {
		w.next(2, until, w.slotFault)
	}
}

// arm is a fault that waits until a client is in the phase that it is aimed at.
type arm struct {
	phase string
	fire  func()
}

// next lets another fault come: when a client is in a phase that is drawn, or
// after a TTL without.
func (w *World) next(k int, until time.Duration, do func()) {
	pause := time.Duration(w.Rand.Int64N(int64(w.odds.pause)))
	if k == 0 && !w.odds.overlap {
		pause += max(0, slices.Max(w.trouble)-w.now)
	}
	if w.set.Everyday && k != 1 {
		pause += w.rest()
	}
	w.After(pause, func() {
		if w.now >= until || w.calm {
			return
		}
		a := arm{phase: w.set.Phases[w.Rand.IntN(len(w.set.Phases))]}
		fired := false
		a.fire = func() {
			if !fired && !w.calm {
				fired = true
				w.arms[k] = arm{}
				do()
				w.next(k, until, do)
			}
		}
		w.arms[k] = a
		w.After(w.set.TTL, a.fire)
	})
}

// aim lets a fault happen that waited for what the client is doing now.
func (w *World) aim(c int) {
	for _, a := range w.arms {
		if a.fire != nil && a.phase == w.clients[c].Phase() {
			a.fire()
		}
	}
}

// nodeFault befalls a node, unless too many are in trouble: then one of those.
// That is what the lock assumes, and all of it.
func (w *World) nodeFault() {
	n, f := w.Rand.IntN(len(w.Nodes)), w.odds.nodes[w.Rand.IntN(len(w.odds.nodes))]
	var already []int
	for i, until := range w.trouble {
		if w.now < until {
			already = append(already, i)
		}
	}
	if w.now >= w.trouble[n] && len(already) >= (len(w.Nodes)-1)/2 {
		n = already[w.Rand.IntN(len(already))]
	}
	w.happens(f.name, "node", n)
	if trouble := f.do(w, n); trouble > 0 {
		// The slack is what a message that was sent before may still take.
		w.trouble[n] = max(w.trouble[n], w.now+trouble+w.set.TTL)
	}
}

func (w *World) clientFault() {
	c, f := w.Rand.IntN(len(w.clients)), w.odds.clients[w.Rand.IntN(len(w.odds.clients))]
	for w.ended[c] {
		c = w.Rand.IntN(len(w.clients))
	}
	w.happens(f.name, "client", c)
	f.do(w, c)
}

func (w *World) happens(fault, whose string, i int) {
	w.Note("fault: %s, %s %d", fault, whose, i)
	for i, c := range w.clients {
		if !w.ended[i] {
			w.met(fault, c.Phase())
		}
	}
}
