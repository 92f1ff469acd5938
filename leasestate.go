package redlock

import (
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is the state of one attempt and, if it wins, of the lease that it becomes, up to its loss.
// The methods of leaseState, here and in other files, are step functions: (state, answer or instant) →
// (state, what to send). They know no goroutine, channel or clock. An owner drives them, and so does the simulator.

type leasePhase uint8

const (
	phaseAcquiring leasePhase = iota
	phaseFailed               // the attempt did not win
	phaseHeld
	phaseLost      // ended by itself; what it left on the nodes was freed
	phaseLeft      // ended by max hold or Close: the keys are left to their TTL or to Release
	phaseReleasing // a Release is out
	phaseUnfreed   // a Release found no majority: the deletes are owed, and may be tried again
	phaseReleased
)

// nodeLease is what a lease knows of one node.
type nodeLease struct {
	backing   backing
	confirmed bool         // it said OK or MINE, and that counted, in the last round that succeeded
	owed      bool         // a delete of ours may reach it late, so Gone proves nothing
	code      backend.Code // what it said in the round that is out
	counted   bool         // its answer to the extend round that is out counts
	readdedIn uint32       // the round that was out when it reported a key that somebody had deleted; 0 for none
	err       error        // why it said nothing that counts
	server    *string      // which master of a Cluster said it; nil for a server of its own
}

// backing is the time for which a token may rely on one node: from the start of a round in which the
// node's answer counted, for that round's TTL less the drift. Exclusion rests on one lemma: no node
// backs two conflicting tokens at once (docs/safety.md).
type backing struct {
	from   clock.Instant
	length time.Duration
}

// lasts reports whether the node still backs the token.
func (b backing) lasts(now clock.Instant) bool { return now.Since(b.from) < b.length }

// end is when the backing ends, on the monotonic clock.
func (b backing) end() time.Duration { return b.from.Mono + b.length }

// leaseState is the state of one attempt, and of the lease that it becomes.
type leaseState struct {
	node.Token
	fence    *fenceState    // nil without WithFencing
	place    *waiters.Place // nil without WithFair
	drift    Drift
	ttl      time.Duration
	phase    leasePhase
	inFlight bool         // the extend or release round that was sent last is not decided
	seq      uint32       // …its number
	from     clock.Moment // T0 of the acquire, then of the extend round that was sent last: before the first byte went out
	nodes    []nodeLease

	// Acquiring.
	round       round
	quarantines []time.Duration // what is left of the nodes' quarantines

	// Held.
	valid    validity
	since    clock.Instant // when the lease was won, or handed over
	gen      uint32        // which Lease owns it: one more with every hand-over
	handed   int32         // hand-overs in a row
	fails    int32         // extend rounds that failed since the last one that succeeded
	sentTTL  time.Duration
	renewErr error

	// The end.
	lost *LostError
}

// voted takes a node's answer to the acquire.
func (s *leaseState) voted(i int, a *node.Answer) verdict {
	if s.phase == phaseAcquiring {
		s.nodes[i].err, s.nodes[i].code = a.Err, a.Code
		if a.Left > 0 {
			s.quarantines = append(s.quarantines, a.Left)
		}
	}
	if s.place != nil {
		s.place.Told(i, a)
	}
	v := a.Vote
	if v == vote.Granted && s.twin(i, a.Server) {
		v, s.nodes[i].err = vote.Misconfigured, errTwin
	}
	if v == vote.Granted {
		s.nodes[i].confirmed, s.nodes[i].server = true, masterOf(a.Server)
		if s.seq == 0 { // after that s.from is the start of a renewal, which this node may never get
			s.recordBacking(i, s.ttl)
		}
	}
	if s.fence != nil {
		return s.weigh(i, v, a)
	}
	return s.round.cast(i, v)
}

// recordBacking notes that the answer of node i counted in the round that began at s.from. A shorter TTL
// shortens nothing, as on the node.
func (s *leaseState) recordBacking(i int, ttl time.Duration) {
	v := s.validFrom(s.from, ttl)
	if n := &s.nodes[i]; n.backing.length == 0 || v.end() > n.backing.end() {
		n.backing = backing{v.from.Instant, v.length}
	}
}

// backingLead is how long before the end of a node's backing the last renewal for it is sent.
func (s *leaseState) backingLead() time.Duration { return s.ttl / 20 }

// beforeBackingEnds returns at, or an earlier time at which a renewal can still reach a node that has missed
// the last ones. A node that is back from a restart counts in its quarantine only while its backing lasts.
func (s *leaseState) beforeBackingEnds(at time.Duration) time.Duration {
	for i := range s.nodes {
		if last := s.nodes[i].backing.end() - s.backingLead(); last > s.from.Mono+s.backingLead() {
			at = min(at, last)
		}
	}
	return at
}

// isLastChance reports whether a renewal that is sent now is the last one before some node's backing ends.
func (s *leaseState) isLastChance(now clock.Instant) bool {
	for i := range s.nodes {
		if b := s.nodes[i].backing; b.lasts(now) && b.end() <= now.Mono+2*s.backingLead() {
			return true
		}
	}
	return false
}

// won makes a lease of an attempt with a majority. False: the validity had
// ended by then, and the attempt is to be undone like any other that failed.
func (s *leaseState) won(now clock.Moment) bool {
	from := s.from
	s.valid = s.validFrom(from, s.ttl)
	s.since = now.Instant
	if s.valid.left(now.Instant) <= 0 || s.stale(now.Instant) {
		s.phase = phaseFailed
		return false
	}
	s.phase = phaseHeld
	return true
}

// validFrom is the validity of a round that began at from.
func (s *leaseState) validFrom(from clock.Moment, ttl time.Duration) validity {
	return validFrom(from, ttl, s.drift)
}

// undoes says whether an attempt that failed, or a lease that was lost, has to be
// undone on a node: on every one that was ever sent it, also where no answer came
// (hazard H1), but for those that answered HELD and were sent nothing since. A repeated
// acquire is not answered HELD for a key of its own (hazard H5). An extend may have brought the key
// there later.
func (s *leaseState) undoes(i int) bool {
	extended := s.seq > 0
	return extended || s.round.votes[i] != vote.Held
}

// nodeErrors gathers what the nodes said that is no vote.
func (s *leaseState) nodeErrors(op string, names []string) *multierror.Error {
	var all *multierror.Error
	for i := range s.nodes {
		if err := s.nodes[i].err; err != nil {
			all = appendNode(all, names[i], op, err)
		}
	}
	return all
}

// alive says whether a holder may rely on the lease at this instant: the
// Context is done the margin before the validity ends (promise P6).
func (s *leaseState) alive(now clock.Instant) bool {
	return s.phase == phaseHeld && s.valid.left(now) > s.margin()
}

// margin is how much before the end of the validity the Context is done.
func (s *leaseState) margin() time.Duration {
	return margin(s.ttl)
}

// end makes the lease lost. It is told once. If its time ran out, its keys stay (Lasting) until the
// validity has ended: its holder was told Until, which is later than the end of the Context by the
// margin, and nobody else may have the name before that instant.
func (s *leaseState) end(reason LostReason, names []string) *LostError {
	if s.lost == nil {
		s.lost = &LostError{
			Names: s.names(), Reason: reason, Until: s.valid.until(),
			Nodes: s.nodeErrors("extend", names),
		}
	}
	s.phase = phaseLost
	if reason == LostMaxHold || reason == LostClosed {
		s.phase = phaseLeft
	}
	ranOut := reason == LostExpired || reason == LostNoQuorum
	s.Lasting.Store(ranOut)
	s.Over.Store(true)
	s.inFlight = false
	return s.lost
}

// promised says whether nobody else may hold the name at this instant, as far as the
// holder was told.
func (s *leaseState) promised(now clock.Instant) bool {
	return (s.phase == phaseHeld || s.Lasting.Load()) && s.valid.left(now) > 0
}

// twin says that another vote of this round was answered by the same server. A
// quorum of votes on one server would be lost with it, and two votes of a
// Cluster may come to lie on one when slots are moved (hazards H17, H19).
func (s *leaseState) twin(i int, server string) bool {
	if server == "" {
		return false
	}
	for j := range s.nodes {
		if other := s.nodes[j].server; j != i && other != nil && *other == server {
			return true
		}
	}
	return false
}

// masterOf is what a lease keeps of the master of a Cluster that answered: nothing for
// a server of its own.
func masterOf(server string) *string {
	if server == "" {
		return nil
	}
	kept := server
	return &kept
}

var errTwin error = diag.Wrong("vote", "", "comes from the same master of the Cluster as another vote for this name, so only one of them counts; "+
	"spread the slots evenly over the masters, in order (redis-cli --cluster rebalance), or ask for fewer votes")

// news is what follows from a change to a lease. Whoever holds its mutex notes it, and
// tells it once the mutex is free.
type news struct {
	lost    *LostError    // why the lease ended by itself; nil where it did not
	held    time.Duration // …after what time
	free    bool          // what it left on the nodes is to be freed now
	over    bool          // the next one in line may have the name
	renewed *RenewEvent   // a round of its renewal
}

// tell acts on news. The mutex is not held.
func (o *owner) tell(n *news) {
	if n.free {
		o.undo()
	}
	if n.free || n.over {
		o.l.lines.Ended(&o.inLine, false)
	}
	if n.lost != nil {
		o.l.tellLost(LostEvent{Names: n.lost.Names, Err: n.lost, Held: n.held})
	}
	if n.renewed != nil {
		o.l.tellRenewed(*n.renewed)
	}
}

// expiry is why a lease ends whose validity is over.
func (o *owner) expiry() LostReason {
	if o.state.fails > 0 || o.state.inFlight {
		return LostNoQuorum
	}
	return LostExpired
}

// end ends the lease, once, and its Contexts. The mutex is held. Except after max hold
// and Close, where the holder may still work under the key, what it left on the nodes is
// freed: at once where the nodes said that it is gone, and by the scheduler's look at the
// end of the validity where its time ran out.
func (o *owner) end(reason LostReason) (n news) {
	s := &o.state
	if s.phase != phaseHeld {
		return n
	}
	now := clock.Quick(o.l.settings.clock)
	n.lost, n.held = s.end(reason, o.l.nodes.Names), now.Mono-s.since.Mono
	o.cancelAll(n.lost)
	o.wakeExtenders()
	if s.Lasting.Load() {
		o.l.sched.Set(&o.due, s.valid.end(), s.valid.end())
		return n
	}
	o.l.sched.Drop(&o.due)
	n.free, n.over = s.phase == phaseLost, s.phase == phaseLeft
	return n
}

// Expire ends the lease if its time is up, and says whether it did.
func (o *owner) Expire(now clock.Moment) bool {
	var n news
	o.mu.Lock()
	switch s := &o.state; {
	case s.phase != phaseHeld:
	case s.valid.left(now.Instant) <= s.margin():
		n = o.end(o.expiry())
	case o.maxHold > 0 && now.Since(s.since) >= o.maxHold:
		n = o.end(LostMaxHold)
	}
	o.mu.Unlock()
	o.tell(&n)
	return n.lost != nil
}

// lasted is the scheduler's look at a lease that is over: whether what it left is to be
// freed now, since the time is over that its holder was promised. The mutex is held.
func (o *owner) lasted(now clock.Moment) (free bool) {
	s := &o.state
	if s.Lasting.Load() && s.valid.left(now.Instant) > 0 {
		o.l.sched.Set(&o.due, s.valid.end(), s.valid.end())
		return false
	}
	o.l.sched.Drop(&o.due)
	return s.Lasting.Swap(false)
}

// check finds out, from the clock, whether the lease still stands: timers may
// be late, the clock is not.
func (o *owner) check(gen uint32) error {
	o.mu.Lock()
	n, err := o.checked(gen)
	o.mu.Unlock()
	o.tell(&n)
	return err
}

// checked is check under the mutex.
func (o *owner) checked(gen uint32) (n news, err error) {
	s := &o.state
	if gen != s.gen {
		return n, ErrReleased
	}
	if s.phase == phaseHeld {
		if s.alive(clock.Read(o.l.settings.clock).Instant) {
			return n, nil
		}
		n = o.end(o.expiry())
	}
	if s.lost != nil {
		return n, s.lost
	}
	return n, ErrReleased
}
