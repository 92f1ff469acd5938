package sim

import (
	"errors"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file is the votes that are Sentinel groups: two servers, of which one is
// master, and three sentinels, a majority of which says which.

// Sentinels is how many a group has.
const Sentinels = 3

// group is a vote that is a Sentinel group. Its servers take turns: World.Nodes has
// the one that was promoted last.
type group struct {
	servers [2]*memnode.Node
	serves  int             // the server that was promoted last
	says    [Sentinels]said // by sentinel
	busy    bool            // a failover is under way…
	old     int             // …from this server
	alone   int             // the sentinel on the old master's side
	cut     bool            // nothing passes between the sides…
	sides   []side          // …of the clients
	lost    bool            // nobody reaches the old master
	late    []time.Duration // until when its address leads each client there still
}

// said is what one sentinel says of its group.
type said struct {
	server int
	epoch  int64
	since  time.Duration
}

// side is what a client reaches while a group is cut in two.
type side uint8

const (
	both    side = iota // everything
	oldSide             // the old master, and one sentinel
	newSide             // its successor, and the sentinels that chose it
)

// The troubles of groups, counted like faults.
const (
	Isolated = "master of a group isolated"
	crashed  = "master of a group crashed"
	switched = "failover of a group by hand"
)

// GroupFaultNames lists the kinds that only groups have.
func GroupFaultNames() []string { return []string{Isolated, crashed, switched} }

// ErrNoReplicas is what a master says that heard of no replica for so long that it
// takes no writes any more.
var ErrNoReplicas = errors.New("NOREPLICAS Not enough good replicas to write")

// writes are the calls that such a master refuses.
var writes = []backend.Op{
	backend.Acquire, backend.Extend, backend.Release, backend.Seal, backend.Register,
	backend.Yield, backend.Raise, backend.Leave,
}

// newGroup makes a group of a server and its replica.
func newGroup(master, replica *memnode.Node) *group {
	replica.Demote()
	return &group{servers: [2]*memnode.Node{master, replica}}
}

// Group says whether vote i is a Sentinel group.
func (w *World) Group(i int) bool { return w.groups[i] != nil }

// Connect makes a connection of client c to a server of vote i; false when nothing
// gets through to it. Only groups and slots have more servers than 0.
func (w *World) Connect(c, i, server int) (*memnode.Session, bool) {
	node := w.Nodes[i]
	if g := w.groups[i]; g != nil {
		node = g.servers[server]
	}
	if s := w.slots[i]; s != nil {
		node = s.servers[server]
	}
	if w.apart(c, i, node) {
		return nil, false
	}
	s := node.NewSession()
	w.host[s] = node
	return s, true
}

// Host is the server at the other end of a connection.
func (w *World) Host(s *memnode.Session) *memnode.Node { return w.host[s] }

// apart says that nothing passes between a client and a server of vote i.
func (w *World) apart(c, i int, node *memnode.Node) bool {
	g := w.groups[i]
	switch {
	case g == nil || !g.cut && !g.lost:
		return false
	case node == g.servers[g.old]:
		return g.lost || g.on(c) == newSide
	}
	return g.on(c) == oldSide
}

// on is the side of a client. One that came later reaches everything.
func (g *group) on(c int) side {
	if !g.cut || c >= len(g.sides) {
		return both
	}
	return g.sides[c]
}

// Ask asks one sentinel of vote i for the master, and for how long it has had that one. The
// answer may never come.
func (w *World) Ask(c, i, sentinel int, answered func(server int, epoch int64, age time.Duration)) {
	g := w.groups[i]
	deaf := func() bool {
		if sentinel == g.alone && g.on(c) == newSide || sentinel != g.alone && g.on(c) == oldSide {
			return true
		}
		return w.chance(w.odds.lost)
	}
	if deaf() {
		return
	}
	w.soon(w.Delay(), func() {
		says := g.says[sentinel]
		age := w.now - says.since
		if !deaf() {
			w.soon(w.Delay(), func() { w.when(c, func() { answered(says.server, says.epoch, age) }) })
		}
	})
}

// groupFault befalls one group, or all at once.
func (w *World) groupFault() {
	kind := GroupFaultNames()[[]int{0, 0, 0, 1, 2}[w.Rand.IntN(5)]]
	if w.set.Everyday && w.Rand.IntN(3) > 0 {
		kind = Planned
	}
	if w.set.Only != "" {
		kind = w.set.Only
	}
	only := w.Rand.IntN(w.set.Groups)
	if w.set.Together || w.Rand.IntN(3) == 0 {
		only = -1
	}
	sides := make([]side, len(w.clients))
	for c := range sides {
		sides[c] = []side{both, oldSide, oldSide, newSide, newSide}[w.Rand.IntN(5)]
	}
	var which []int
	for i, g := range w.groups {
		if g != nil && !g.busy && (only < 0 || i == only) {
			which = append(which, i)
		}
	}
	if kind == Flapped {
		w.flap(which)
		return
	}
	for _, i := range which {
		if kind == Forgotten {
			w.forget(i)
			continue
		}
		w.happens(kind, "group", i)
		w.failover(i, kind, sides)
	}
}

// upTo draws a time.
func (w *World) upTo(most time.Duration) time.Duration {
	return time.Duration(w.Rand.Int64N(int64(most)))
}

// then is the next step of a failover. With the end of the trouble what is left of
// it happens at once.
func (w *World) then(d time.Duration, do func()) {
	if w.calm {
		d = w.upTo(10 * time.Millisecond)
	}
	w.soon(d, do)
}

// failover replaces the master of group i by a copy that lags. What it was leaves
// its clients when it is told to, or when it has heard of no replica for Settings.Alone.
func (w *World) failover(i int, kind string, sides []side) {
	g := w.groups[i]
	g.busy, g.old, g.alone = true, g.serves, w.Rand.IntN(Sentinels)
	old, copied := g.servers[g.old], g.servers[g.old].Snapshot()
	lag, elect, back := w.upTo(w.set.TTL), w.upTo(8*time.Second), w.upTo(10*time.Second)
	if w.set.Swift {
		lag, elect = lag/8, elect/32
	}
	switch kind {
	case Isolated:
		back += 20 * time.Second
	case Planned:
		elect, back = 0, back/32
		if !w.set.Lagging {
			lag = 0
		}
	}
	w.trouble[i] = max(w.trouble[i], w.now+lag+elect+back+20*time.Second+w.unsure(i))
	w.then(lag, func() {
		switch kind {
		case Isolated:
			g.cut, g.sides = true, sides
			old.Cut(w.set.Endpoint)
			w.cutWays(i, sides, elect+back)
			w.choke(g, w.set.Alone-w.upTo(3*time.Second))
		case crashed:
			old.Kill()
		}
		w.then(elect, func() { w.promote(i, copied, kind, back) })
	})
}

// cutWays takes clients away from other votes, too: a cut seldom goes through one
// vote alone.
func (w *World) cutWays(i int, sides []side, d time.Duration) {
	for c, side := range sides {
		for k := range w.Nodes {
			if k != i && side != both && w.Rand.IntN(3) == 0 {
				l := &w.links[c][k]
				l.requests, l.replies = w.now+d, w.now+d
			}
		}
	}
}

// choke lets the old master refuse writes after a while, unless it is none by then.
func (w *World) choke(g *group, d time.Duration) {
	if w.set.Alone == 0 {
		return
	}
	node, turn := g.servers[g.old], g.says
	w.then(max(d, 0), func() {
		if g.busy && g.servers[g.old] == node && g.says[g.alone] == turn[g.alone] {
			w.Note("%s has no replica", node.RunID()[:6])
			for _, op := range writes {
				node.Refuse(op, ErrNoReplicas)
			}
		}
	})
}

// promote makes the copy the master, which one sentinel knows at once, another one
// soon, and the third, that was with the old master, when that one is told.
func (w *World) promote(i int, copied memnode.Snapshot, kind string, back time.Duration) {
	g := w.groups[i]
	old, g0 := g.servers[g.old], said{1 - g.old, g.says[g.alone].epoch + 1, w.now}
	w.Note("group %d has server %d, epoch %d", i, g0.server, g0.epoch)
	g.serves = g0.server
	w.lead(g)
	w.Nodes[i] = g.servers[g.serves]
	w.Nodes[i].Start()
	w.Nodes[i].TakeOver(copied)
	if kind == Planned && w.Rand.IntN(3) > 0 { // else it takes writes until it is told
		old.Demote()
	}
	w.revived[i] = w.now
	leader := (g.alone + 1) % Sentinels
	g.says[leader] = g0
	if kind == switched {
		w.choke(g, w.set.Alone-w.upTo(3*time.Second))
	}
	w.then(w.upTo(3*time.Second), func() { g.says[(g.alone+2)%Sentinels] = g0 })
	w.then(back, func() {
		if kind == crashed {
			old.Start()
			w.choke(g, 0)
			w.then(w.upTo(10*time.Second), func() { w.depose(g, old, g0) })
			return
		}
		w.depose(g, old, g0)
	})
}

// depose makes the old master a replica of the new one.
func (w *World) depose(g *group, old *memnode.Node, now said) {
	w.Note("%s is told", old.RunID()[:6])
	old.Cut(false)
	old.Reset()
	old.Follow(g.servers[g.serves], Addr(1-g.serves))
	for _, op := range writes {
		old.Refuse(op, nil)
	}
	for i := range g.says {
		g.says[i] = now
	}
	g.cut, g.lost, g.busy = false, false, false
}

// unsure is how long vote i may abstain once it forgot.
func (w *World) unsure(i int) time.Duration {
	if w.groups[i] != nil || w.slots[i] != nil {
		return w.set.Q + w.set.Lag
	}
	return w.set.Q
}

// Addr is the address at which a master lists that server of its vote as a replica.
func Addr(server int) string { return "server:" + strconv.Itoa(server) }
