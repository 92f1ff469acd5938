package chaos

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the steps of which the scripts of scenarios are made.

// errViolated ends a script, since a rule is broken.
var errViolated = errors.New("a rule is broken")

// errSignalMissed is a holder that has worked on while it should have been paused or dead.
var errSignalMissed = nothingShown("the fault missed the holder, which worked on; signals reach only the program's process group, and no container")

// scenarioPlay is one play of a scenario. Only the goroutine of its script uses it.
type scenarioPlay struct {
	attempt
	r *run

	endSetupFault func()     // ends the fault under which the lock is acquired
	ends          []func()   // undo all that was begun; each may be called again
	lasting       int        // how many of the first ends belong to no fault, and stay on in the ending
	mayExit       []*process // the copies that a fault has affected, and that may give up
	hit           *process   // the copy with which the ending is played; nil if the play has none, or has had it
	outage        *outage    // nil unless a minority of the servers is away

	firstFaultAt time.Duration     // when the first of the scenario's own faults began; 0 before that
	acquired     acquiredTTLs      // nil unless the script has seen an undisturbed acquire
	requests     []*sweep.Recorder // by client; nil unless the scenario has recordsRequests

	isOnMinority   bool // the swept client was stopped on fewer servers than a majority
	isBlocked      bool // the swept client has left a key without the TTL that it normally has
	isKeptByACopy  bool // the lock came free when the old copies were ended
	isEndingLate   bool // the turn of the ending came only after the test had started a new copy
	hasAddedWaiter bool

	violations []judge.Violation // the violations that the order of the lines does not show
	note       string            // for the row of a pass, which also says what was left untested
	clue       string            // for the row of a violation
}

func (s *scenarioPlay) now() time.Duration { return s.r.clock.Now() }

// patience is how long a lock may take to pass on.
func (s *scenarioPlay) patience() time.Duration { return s.ttl + s.r.c.quarantine() + startUp }

// holder returns the index of the client whose hold the fault is aimed at.
func (s *scenarioPlay) holder() int { return indexOfClient(s.target.Client) }

// setTarget makes h the hold that the next fault meets, and forgets the times of the last fault.
func (s *scenarioPlay) setTarget(h worklog.Hold) {
	s.attempt = attempt{ttl: s.ttl, target: h, holds: s.holds, isRenewing: s.isRenewing}
}

// readLog takes in all that the clients have written so far.
func (s *scenarioPlay) readLog() {
	s.r.workLog.catchUp()
	s.update(s.r.workLog.holds())
}

// await follows the log until isDone reports true. An error ends the script.
func (s *scenarioPlay) await(ctx context.Context, isDone func() bool) error {
	for {
		s.readLog()
		switch {
		case s.r.workLog.hasViolation():
			return errViolated
		case s.ignoresSignal():
			return errSignalMissed
		case isDone():
			return nil
		}

		if err := runclock.Sleep(ctx, 3*pollInterval); err != nil {
			return err
		}
	}
}

// watchFor follows the log for a time.
func (s *scenarioPlay) watchFor(ctx context.Context, length time.Duration) error {
	end := s.now() + length
	return s.await(ctx, func() bool { return s.now() >= end })
}

// deferEnd has end called when the play ends, unless the script calls the returned function before.
func (s *scenarioPlay) deferEnd(end func()) func() {
	end = sync.OnceFunc(end)
	s.ends = append(s.ends, end)
	return end
}

// endAll ends what a script has left on, the latest first.
func endAll(ends []func()) {
	for _, end := range slices.Backward(ends) {
		end()
	}
}

// inject begins a fault. A copy that the fault is aimed at may exit from then on.
func (s *scenarioPlay) inject(ctx context.Context, f fault.Fault) (end func()) {
	if len(f.Nodes) == 0 || f.OneSide {
		s.allowExit(f.Client)
	}
	return s.deferEnd(s.r.beginFault(ctx, &f))
}

func (s *scenarioPlay) allowExit(client int) {
	s.mayExit = append(s.mayExit, s.r.clients.allowExit(client))
}

// gates returns the gate for each proxy of a client.
type gates = func(server int) faultproxy.Gate

