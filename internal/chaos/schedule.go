package chaos

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// Fault is one entry of a schedule.
type Fault struct {
	At     time.Duration // from the start
	For    time.Duration // until it is undone
	Faulty time.Duration // from At, until its nodes are counted as sound again
	Kind   Kind
	Nodes  []int         // whom it hits; none for a fault of a client
	Client int           // which client, where there are no Nodes
	Peer   int           // ReplicaPeer: of whom
	Amount int           // bytes of CutReply, chunks of DropReplies
	Delay  time.Duration // each way
	Offset time.Duration // KillWrongClock: how far off; ClockForward: by how much
	Rate   float64       // ClockRate: how fast, where 1 is right
}

const (
	// firstFault leaves the clients a moment in which all is well.
	firstFault = 300 * time.Millisecond
	// settle is how long after a fault its node counts as faulty still: clients
	// come back to it within half a second.
	settle = 500 * time.Millisecond
	// noticed is how long it may take until the quarantine of a node that forgot
	// begins: with the first client that comes back.
	noticed = time.Second
	// promotion is within what sentinels replace a master that is silent.
	promotion = 3 * time.Second
	// whole is how long a Cluster takes to agree again after a fault of its own.
	whole = 5 * time.Second
)

// minority is how many of n nodes may be faulty at a time.
func minority(n int) int { return (n - 1) / 2 }

// Schedule is what goes wrong in a run, in order of time. It depends on nothing
// but the seed and the Config. In profile Assume at most a minority of the nodes
// is faulty at any time, and no node is hit before it is sound again. Work on a whole
// Cluster counts as a fault of all its nodes, and is the only one at its time.
func Schedule(seed uint64, c Config) []Fault {
	c = c.withDefaults()
	p := &plan{
		c: c, rnd: rand.New(rand.NewPCG(seed, 0x63_68_61_6f_73)), n: c.size(), end: c.For - c.Quiet,
		nodes: make([]time.Duration, c.size()), undone: make([]time.Duration, c.size()), heirs: make([]bool, c.size()), clients: make([]time.Duration, c.Clients),
	}
	if c.Profile == Assume {
		p.assume()
	} else {
		p.beyond()
	}
	return p.faults
}

// plan is a schedule in the making.
type plan struct {
	c              Config
	rnd            *rand.Rand
	n              int
	end            time.Duration   // all is undone by then
	nodes, clients []time.Duration // from when they are sound again
	undone         []time.Duration // when the last fault of a node was
	faults         []Fault
	deck           []trait       // kinds that have not had their turn yet
	agreed         time.Duration // from when a Cluster agrees on its masters again
	grown          bool          // a Cluster has the added master
	heirs          []bool        // nodes that were a replica, and are a master again
}

func (p *plan) between(least, most time.Duration) time.Duration {
	d := least
	if most > least {
		d += time.Duration(p.rnd.Int64N(int64(most - least)))
	}
	return d.Round(time.Millisecond)
}

func (p *plan) chance(percent int) bool { return p.rnd.IntN(100) < percent }

// assume plans faults of a minority at a time, and of clients.
func (p *plan) assume() {
	for t := firstFault; t < p.end; t += p.between(100*time.Millisecond, 900*time.Millisecond) {
		if p.chance(20) && p.hitClient(t) {
			continue
		}
		p.hitSomeNode(t)
	}
}

// hitSomeNode makes the first fault that fits a node now. Kinds have their turn
// in a random order, so that a run meets all of them and not some more often.
func (p *plan) hitSomeNode(t time.Duration) {
	if len(p.deck) <= 1 { // the last may have to wait for its moment, which others bring
		var next []trait
		for _, k := range nodeTraits {
			if p.c.makes(k.kind) && (len(p.deck) == 0 || p.deck[0].kind != k.kind) {
				next = append(next, k)
			}
		}
		p.rnd.Shuffle(len(next), func(i, j int) { next[i], next[j] = next[j], next[i] })
		// Promotions are what replicas are attacked for, and take so long that a short run
		// has few of them.
		slices.SortStableFunc(next, func(a, b trait) int { return cmp.Compare(b.needs.promotes(), a.needs.promotes()) })
		p.deck = append(p.deck, next...)
	}
	for i, k := range p.deck {
		grown, possible := k.kind.resize(p.grown)
		if !possible {
			continue
		}
		if p.hitNode(t, k) {
			p.deck, p.grown = slices.Delete(p.deck, i, i+1), grown
			return
		}
		if p.c.everywhere(k.kind) {
			return // among other faults it would never find all nodes sound
		}
	}
}

