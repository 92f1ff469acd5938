package simclient

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The phases of a client that a fault can meet.
var simPhases = []string{"idle", "acquiring", "held", "renewing", "releasing", "waiting", "writing back", "handing over"}

// simClient is one process with a Locker's machines, which wants one name for
// ever: acquires, holds, releases, and starts again.
type simClient struct {
	g          *Simulation
	id         int
	deployment *node.Deployment
	nodes      []*node.Machine
	session    []*memnode.Session    // of the pipeline to each node; nil without
	watches    []*simWatch           // of those that are Sentinel groups; see failover.go
	owners     []cluster.BucketOwner // of those that are slots of a Cluster; see failover.go
	flights    [][]*simFlight        // the batches in flight to each node, the oldest first
	wake       []time.Duration       // when that pipeline is looked at again without a call
	h          *protocol.State
	tokens     int
	foreign    bool // configured otherwise than the rest
	gone       bool // its process is over: see client.go
	minHold    time.Duration

	// Waiting: see wait.go.
	wish          simWish
	callers       []*simCaller    // those that want the lock
	idle          int             // how many do something else
	line          *simLine        // nil while no caller stands in one
	lines         uint64          // how many it has had
	try           *protocol.State // the attempt that is under way
	trier         *simCaller      // whose that is
	split         *protocol.State // the try that goes on with votes that were split…
	splitAt       time.Duration   // …since when
	subscriptions []simSubscription
	holding       bool   // a caller has the lease; not while it is handed over
	renewals      int    // how often a renewal was scheduled: only the last one is due
	manual        bool   // the lease is renewed only by Extend, as with WithoutRenewal
	kept          func() // once the extend round that is out was won

	// What the judge needs: see invariants.go.
	told    *protocol.State // a lease that ran out, of whose Until the holder was told
	extends time.Duration   // when the extends went out last
	began   time.Duration   // when the last attempt began…
	got     time.Duration   // …when one was granted…
	passed  time.Duration   // …and when somebody else got the same name after that

	start  time.Duration // when the lease was won, or handed over
	fenced bool
	rate   float64       // of its clock…
	base   time.Duration // …since it showed mono, at the true time since
	since  time.Duration
	offset time.Duration // of the wall clock
}

func newSimClient(g *Simulation, names []string) *simClient {
	n := len(names)
	c := &simClient{
		g: g, id: len(g.clients), deployment: node.NewDeployment(names, seal.Strict, locktest.DefaultPrefix, TTL),
		rate: g.Rate(), offset: time.Duration(g.Rand.IntN(1000)) * time.Millisecond,
		session: make([]*memnode.Session, n), flights: make([][]*simFlight, n), wake: make([]time.Duration, n),
	}
	c.subscriptions, c.wish, c.idle = make([]simSubscription, n), plainWish, 1+g.Rand.IntN(mostCallers)
	c.deployment.EnableSealing()
	for k := range n {
		c.nodes = append(c.nodes, node.NewMachine(node.Config{Index: k, SealIndex: k, Name: names[k], Deployment: c.deployment, Timeout: simTimeout}))
	}
	g.Add(c)
	c.watchGroups()
	c.findSlots()
	return c
}

// moment reads the client's clock.
func (c *simClient) moment() clock.Moment {
	mono := c.base + time.Duration(float64(c.g.Now()-c.since)*c.rate)
	at := time.Unix(1_700_000_000, 0).Add(mono + c.offset)
	return clock.Moment{Instant: clock.Instant{Mono: mono, Boot: mono, Wall: time.Duration(at.UnixNano())}, At: at}
}

// Drift is a clock that runs at another rate from now on.
func (c *simClient) Drift(rate float64) {
	c.base, c.since = c.moment().Mono, c.g.Now()
	c.rate = rate
}

// StepWall moves the wall clock.
func (c *simClient) StepWall(d time.Duration) { c.offset += d }

// after puts an event of this client into the queue, d by its own clock.
func (c *simClient) after(d time.Duration, do func()) {
	c.g.For(c.id, c.takes(d), do)
}

// takes is how long d of this client's clock is.
func (c *simClient) takes(d time.Duration) time.Duration { return time.Duration(float64(d)/c.rate) + 1 }