// addGates gives each proxy of a client the gate for its server, until the play ends.
func (s *scenarioPlay) addGates(client int, gate gates) {
	for i, m := range s.r.testbed.Members {
		g := gate(i)
		m.Proxies.OnSide(s.r.c.sideOf(client), func(p *faultproxy.Proxy) { s.deferEnd(p.AddGate(g)) })
	}
}

// injectAtHolder makes the fault of the scenario, at the holder.
func (s *scenarioPlay) injectAtHolder(ctx context.Context, f fault.Fault) (end func()) {
	s.noteFault()
	f.Client = s.holder()
	s.fault = f.Kind
	s.began = s.now()

	undo := s.inject(ctx, f)
	s.hit = s.r.clients.current(f.Client) // after a kill, its replacement
	return func() {
		undo()
		s.ended = s.now()
	}
}

func (s *scenarioPlay) noteFault() { s.firstFaultAt = cmp.Or(s.firstFaultAt, s.now()) }

// rivals returns the copies other than the holder that still run.
func (s *scenarioPlay) rivals() (clients []int) {
	for i := range s.r.c.Clients {
		if i != s.holder() && !s.r.clients.current(i).hasEnded() {
			clients = append(clients, i)
		}
	}
	return clients
}

// pauseUnrecorded pauses copies to put events into order. No story tells of that pause, so it must not cost a lease.
func (s *scenarioPlay) pauseUnrecorded(clients ...int) (resume func()) {
	var paused []*process
	for _, i := range clients {
		p := s.r.clients.current(i)
		_ = p.pause()
		paused = append(paused, p)
	}

	return s.deferEnd(func() {
		for _, p := range paused {
			p.resume()
		}
	})
}

// awaitHolder aims at the first hold.
func (s *scenarioPlay) awaitHolder(ctx context.Context) error {
	first, err := s.r.awaitHolder(ctx)
	if err != nil {
		return err
	}
	s.setTarget(first)
	s.r.c.onStarted()

	// An overlap shows only if one of its two holds has three lines or more, since a hold's last line is ignored.
	spans := func() bool { return slices.ContainsFunc(s.holds, worklog.Hold.Spans) }
	end := s.now() + s.ttl
	if err := s.await(ctx, func() bool { return spans() || s.now() > end }); err != nil || spans() {
		return err
	}
	return nothingShown(sparseLog)
}

// targetRival makes the rival's hold the one that the next fault meets.
func (s *scenarioPlay) targetRival() {
	rival, _ := s.rival()
	s.setTarget(rival)
}

// targetLastHold makes the newest hold the target, unless that began before it.
func (s *scenarioPlay) targetLastHold() {
	if n := len(s.holds); n > 0 && s.holds[n-1].First > s.target.First {
		s.setTarget(s.holds[n-1])
	}
}

// awaitWaiter aims at a hold that has just begun, while a rival asks for the lock. If none is heard at the first hold, it
// may still be starting, so the second is tried. There the rival may rest after its own hold, so that holder is killed.
// The third hold is taken in any case, since a waiter may block without asking until the fault wakes it.
func (s *scenarioPlay) awaitWaiter(ctx context.Context) (isHeard bool, err error) {
	if !s.r.c.isSelfHosted() && s.r.c.bypassesProxies() {
		// Requests cannot be heard here: a user's nodes are watched only at the proxies.
		return false, nil
	}
	if err := s.learnKeys(ctx); err != nil {
		return false, err
	}

	for _, moveOn := range []func(context.Context) error{s.awaitNextHold, s.replaceHolder} {
		isHeard, err = s.hearWaiter(ctx)
		if isHeard || err != nil || s.r.locksElsewhere {
			return isHeard, err
		}
		if err := moveOn(ctx); err != nil {
			return false, err
		}
	}
	return false, nil
}

// learnKeys finds the names of the lock's keys. If that has taken a long scan, it aims at the next hold.
func (s *scenarioPlay) learnKeys(ctx context.Context) error {
	if !s.r.testbed.HasUserNodes {
		return nil
	}

	began := s.now()
	s.r.keys.Scan(ctx, s.target.Lock)
	if s.now() < began+s.r.c.validity()/10 {
		return nil
	}

	// Too much of this lease is over for a fault within it.
	s.readLog()
	s.targetLastHold()
	return s.awaitNextHold(ctx)
}

