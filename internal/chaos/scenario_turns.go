package chaos

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file waits until the lock comes to a certain copy. If it does not come, scenario_progress.go finds out why.

// turn is a hold that the test waits for.
type turn struct {
	copies []*process    // one of which is to hold the lock
	from   time.Duration // earlier work does not count
	isLong bool          // the work must last for [attempt.longTurn]
}

func (t turn) has(copyName string) bool {
	return slices.ContainsFunc(t.copies, func(p *process) bool { return p.name == copyName })
}

// client returns the client whose proxies and settings a new copy gets, if it is to stand in for the turn's copies.
func (t turn) client() int { return t.copies[0].client }

// hasNoCopyLeft reports whether all the turn's copies have ended.
func (t turn) hasNoCopyLeft() bool {
	return !slices.ContainsFunc(t.copies, func(p *process) bool { return !p.hasEnded() })
}

// longTurn is how long the program can be expected to hold the lock. One that does not renew has to stop before the TTL.
func (a *attempt) longTurn() time.Duration {
	if a.isRenewing || a.longest() > a.ttl {
		return a.ttl
	}
	return a.ttl / 2
}

func (a *attempt) lengthOf(t turn) time.Duration {
	if t.isLong {
		return a.longTurn()
	}
	return 0
}

// holdFor returns the first hold that gives a copy its turn.
func (a *attempt) holdFor(t turn) (worklog.Hold, bool) {
	length := a.lengthOf(t)
	for _, h := range a.holds {
		if t.has(h.Client) && h.Proven-max(h.First, t.from) >= length {
			return h, true
		}
	}
	return worklog.Hold{}, false
}

func (a *attempt) hasHad(t turn) bool {
	_, has := a.holdFor(t)
	return has
}

// holdsOf returns the holds of a copy that had a line at a time, or later.
func (a *attempt) holdsOf(copyName string, since time.Duration) []worklog.Hold {
	return slices.DeleteFunc(slices.Clone(a.holds), func(h worklog.Hold) bool { return h.Client != copyName || h.Last < since })
}

// lastLineOf returns when one of the copies has last worked, or 0.
func (a *attempt) lastLineOf(copies ...*process) (last time.Duration) {
	for _, p := range copies {
		for _, h := range a.holdsOf(p.name, last) {
			last = max(last, h.Last)
		}
	}
	return last
}

// keepsTheLock reports whether a copy has left the others no turn since a time: it holds the lock for the second time, or
// does not end its hold.
func (a *attempt) keepsTheLock(copyName string, since time.Duration) bool {
	holds := a.holdsOf(copyName, since)
	return len(holds) > 1 || slices.ContainsFunc(holds, a.isEndlessHold)
}

// awaitTurn returns nil when one of the turn's copies has had it. A lock need not be fair, so another copy that keeps the lock
// is killed. A copy may give up after a fault, and the turn then goes to its replacement.
func (s *scenarioPlay) awaitTurn(ctx context.Context, t *turn) error {
	since := s.now()
	for {
		var keeper *process
		err := s.await(ctx, func() bool {
			others := s.competitorsOf(t.copies...)
			if i := slices.IndexFunc(others, func(p *process) bool { return s.keepsTheLock(p.name, t.from) }); i >= 0 {
				keeper = others[i]
			}

			// The patience counts from the last line of the others, since the turn cannot come before.
			since = max(since, s.lastLineOf(others...))
			return s.hasHad(*t) || keeper != nil || t.hasNoCopyLeft() || s.now() > since+s.patience()+s.lengthOf(*t)
		})

		switch {
		case err != nil || s.hasHad(*t):
			return err
		case keeper != nil:
			// Its replacement could take the lock in the same way, so it starts to compete only after the turn.
			defer s.retire(ctx, keeper)()
		case t.hasNoCopyLeft():
			replacement, err := s.replacementOf(t.copies[0])
			if err != nil {
				return err
			}
			t.copies = []*process{replacement}
		default:
			return s.explainStandstill(ctx, *t)
		}
		since = s.now()
	}
}

// competitorsOf returns the copies that run, and are none of the given ones.
func (s *scenarioPlay) competitorsOf(copies ...*process) []*process {
	return slices.DeleteFunc(s.r.clients.processes(), func(p *process) bool {
		return p.hasEnded() || p.isPaused.Load() || slices.Contains(copies, p)
	})
}

// retire kills a copy. Its replacement stands still until resume is called.
func (s *scenarioPlay) retire(ctx context.Context, p *process) (resume func()) {
	if s.r.clients.current(p.client) != p { // a newer copy runs beside it already
		s.r.clients.kill(p)
		return func() {}
	}

	s.inject(ctx, fault.Fault{Kind: fault.KillClient, Client: p.client})()
	return s.pauseUnrecorded(p.client)
}

// replacementOf returns the copy that runs in the place of one that has ended, and starts it if there is none.
func (s *scenarioPlay) replacementOf(p *process) (*process, error) {
	if current := s.r.clients.current(p.client); !current.hasEnded() {
		return current, nil
	}

	replacement, err := s.r.clients.start(p.client)
	if err != nil {
		return nil, nothingShownWithoutCopy(err)
	}
	return replacement, nil
}

// turnOfOthers returns the turn of any copy but one.
func (s *scenarioPlay) turnOfOthers(copyName string, from time.Duration) turn {
	t := turn{from: from}
	for _, p := range s.r.clients.processes() {
		// A copy that has given up stays in the list, so that it is replaced if no other runs.
		isCandidate := p == s.r.clients.current(p.client) || !p.hasEnded()
		if isCandidate && p.name != copyName {
			t.copies = append(t.copies, p)
		}
	}

	// The first copy decides which proxies a new one gets, and those of the excluded copy may have a fault.
	isOnItsSide := func(p *process) bool { return p.client == indexOfClient(copyName) }
	sharing := slices.DeleteFunc(slices.Clone(t.copies), func(p *process) bool { return !isOnItsSide(p) })
	t.copies = append(slices.DeleteFunc(t.copies, isOnItsSide), sharing...)
	return t
}

// awaitRival returns when another copy than the holder has acquired the lock.
func (s *scenarioPlay) awaitRival(ctx context.Context) error {
	s.readLog()
	if s.hasRival() {
		return nil
	}

	t := s.turnOfOthers(s.target.Client, s.target.First)
	return s.awaitTurn(ctx, &t)
}