// Phase is what the client does.
func (c *simClient) Phase() string {
	h := c.h
	switch {
	case h == nil && c.try == nil && len(c.callers) > 0:
		return simPhases[5]
	case c.try != nil && c.try.Fence != nil && c.try.Fence.WriteBack.Votes != nil && c.try.Fence.WriteBack.Verdict == vote.Undecided:
		return simPhases[6]
	case c.try != nil:
		return simPhases[1]
	case h == nil || h.Phase == protocol.Released || h.Phase == protocol.Failed || h.Phase == protocol.Lost:
		return simPhases[0]
	case h.Phase == protocol.Acquiring:
		return simPhases[1]
	case h.Phase == protocol.Held && !c.holding:
		return simPhases[7]
	case h.Phase == protocol.Held && h.InFlight:
		return simPhases[3]
	case h.Phase == protocol.Held:
		return simPhases[2]
	}
	return simPhases[4]
}

// answer routes an answer to the machine of the token.
func (c *simClient) answer(k *node.Call, a *node.Answer) {
	if k.Sink != nil {
		k.Sink.Answered(k, a)
		return
	}
	h := c.h
	if h == nil || k.Token != &h.Token {
		h = c.try
	}
	if h == nil || k.Token != &h.Token {
		return // of an attempt that is over
	}
	switch k.Op {
	case backend.Acquire:
		c.voted(h, k, a)
	case backend.Raise:
		if h.Phase == protocol.Acquiring && h.Fence.WriteBack.Verdict == vote.Undecided && h.RecordWriteBack(int(k.Node), a) != vote.Undecided {
			c.settled(h)
		}
	case backend.Extend:
		alive := h.IsPromised(c.moment().Instant)
		switch h.RecordExtend(int(k.Node), k.Seq, a, c.moment()) {
		case protocol.ExtendLost:
			c.lose(redlock.LostTaken)
		case protocol.ExtendFailed:
			c.renewAfter(h, 20*time.Millisecond)
		case protocol.ExtendKept:
			c.went(h, alive)
			c.renewAfter(h, h.RoundStart.Mono+h.TTL/3-c.moment().Mono)
			if kept := c.kept; kept != nil {
				c.kept = nil
				kept()
			}
		}
	case backend.Release, node.OpRecheck:
		if f := h.RecordRelease(int(k.Node), k.Seq, a); f != protocol.ReleaseOpen && h.Phase == protocol.Releasing {
			c.freed()
		}
	}
}

// watch ends a lease whose validity is over.
func (c *simClient) watch(h *protocol.State) {
	if c.h != h || h.Phase != protocol.Held {
		return
	}
	if left := h.Validity.Left(c.moment().Instant) - h.Margin(); left > 0 {
		due, offset, rate := c.g.Now()+c.takes(left), c.offset, c.rate
		c.after(left, func() {
			// Only a stopped process, or a wall clock that was set, makes it later. So does a change of the
			// clock's rate, which a simulated timer does not follow.
			if c.g.Now() == due && c.offset == offset && c.rate == rate {
				c.inTime(h)
			}
			c.watch(h)
		})
		return
	}
	c.lose(redlock.LostNoQuorum)
}

func (c *simClient) lose(why redlock.LostReason) {
	h := c.h
	if h.Phase != protocol.Held {
		return
	}
	if why == redlock.LostTaken {
		c.stillHeld(h)
	}
	if c.g.keeps {
		c.g.Violated("client %d lost %s: %v, and nothing happened that it would not have survived", c.id, h.ID, why)
	}
	ending := protocol.Taken
	if why == redlock.LostNoQuorum {
		ending, c.told = protocol.RanOut, h // nobody else may hold the lock before the instant that the holder was told
	}
	h.End(ending)
	c.g.released = 0
	c.g.Note("client %d lost %s: %v", c.id, h.ID, why)
	c.freeLost(h)
}

// freeLost undoes a lease that was lost, once the time is over that its holder was told.
func (c *simClient) freeLost(h *protocol.State) {
	left := h.Validity.Left(c.moment().Instant)
	if h.KeepUntilExpiry.Load() && left > 0 {
		c.after(left, func() { c.freeLost(h) })
		return
	}
	if left <= 0 {
		c.told = nil
	}
	h.KeepUntilExpiry.Store(false)
	c.undo(h)
	c.over(h)
}

// stillHeld insists that a lease that was given up at once was not there any
// more: on a majority of the nodes it never was confirmed, or is gone.
func (c *simClient) stillHeld(h *protocol.State) {
	kept := 0
	for i := range c.nodes {
		if token, _, _ := c.host(i).Get(h.Key); token == h.ID && h.Nodes[i].Confirmed && h.Nodes[i].Code != backend.Readded {
			kept++
		}
	}
	if kept >= majority(len(h.Nodes)) {
		c.g.Violated("client %d gave up %s, which a majority still has", c.id, h.ID)
	}
}

