package search

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the world of the exhaustive search (search.go). The holder A is the library's own
// protocol.State. Three nodes, the network and a rival B are modelled, as in test/model/lock.pml.

const searchTick = time.Second

// searchScope bounds a search. Time has no bound, nor has the number of renewals, restarts or rivals.
type searchScope struct {
	ttls      []uint8 // in ticks, for each acquire and renewal; the last is the max TTL and the quarantine
	forgetful int     // so many nodes may restart
	refusals  bool    // nodes may refuse A, or answer with an error, at any time
}

func (s *searchScope) maxTTL() uint8 { return s.ttls[len(s.ttls)-1] }

func (s *searchScope) String() string {
	text := fmt.Sprintf("3 nodes, %d may restart, TTLs %v", s.forgetful, s.ttls)
	if s.refusals {
		text += ", refusals"
	}
	return text
}

type whoseKey uint8

const (
	nobodysKey whoseKey = iota
	keyOfA
	keyOfB
)

// searchNode is a server, and its answer on the way to A.
type searchNode struct {
	forgetful        bool
	key              whoseKey
	life, quarantine uint8 // ticks that are left
	backsB           bool

	answer      backend.Code // None, OK, Mine or Readded
	quarantined bool         // what the closing check behind the answer showed
	seq         uint32       // the round that it answers
}

type searchWorld struct {
	scope *searchScope
	now   time.Duration
	nodes [3]searchNode

	lease  protocol.State // its ttl is 0 until A begins
	leases [3]protocol.Node
	votes  [3]vote.Vote

	rivalLeft uint8 // ticks of B's validity; 0 between its attempts
}

func newSearchWorld(scope *searchScope) *searchWorld {
	w := &searchWorld{scope: scope, now: time.Hour}
	w.lease.Rules, w.lease.Nodes, w.lease.Round = locktest.Rules(), w.leases[:], vote.NewRound(locktest.Rules(), 3, w.votes[:0])
	for i := range scope.forgetful {
		w.nodes[i].forgetful = true
	}
	return w
}

func (w *searchWorld) copyFrom(other *searchWorld) {
	*w = *other //nolint:govet // one goroutine has the token's atomics
	w.lease.Nodes, w.lease.Round.Votes = w.leases[:], w.votes[:]
}

func (w *searchWorld) moment() clock.Moment {
	return clock.Moment{Instant: clock.Instant{Mono: w.now, Boot: w.now, Wall: w.now}}
}

// violation returns what must not be true of this state, or "". Two holders would take one of the two.
func (w *searchWorld) violation() string {
	now, backers := w.moment().Instant, 0
	for i := range w.nodes {
		if !w.leases[i].Backing.Lasts(now) {
			continue
		}
		backers++
		if w.nodes[i].backsB {
			return fmt.Sprintf("node %d backs both A and B", i)
		}
	}
	if w.lease.IsPromised(now) && backers < 2 {
		return "A is valid, and no majority backs it"
	}
	return ""
}

// searchStep changes a world. It returns false if it cannot happen, or ends A's token: that has no future.
type searchStep struct {
	name  string
	apply func(w *searchWorld) bool
}

func (s *searchScope) steps() []searchStep {
	steps := []searchStep{{"a tick passes", (*searchWorld).tick}, {"A takes its majority", (*searchWorld).win}, {"A asks failed nodes again", (*searchWorld).askAgain}}
	for _, ttl := range s.ttls {
		steps = append(steps,
			searchStep{fmt.Sprint("A asks, TTL ", ttl), func(w *searchWorld) bool { return w.begin(ttl) }},
			searchStep{fmt.Sprint("A renews, TTL ", ttl), func(w *searchWorld) bool { return w.renew(ttl) }},
			searchStep{fmt.Sprint("B asks, TTL ", ttl), func(w *searchWorld) bool { return w.beginRival(ttl) }})
	}
	for i := range 3 {
		name := func(what string) string { return fmt.Sprintf("node %d %s", i, what) }
		steps = append(steps,
			searchStep{name("runs A's call and answers"), func(w *searchWorld) bool { return w.runCall(i, false) }},
			searchStep{name("runs A's call twice, and the first answer is lost"), func(w *searchWorld) bool { return w.runCall(i, true) }},
			searchStep{name("is heard by A"), func(w *searchWorld) bool { return w.hear(i) }},
			searchStep{name("grants B"), func(w *searchWorld) bool { return w.grantRival(i) }},
			searchStep{name("restarts empty"), func(w *searchWorld) bool { return w.restart(i) }})
		if !s.refusals {
			continue
		}
		for _, a := range refusals {
			steps = append(steps, searchStep{name(fmt.Sprintf("refuses A: code %d, error %v", a.Code, a.Err)), func(w *searchWorld) bool { return w.refuse(i, a) }})
		}
	}
	return steps
}

func (w *searchWorld) tick() bool {
	w.now += searchTick
	w.rivalLeft -= min(w.rivalLeft, 1)
	for i := range w.nodes {
		n := &w.nodes[i]
		n.quarantine -= min(n.quarantine, 1)
		n.backsB = n.backsB && w.rivalLeft > 0
		n.life -= min(n.life, 1)
		if n.life == 0 {
			n.key = nobodysKey
		}
	}
	// A goes on for a tick past its end, as a paused process does: the library has to refuse it then.
	s := &w.lease
	if s.Phase == protocol.Held {
		return s.Validity.Left(w.moment().Instant) > -searchTick
	}
	return s.TTL == 0 || w.now-s.RoundStart.Mono <= s.TTL
}

