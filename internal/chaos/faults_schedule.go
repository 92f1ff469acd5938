package chaos

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file plans the random faults, and faults_inject.go carries them out. All choices come from one seeded generator, so a
// change in the order of its calls changes the schedule of every seed.

const (
	// firstFault leaves the clients a moment in which all is well.
	firstFault = 300 * time.Millisecond
	// reconnectTime is how long a node still counts as faulty after its fault, until the clients are back.
	reconnectTime = 500 * time.Millisecond
	// detectionTime is how long it may take until the quarantine of a node that lost data begins. The first client that
	// comes back starts it.
	detectionTime = time.Second
	// promotionTime is how long sentinels may take to replace a silent master.
	promotionTime = 3 * time.Second
	// agreementTime is how long a Cluster takes to agree on its masters again.
	agreementTime = 5 * time.Second
)

// Schedule is what goes wrong in a run, in order of time. It depends on nothing but the seed and the Config.
//
// In profile Assume most faults leave a majority of the nodes voting, because a run without grants shows nothing. That
// is an estimate, on which no verdict depends. Now and then a majority of self-hosted nodes loses its data at once,
// which only the quarantine makes safe.
func Schedule(seed uint64, c Config) []fault.Fault {
	c = c.withDefaults()
	p := &plan{
		c: c, rnd: rand.New(rand.NewPCG(seed, 0x63_68_61_6f_73)), n: c.size(), end: c.For - c.Quiet, // the constant spells "chaos"
		nodeHealthyAt: make([]time.Duration, c.size()), wasReplica: make([]bool, c.size()), clientHealthyAt: make([]time.Duration, c.Clients),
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
	c                              Config
	rnd                            *rand.Rand
	n                              int             // the number of members
	end                            time.Duration   // all is undone by then
	nodeHealthyAt, clientHealthyAt []time.Duration // when each has recovered from its faults so far
	undoneAt                       time.Duration   // when the last fault of a node is undone
	nextCommandAt                  time.Duration   // from when the user's command may harm another node
	faults                         []fault.Fault
	pending                        []trait       // kinds that have not had their turn yet
	agreedAt                       time.Duration // from when a Cluster agrees on its masters again
	grown                          bool          // a Cluster has the added master
	wasReplica                     []bool        // nodes that were a replica, and are a master again
}

func (p *plan) between(least, most time.Duration) time.Duration {
	d := least
	if most > least {
		d += time.Duration(p.rnd.Int64N(int64(most - least)))
	}
	return d.Round(time.Millisecond)
}

func (p *plan) chance(percent int) bool { return p.rnd.IntN(100) < percent }

// assume plans the faults of the profile Assume.
func (p *plan) assume() {
	// The first wipe of a majority comes early, so that a short run has one too. The others are far apart, since no
	// lock is granted during the quarantine after each.
	wipes := p.c.wipes()
	quarantine := p.c.quarantine()
	nextWipe := p.between(quarantine/2, quarantine*3/2)

	start := firstFault
	if p.c.Elections {
		start += p.c.validity()
		p.pauseAll(start)
	}

	for t := start; t < p.end; t += p.between(100*time.Millisecond, 900*time.Millisecond) {
		if p.chance(20) {
			if isPlanned := p.addClientFault(t); isPlanned {
				continue
			}
		}

		if len(wipes) == 0 || t < nextWipe {
			p.addNextNodeFault(t)
			continue
		}

		kind := wipes[p.rnd.IntN(len(wipes))]
		if isPlanned := p.wipeMajority(t, kind); isPlanned {
			nextWipe = t + p.between(10*quarantine, 14*quarantine)
		}
	}
}

// pauseAll pauses every client for longer than a lease lasts. That ends a term whoever leads, which the other faults of
// an election do only by luck.
func (p *plan) pauseAll(t time.Duration) {
	for i := range p.clientHealthyAt {
		f := fault.Fault{At: t, Kind: fault.PauseClient, Client: i, Peer: -1, For: p.length(t, 1250, 1250)}
		p.clientHealthyAt[i] = t + f.For + reconnectTime
		p.faults = append(p.faults, f)
	}
}

// wipes returns the kinds by which a majority may lose its data. One or two nodes need none, since there every fault
// hits a vote that the quorum needs. Elections get none, since they keep a majority healthy.
func (c Config) wipes() []fault.Kind {
	if c.Elections || testbed.Minority(c.size()) == 0 {
		return nil
	}
	return slices.DeleteFunc([]fault.Kind{fault.KillEmpty, fault.FlushAll, fault.KillMaster, fault.EvictAllKeys}, func(k fault.Kind) bool { return !c.makes(k) })
}

// wipeMajority makes a majority lose its data, once no other fault is on: the lock has to be held when it happens.
func (p *plan) wipeMajority(t time.Duration, kind fault.Kind) bool {
	if t < max(p.undoneAt+reconnectTime, p.agreedAt) {
		return false
	}

	f := fault.Fault{At: t, Kind: kind, Nodes: p.majority(), Client: -1, Peer: -1}
	if p.c.reconfiguresCluster(kind) {
		p.agreedAt = t + agreementTime
	}
	for _, i := range f.Nodes {
		p.nodeHealthyAt[i] = max(p.nodeHealthyAt[i], t+detectionTime+p.quarantine(i))
	}

	// Promotions take long, so a wipe by KillMaster also uses up that kind's turn in addNextNodeFault.
	p.pending = slices.DeleteFunc(p.pending, func(k trait) bool { return k.kind == kind && k.needs.promotes() == 1 })
	p.faults = append(p.faults, f)
	return true
}

func (p *plan) majority() []int { return slices.Sorted(slices.Values(p.rnd.Perm(p.n)[:p.n/2+1])) }

// addNextNodeFault plans the first pending kind that fits a node now. The kinds take turns in a random order, so that a
// run meets all of them about equally often.
func (p *plan) addNextNodeFault(t time.Duration) {
	// The next round begins while one kind is left, since that one may have to wait for others, as RemoveMaster does.
	if len(p.pending) <= 1 {
		var next []trait
		for _, k := range nodeTraits {
			if p.c.makes(k.kind) && (len(p.pending) == 0 || p.pending[0].kind != k.kind) {
				next = append(next, k)
			}
		}
		p.rnd.Shuffle(len(next), func(i, j int) { next[i], next[j] = next[j], next[i] })

		// Promotions come first. They are the reason to test replicas, and take so long that a short run has few of
		// them.
		slices.SortStableFunc(next, func(a, b trait) int { return cmp.Compare(b.needs.promotes(), a.needs.promotes()) })
		p.pending = append(p.pending, next...)
	}

	for i, k := range p.pending {
		grown, possible := resize(k.kind, p.grown)
		if !possible {
			continue
		}
		if isPlanned := p.addNodeFault(t, k); isPlanned {
			p.pending = slices.Delete(p.pending, i, i+1)
			p.grown = grown
			return
		}
		if p.c.affectsAllVotes(k.kind) {
			// This kind needs all nodes healthy, which they would never be if other faults went ahead of it.
			return
		}
	}
}

// beyond plans the faults of the other profiles, each on a majority of the nodes.
func (p *plan) beyond() {
	kinds := slices.DeleteFunc(p.c.beyondKinds(), func(k fault.Kind) bool { return k == fault.ClockForward && p.c.noClocks })
	if len(kinds) == 0 {
		return
	}

	t := firstFault + p.c.validity()/2
	for i := 0; t < p.end; i++ {
		f := fault.Fault{At: t, Kind: kinds[i%len(kinds)], Nodes: p.majority(), Client: -1, Peer: -1}
		switch f.Kind {
		case fault.ClockForward:
			f.Offset = 2 * p.c.TTL
		case fault.LaggingReplica:
			// The fault lasts until the replica is promoted, and the next one waits until the servers agree again.
			f.For = promotionTime
			t += promotionTime + agreementTime
		}
		p.faults = append(p.faults, f)

		if p.chance(30) {
			p.addClientFault(t + 100*time.Millisecond)
		}
		t += p.between(1200*time.Millisecond, 2200*time.Millisecond)
	}

	slices.SortStableFunc(p.faults, func(a, b fault.Fault) int { return cmp.Compare(a.At, b.At) })
}

// length draws the length of a fault that begins at t, between least and most thousandths of a lease's validity. The
// fault-free end cuts it short.
func (p *plan) length(t time.Duration, least, most int) time.Duration {
	ttl := p.c.validity()
	return min(p.between(ttl*time.Duration(least)/1000, ttl*time.Duration(most)/1000), p.end-t)
}

// addClientFault plans a pause or a kill of a random client, and reports whether that was possible.
func (p *plan) addClientFault(t time.Duration) bool {
	i := p.rnd.IntN(len(p.clientHealthyAt))
	kind := fault.PauseClient
	if p.c.isSelfHosted() && p.chance(25) {
		kind = fault.KillClient
	}
	if p.clientHealthyAt[i] > t || t >= p.end || !p.c.makes(kind) {
		return false
	}

	f := fault.Fault{At: t, Kind: kind, Client: i, Peer: -1}
	if kind == fault.PauseClient {
		f.For = p.length(t, 100, 2500)
	}
	p.clientHealthyAt[i] = t + f.For + reconnectTime
	p.faults = append(p.faults, f)
	return true
}

// quarantine is how long node i does not vote after it has lost data. A plain server that has been a replica looks
// promoted, and so gets the longer quarantine of a failover.
func (p *plan) quarantine(i int) time.Duration {
	q := p.c.quarantine()
	if p.wasReplica[i] && !p.c.replicated() {
		q += trust.DeposedFor
	}
	return q
}

// addNodeFault plans a fault of a healthy node, unless that is likely to cost the quorum. It reports whether it has.
func (p *plan) addNodeFault(t time.Duration, k trait) bool {
	var free []int
	faulty := 0
	for i, healthyAt := range p.nodeHealthyAt {
		switch {
		case healthyAt > t:
			faulty++
		case len(k.only) == 0 || slices.Contains(k.only, persistence(i)):
			free = append(free, i)
		}
	}

	// One or two nodes have no minority to spare, but still get one fault at a time.
	switch {
	case faulty >= max(1, testbed.Minority(p.n)), len(free) == 0:
		return false
	case p.c.reconfiguresCluster(k.kind) && t < p.agreedAt, p.c.affectsAllVotes(k.kind) && faulty > 0, k.kind.IsByCommand() && t < p.nextCommandAt:
		return false
	}

	i := free[p.rnd.IntN(len(free))]
	f := fault.Fault{At: t, Kind: k.kind, Nodes: []int{i}, Client: -1, Peer: -1, For: p.length(t, k.least, k.most)}
	p.detail(&f, i)

	healthyAt := t + f.For + reconnectTime
	if k.quarantines {
		healthyAt = t + f.For + detectionTime + p.quarantine(i)
	}
	if testbed.Minority(p.n) == 0 {
		healthyAt += p.c.validity() // the fault has cost the quorum, and the clients need time for grants
	}

	switch {
	case p.c.reconfiguresCluster(k.kind):
		p.agreedAt = t + f.For + agreementTime
	case k.kind == fault.CommandKill:
		p.nextCommandAt = t + f.For + detectionTime + p.c.othersQuarantine()
	case k.kind == fault.CommandStop:
		p.nextCommandAt = healthyAt
	}

	// EvictVolatile goes to all healthy nodes. On a minority it would not test cache mode, since the lock survives that
	// without a ledger.
	if p.c.affectsAllVotes(k.kind) || k.kind == fault.EvictVolatile {
		f.Nodes = free
	}
	for _, i := range f.Nodes {
		p.nodeHealthyAt[i] = healthyAt
	}
	p.undoneAt = max(p.undoneAt, t+f.For)
	p.faults = append(p.faults, f)
	return true
}

// detail chooses what else a fault of node i needs.
func (p *plan) detail(f *fault.Fault, i int) {
	other := func() int { return (i + 1 + p.rnd.IntN(p.n-1)) % p.n }
	if isOfTheNetwork(f.Kind) && p.chance(50) {
		f.OneSide = true
		f.Client = p.rnd.IntN(len(p.clientHealthyAt))
	}

	switch f.Kind {
	case fault.ReplicaNowhere:
		p.wasReplica[i] = true
	case fault.ReplicaPeer:
		p.wasReplica[i] = true
		f.Peer = other()
	case fault.MoveSlots:
		f.Peer = other()
	case fault.Delay:
		f.Delay = p.between(5*time.Millisecond, p.c.validity()*3/4)
	case fault.CutReply:
		f.Amount = 1 + p.rnd.IntN(200)
	case fault.DropReplies:
		f.Amount = 1 + p.rnd.IntN(5)
	case fault.KillEmpty:
		p.wasReplica[i] = false // an empty server no longer shows that it was a replica
	case fault.KillWrongClock:
		p.wasReplica[i] = false
		f.Offset = -p.between(2*p.c.validity(), time.Minute)
	case fault.ClockRate:
		// The rate is off by at most 0.4 %, so that any two clocks stay within the 1 % that the lock assumes.
		f.Rate = 1 + float64(1+p.rnd.IntN(4))/1000
		if p.chance(50) {
			f.Rate = 2 - f.Rate
		}
	}
}