// beyond plans faults of majorities.
func (p *plan) beyond() {
	kinds := slices.DeleteFunc(p.c.breaks(), func(k Kind) bool { return k == ClockForward && !p.c.can(clocks) })
	if len(kinds) == 0 {
		return
	}
	for t, i := firstFault+p.c.TTL/2, 0; t < p.end; t, i = t+p.between(1200*time.Millisecond, 2200*time.Millisecond), i+1 {
		f := Fault{At: t, Kind: kinds[i%len(kinds)], Nodes: p.rnd.Perm(p.n)[:p.n/2+1], Client: -1, Peer: -1, Faulty: settle}
		switch slices.Sort(f.Nodes); f.Kind {
		case ClockForward:
			f.Offset = 2 * p.c.TTL
		case LaggingReplica: // until it is promoted, and the servers are whole again
			f.For = promotion
			t += promotion + whole
		}
		p.faults = append(p.faults, f)
		if p.chance(30) {
			p.hitClient(t + 100*time.Millisecond)
		}
	}
	slices.SortStableFunc(p.faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
}

// length is how long a fault lasts that begins at t, cut short by the end.
func (p *plan) length(t time.Duration, least, most int) time.Duration {
	ttl := p.c.TTL
	return min(p.between(ttl*time.Duration(least)/1000, ttl*time.Duration(most)/1000), p.end-t)
}

// hitClient pauses or kills a client, if one is free.
func (p *plan) hitClient(t time.Duration) bool {
	i := p.rnd.IntN(len(p.clients))
	kill := p.c.own() && p.chance(25)
	if p.clients[i] > t || t >= p.end || kill && !p.c.makes(KillClient) || !kill && !p.c.makes(PauseClient) {
		return false
	}
	f := Fault{At: t, Kind: KillClient, Client: i, Peer: -1}
	if !kill {
		f.Kind, f.For = PauseClient, p.length(t, 100, 2500)
	}
	p.clients[i] = t + f.For + settle
	p.faults = append(p.faults, f)
	return true
}

// abstaining is a node that is up and will abstain for a while, -1 for none. A master
// that gets its first replica has another replid, and counts for one that forgot: where
// it abstains already that costs no other vote.
func (p *plan) abstaining(t time.Duration) int {
	for i, sound := range p.nodes {
		if p.undone[i] < t && sound > t+noticed {
			return i
		}
	}
	return -1
}

// quarantine is how long node i abstains when it forgets.
func (p *plan) quarantine(i int) time.Duration {
	q := p.c.quarantine()
	if p.heirs[i] && !p.c.replicated() {
		q += deposedFor
	}
	return q
}

// hitNode breaks a node, if there is one that the profile allows to be broken.
func (p *plan) hitNode(t time.Duration, k trait) bool {
	var free []int
	faulty := 0
	for i, sound := range p.nodes {
		switch {
		case sound > t:
			faulty++
		case len(k.only) == 0 || slices.Contains(k.only, persistence(i)):
			free = append(free, i)
		}
	}
	if faulty >= minority(p.n) || len(free) == 0 || p.c.upsets(k.kind) && t < p.agreed || p.c.everywhere(k.kind) && faulty > 0 {
		return false
	}
	i := free[p.rnd.IntN(len(free))]
	f := Fault{At: t, Kind: k.kind, Nodes: []int{i}, Client: -1, Peer: -1, For: p.length(t, k.least, k.most)}
	switch k.kind {
	case ReplicaNowhere:
		p.heirs[i] = true
	case ReplicaPeer:
		if f.Peer = p.abstaining(t); f.Peer < 0 {
			return false
		}
		p.heirs[i] = true
		p.nodes[f.Peer] = max(p.nodes[f.Peer], t+f.For+noticed+p.quarantine(i))
	case MoveSlots:
		f.Peer = (i + 1 + p.rnd.IntN(p.n-1)) % p.n
	case Delay:
		f.Delay = p.between(5*time.Millisecond, p.c.TTL*3/4)
	case CutReply:
		f.Amount = 1 + p.rnd.IntN(200)
	case DropReplies:
		f.Amount = 1 + p.rnd.IntN(5)
	case KillEmpty:
		p.heirs[i] = false // what it was is forgotten, too
	case KillWrongClock:
		p.heirs[i] = false
		f.Offset = -p.between(2*p.c.TTL, time.Minute)
	case ClockRate:
		f.Rate = 1 + float64(1+p.rnd.IntN(4))/1000
		if p.chance(50) {
			f.Rate = 2 - f.Rate
		}
	}
	f.Faulty = f.For + settle
	if k.forgets {
		f.Faulty = f.For + noticed + p.quarantine(i)
	}
	if p.c.upsets(k.kind) {
		p.agreed = t + f.For + whole
	}
	if p.c.everywhere(k.kind) {
		f.Nodes = free
	}
	for _, i := range f.Nodes {
		p.nodes[i], p.undone[i] = t+f.Faulty, t+f.For
	}
	p.faults = append(p.faults, f)
	return true
}