func (w *searchWorld) begin(ttl uint8) bool {
	if w.lease.TTL != 0 {
		return false
	}
	w.lease.TTL, w.lease.RoundStart = time.Duration(ttl)*searchTick, w.moment()
	return true
}

func (w *searchWorld) win() bool {
	return w.lease.Phase == protocol.Acquiring && w.lease.Round.Verdict == vote.Won && w.lease.Win(w.moment())
}

// renew times the open round out, and begins the next.
func (w *searchWorld) renew(ttl uint8) bool {
	if !w.lease.IsAlive(w.moment().Instant) {
		return false
	}
	w.decide(w.lease.ExpireExtend())
	w.lease.BeginExtend(time.Duration(ttl)*searchTick, w.moment())
	return true
}

func (w *searchWorld) askAgain() bool { return w.lease.InFlight && w.lease.AskAgain(w.moment()) != nil }

// decide is what leaseDriver.handleExtendOutcome does to the state.
func (w *searchWorld) decide(outcome protocol.ExtendOutcome) (goesOn bool) {
	if outcome == protocol.ExtendFailed {
		w.lease.ExtendErr = diag.ErrSilent
	}
	return outcome != protocol.ExtendLost
}

// runCall runs A's newest call, which may have run before, and puts the answer on its way. With unheard, an
// earlier call whose answer was lost has just set the key.
//
// The key expires as early as it can: a TTL after the round began. A key that lives longer only refuses B, or
// turns READDED into MINE as unheard does.
func (w *searchWorld) runCall(i int, unheard bool) bool {
	n, s := &w.nodes[i], &w.lease
	if s.TTL == 0 || n.key == keyOfB || n.answer != backend.None {
		return false
	}
	n.seq, n.quarantined = s.Seq, n.quarantine > 0
	switch {
	case s.Seq == 0 && n.quarantined:
		return false // the pipeline makes no vote of it
	case s.Seq == 0:
		n.answer = backend.OK
	case n.key == keyOfA || unheard:
		n.answer = backend.Mine
	default:
		n.answer = backend.Readded
	}
	n.life = max(n.life, w.roundLeft())
	if n.life > 0 {
		n.key = keyOfA
	}
	return true
}

// roundLeft is how many ticks are left of the TTL of A's newest round.
func (w *searchWorld) roundLeft() uint8 {
	s, ttl := &w.lease, w.lease.SentTTL
	if s.Seq == 0 {
		ttl = s.TTL
	}
	return ticks(ttl - w.moment().LongestSince(s.RoundStart.Instant))
}

func (w *searchWorld) hear(i int) bool {
	n := &w.nodes[i]
	a, seq := node.Answer{Code: n.answer, Quarantined: n.quarantined}, n.seq
	n.answer, n.quarantined, n.seq = backend.None, false, 0
	switch a.Code {
	case backend.None:
		return false
	case backend.OK:
		grant := locktest.Grant()
		w.lease.RecordVote(i, &grant)
		return true
	}
	return w.decide(w.lease.RecordExtend(i, seq, &a, w.moment()))
}

// refusals are the answers that must not count. The vote is for an acquire, and the code for a renewal.
var refusals = []node.Answer{
	withCode(locktest.Refusal(), backend.Other),
	withCode(locktest.Refusal(), backend.Broken),
	withCode(trust.Failure(nil), backend.Stale),
	withCode(trust.Failure(diag.ErrSilent), backend.Error),
	withCode(trust.Failure(vote.ErrOldMaster), backend.Mine),
	withCode(trust.Failure(vote.ErrOldMaster), backend.Readded),
}

func withCode(a node.Answer, code backend.Code) node.Answer {
	a.Code = code
	return a
}

// refuse answers A's newest round, and sets no key.
func (w *searchWorld) refuse(i int, a node.Answer) bool {
	s := &w.lease
	if s.Seq > 0 {
		return w.decide(s.RecordExtend(i, s.Seq, &a, w.moment()))
	}
	if s.TTL == 0 {
		return false
	}
	s.RecordVote(i, &a)
	return true
}

func (w *searchWorld) beginRival(ttl uint8) bool {
	if w.rivalLeft > 0 {
		return false
	}
	w.rivalLeft = ttl
	return true
}

// grantRival sets B's key for as long as B relies on it, and no longer.
func (w *searchWorld) grantRival(i int) bool {
	n := &w.nodes[i]
	if w.rivalLeft == 0 || n.key != nobodysKey || n.quarantine > 0 {
		return false
	}
	n.key, n.life, n.backsB = keyOfB, w.rivalLeft, true
	return true
}

func (w *searchWorld) restart(i int) bool {
	n := &w.nodes[i]
	n.key, n.life, n.quarantine = nobodysKey, 0, w.scope.maxTTL()
	return n.forgetful
}

// ticks rounds a duration up to whole ticks; 0 for one that is over.
func ticks(d time.Duration) uint8 { return uint8(max(0, (d+searchTick-1)/searchTick)) }

func bit(b bool) uint8 {
	if b {
		return 1
	}
	return 0
}