// awaitNextHold aims at the next hold, of whichever client. A holder that does not release is killed.
func (s *scenarioPlay) awaitNextHold(ctx context.Context) error {
	if err := s.await(ctx, func() bool { return s.hasNext() || s.isEndless() || s.now() > s.target.Last+s.patience() }); err != nil {
		return err
	}

	next, came := s.next()
	if !came {
		return s.replaceHolder(ctx)
	}
	s.setTarget(next)
	return nil
}

// replaceHolder kills the holder, and aims at the next hold.
func (s *scenarioPlay) replaceHolder(ctx context.Context) error {
	s.inject(ctx, fault.Fault{Kind: fault.KillClient, Client: s.holder()})()
	if err := s.awaitRival(ctx); err != nil {
		return err
	}
	s.targetRival()
	return nil
}

// hearWaiter pauses the holder until the servers have had a request for its keys, for at most a quarter of its lease.
func (s *scenarioPlay) hearWaiter(ctx context.Context) (bool, error) {
	keys := s.r.keys.Scan(ctx, s.target.Lock).OfLock(s.target.Lock, s.latestExpiry())

	// With the holder paused and its last requests delivered, any request for the keys is a rival's.
	s.allowExit(s.holder())
	defer s.pauseUnrecorded(s.holder())()
	_ = runclock.Sleep(ctx, 2*pollInterval)
	waiters := s.r.keys.Listen(ctx, keys, false)
	defer waiters.Close()

	end := s.now() + s.r.c.validity()/4
	isHeard := func() bool {
		// A waiter that blocks has asked earlier, and is silent now. A rival that rests after a hold of its own looks
		// the same, so earlier requests count only until the lock has changed hands.
		isBlocking := s.hasWaiter(keys) && !s.hasPassed()
		return waiters.HeardAt() != 0 || isBlocking
	}
	err := s.await(ctx, func() bool { return isHeard() || s.now() > end })
	return isHeard(), err
}

// latestExpiry is when a key that has the TTL of $CHAOS_TTL now expires, with room for rounding.
func (s *scenarioPlay) latestExpiry() time.Duration { return s.now() + s.ttl*21/20 }

// findKeys returns all keys of the clients, and those of the target hold. The rivals must stand still.
func (s *scenarioPlay) findKeys(ctx context.Context) (all, ofHold lockkeys.Keys, err error) {
	all = s.r.keys.Scan(ctx, s.target.Lock)
	ofHold = all.OfLock(s.target.Lock, s.latestExpiry())

	// Two more lines prove that the hold was still on when the keys were read. A single line would not, since the
	// holder may have checked its lease for that line before.
	s.readLog()
	lines := s.target.Lines
	end := s.now() + s.ttl/3
	isProven := func() bool { return s.target.Lines >= lines+2 }
	if err := s.await(ctx, func() bool { return isProven() || s.now() > end }); err != nil || isProven() {
		return all, ofHold, err
	}
	return nil, nil, missedByChance("the fault missed the hold, which logged no more steps; hold the lock for $CHAOS_HOLD seconds, and write a line about every 20 ms")
}

// watchHandover watches from the end of the fault until a rival has held the lock for a while.
func (s *scenarioPlay) watchHandover(ctx context.Context) error {
	s.ended = max(s.ended, s.now())
	if err := s.awaitRival(ctx); err != nil {
		return err
	}

	if err := s.await(ctx, func() bool { return s.isComplete(s.now()) }); err != nil {
		return err
	}
	return s.checkLongHold()
}

// reportViolation ends a script with a violation that the order of the lines does not show.
func (s *scenarioPlay) reportViolation(rule string, at time.Duration, text string, holds ...worklog.Hold) error {
	v := judge.Violation{Rule: rule, Name: s.target.Lock, At: at, Text: text}
	for _, h := range holds {
		v.Ops = append(v.Ops, h.Acquire())
	}
	s.violations = append(s.violations, v)
	return errViolated
}
