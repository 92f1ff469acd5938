package chaos

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the ending that all scenarios share.

// playEnding ends all faults, and lets the copy that they have hit hold the lock again, for longer than a TTL. A fault may have
// left that copy unable to acquire, to renew or to release, so another copy waits meanwhile, and must get its turn too.
func (s *scenarioPlay) playEnding(ctx context.Context) error {
	if s.hit == nil {
		return nil
	}
	hit := s.hit
	s.hit = nil
	endAll(s.ends[s.lasting:])

	t := turn{copies: []*process{hit}, from: s.now(), isLong: true}
	err := s.giveHeadStart(ctx, t)
	if err == nil {
		err = s.awaitTurn(ctx, &t)
	}
	if err == nil {
		err = s.watchLastHandover(ctx, t)
	}

	switch {
	case errors.Is(err, errLateTurn):
		s.isEndingLate = true
		s.addNote("after the fault a copy took very long to hold the lock again, so the rest of the ending was left out")
	case errors.Is(err, errNoWaiter):
		s.addNote("a copy did not lock again after its hold, so its next hold was not tested")
	default:
		return err
	}
	return nil
}

func (s *scenarioPlay) addNote(note string) { s.note = strings.TrimPrefix(s.note+"; "+note, "; ") }

// giveHeadStart pauses a third copy until the lock changes hands, since chance could otherwise keep the turn away for many TTLs.
func (s *scenarioPlay) giveHeadStart(ctx context.Context, t turn) error {
	s.readLog()
	if !s.r.c.scenario.hasThird || len(s.holds) == 0 {
		return nil
	}
	holds := len(s.holds)
	last := func() worklog.Hold { return s.holds[holds-1] }
	if t.has(last().Client) {
		return nil
	}

	for client := range s.r.c.Clients {
		if client != t.client() && client != indexOfClient(last().Client) {
			defer s.pauseUnrecorded(client)()
		}
	}

	// The pause ends soon after the hold, since the paused copy may be the next in a queue.
	return s.await(ctx, func() bool {
		return len(s.holds) > holds || s.isEndlessHold(last()) || s.now() > last().Last+s.ttl/4
	})
}

// watchLastHandover watches the hold of a turn until another copy has had the lock for a moment.
func (s *scenarioPlay) watchLastHandover(ctx context.Context, had turn) error {
	// The end of a very long hold is not waited for. In such a play the other copy has had its turn before.
	if s.r.c.holdOf(had.client()) > usualHold*s.ttl {
		return s.watchFor(ctx, s.ttl/2)
	}

	hold, _ := s.holdFor(had)
	t := s.turnOfOthers(hold.Client, s.now())
	if err := s.watchLastRelease(ctx, hold); err != nil {
		return err
	}
	if err := s.awaitTurn(ctx, &t); err != nil {
		return err
	}
	return s.watchFor(ctx, s.ttl/10)
}

// watchLastRelease checks the release of a hold, if the scenario records requests. The target stays the hold that the fault met.
func (s *scenarioPlay) watchLastRelease(ctx context.Context, hold worklog.Hold) error {
	if s.requests == nil {
		return nil
	}
	ofFault := s.attempt
	defer func() { s.attempt = ofFault }()

	// The copy has acquired the lock after the last line of any earlier hold.
	var since time.Duration
	for _, h := range s.holds {
		if h.First < hold.First {
			since = max(since, h.Last)
		}
	}

	s.setTarget(hold)
	return s.watchRelease(ctx, since)
}