func (c *simClient) undo(h *protocol.State) {
	h.Ended.Store(true)
	for i := range c.nodes {
		if h.ShouldUndo(i) {
			c.submit(i, &node.Call{Op: backend.Release, Token: &h.Token, Undo: true})
		}
	}
}

// What follows is the end of a simulated process, and the next one in its place.

// Restart ends the process at once: its leases are left to their TTL, as Close leaves them,
// and what it sent is on its way. The next one knows nothing of the nodes.
func (c *simClient) Restart() {
	g := c.g
	g.Note("the process of client %d ends", c.id)
	g.End(c.id)
	for _, s := range c.subscriptions {
		if s.session != nil {
			g.Host(s.session).Sever(s.session)
		}
	}
	n := newSimClient(g, c.deployment.Names)
	n.rate, n.base, n.since, n.offset = c.rate, c.base, c.since, c.offset // the machine's clock goes on
	n.deployment.Mode, n.deployment.N, n.deployment.List = c.deployment.Mode, c.deployment.N, c.deployment.List
	n.deployment.MaxTTL, n.deployment.Quarantine = c.deployment.MaxTTL, c.deployment.Quarantine
	n.foreign, n.fenced, n.wish, n.minHold = c.foreign, c.fenced, c.wish, c.minHold
	if n.wish.eager {
		n.idle = 1
	}
	c.h, c.try, c.told, c.line, c.callers, c.idle = nil, nil, nil, nil, nil, 0
	c.gone, c.holding = true, false
	g.clients = append(g.clients, n)
	n.begin()
}

// begin lets the callers of a process want the name.
func (c *simClient) begin() {
	for range c.idle {
		c.g.For(c.id, 0, c.next)
	}
}

// running are the clients whose process has not ended.
func (g *Simulation) running() []*simClient {
	return slices.DeleteFunc(slices.Clone(g.clients), func(c *simClient) bool { return c.gone })
}

// What follows is how a simulated lease is renewed: automatically, and by calls of Extend with other TTLs.

// startRenewing begins the renewals of a lease that was just won. Some holders call Extend at once, so that
// the renewal begins before the last grant has arrived.
func (c *simClient) startRenewing(h *protocol.State) {
	kind := 0
	if c.g.mixed && !c.g.lapses {
		kind = c.g.Rand.IntN(3)
	}
	c.manual = kind == 2
	c.renewAfter(h, h.TTL/3)
	if kind > 0 {
		c.extendByHand(h, 0)
	}
}

// renewAfter schedules the next automatic renewal, in place of any other.
func (c *simClient) renewAfter(h *protocol.State, d time.Duration) {
	if c.manual {
		return
	}
	c.renewals++
	scheduled := c.renewals
	c.after(d, func() {
		if c.renewals == scheduled {
			c.extend(h)
		}
	})
}

// extend renews a lease that still stands.
func (c *simClient) extend(h *protocol.State) {
	if c.h == h && h.Phase == protocol.Held && !h.InFlight && !c.g.lapses {
		c.extendFor(h, h.TTL)
	}
}

// extendByHand calls Extend after the delay, and again and again while the lease stands.
func (c *simClient) extendByHand(h *protocol.State, delay time.Duration) {
	c.after(delay, func() {
		if c.h != h || h.Phase != protocol.Held {
			return
		}
		ttl := c.g.drawTTL()
		if !h.InFlight {
			c.g.sometimes["extended with another TTL"]++
			c.extendFor(h, ttl)
		}
		c.extendByHand(h, time.Duration(c.g.Rand.Int64N(int64(ttl))))
	})
}

// extendFor sends a round after which the keys stand for d.
func (c *simClient) extendFor(h *protocol.State, d time.Duration) {
	c.extends = c.g.Now()
	seq := h.BeginExtend(d, c.moment())
	ask := func(i int) {
		c.submit(i, &node.Call{Op: backend.Extend, Seq: seq, Token: &h.Token, TTL: d, Renews: true})
	}
	for i := range c.nodes {
		ask(i)
	}
	c.after(simTimeout, func() {
		if h.Seq == seq && h.InFlight {
			for _, i := range h.AskAgain(c.moment()) {
				ask(i)
			}
		}
	})
	c.after(3*simTimeout, func() {
		if h.Seq == seq && h.ExpireExtend() == protocol.ExtendFailed {
			c.renewAfter(h, 0)
		}
	})
}
