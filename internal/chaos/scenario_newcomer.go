package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the change of the rule of progress that shows stuck copies: it starts a new one. A long lease or a quarantine
// may run out at about that time, so a hold that follows is evidence only if it comes at once, or if the change works twice.

// atOnce is how soon after a new copy's first request a hold has to begin. A waiter retries within that time.
const atOnce = time.Second

// newcomer is a new copy that tries to get the turn that old ones have missed.
type newcomer struct {
	old, fresh turn
	isAsking   bool // an old copy was asking for the lock when the new one started
	hasWorked  bool // an old copy has had holds, which were too short

	expiry time.Duration // of the first key that the servers had then; 0 if none had a TTL
}

// startNewcomer finds out whether the turn's copies still ask for the lock, and then starts a new copy beside them.
func (s *scenarioPlay) startNewcomer(ctx context.Context, t turn) (newcomer, error) {
	keys := s.r.keys.Scan(ctx, s.target.Lock)
	requests := s.r.keys.ListenAt(ctx, lockkeys.Keys{{Name: s.target.Lock}}, []int{s.r.c.sideOf(t.client())})
	defer requests.Close()
	end := s.now() + 2*atOnce
	if err := s.await(ctx, func() bool { return requests.HeardAt() != 0 || s.now() > end }); err != nil {
		return newcomer{}, err
	}

	n := newcomer{old: t, hasWorked: s.hasShortHolds(t), expiry: keys.FirstExpiry()}
	n.isAsking = n.hasWorked || requests.HeardAt() != 0 && !s.isTrafficHidden()

	p, err := s.startCopy(t.client())
	if err != nil {
		return newcomer{}, err
	}
	n.fresh = turn{copies: []*process{p}, from: s.now(), isLong: t.isLong}
	return n, nil
}

// watchNewcomer reports the violation if the new copy has ended the standstill.
func (s *scenarioPlay) watchNewcomer(ctx context.Context, n newcomer) error {
	late := s.awaitBeside(ctx, n.old, n.fresh, startUp)

	hold, follows := s.holdFor(n.turnThatEndsStandstill())
	hadSpokenBy := func(at time.Duration) bool { return s.r.traffic.SpokeBefore(n.fresh.copies[0].name, at) }
	if follows && n.isAsking && n.hasFollowedAtOnce(hold, s.ttl, hadSpokenBy) && !s.r.workLog.hasViolation() {
		return s.reportStuck(n, n.old.copies[:1], hold)
	}
	if late != nil || !s.hasHad(n.fresh) {
		return late
	}
	return s.repeatNewcomer(ctx, n)
}

// turnThatEndsStandstill returns the hold that the old copies did not achieve alone. It may be an old copy's, since the new one
// may have mended what that lacked, such as the script of the acquire.
func (n newcomer) turnThatEndsStandstill() turn {
	copies := slices.Concat(n.old.copies, n.fresh.copies)
	if n.hasWorked {
		return turn{copies: copies, from: n.old.from, isLong: true}
	}

	// A short hold counts too: the old copy may still lack the script of the renewal, so a long one would come too late to be evidence.
	return turn{copies: copies, from: n.fresh.from}
}

// hasFollowedAtOnce reports whether a hold began right after the new copy's first request, and no expiry explains that.
func (n newcomer) hasFollowedAtOnce(hold worklog.Hold, ttl time.Duration, hadSpokenBy func(time.Duration) bool) bool {
	earliest, latest := hold.First-atOnce, hold.First
	switch {
	case n.hasWorked: // a short hold may have come between, or have become the long one
		earliest -= ttl
		latest += ttl / 2
	case n.expiry != 0 && n.expiry < hold.First:
		return false
	}
	return hadSpokenBy(latest) && !hadSpokenBy(earliest)
}

// repeatNewcomer kills the new copy, and gives the old ones another chance. It reports the violation if they miss that too, and a
// second new copy does as the first did.
func (s *scenarioPlay) repeatNewcomer(ctx context.Context, n newcomer) error {
	stuck, err := s.findWaiters(ctx, n)
	if err != nil {
		return err
	}

	resume := s.retire(ctx, n.fresh.copies[0])
	second := turn{copies: []*process{s.r.clients.current(n.fresh.client())}, from: s.now(), isLong: n.fresh.isLong}
	if err := s.awaitBeside(ctx, n.old, second, s.ttl+s.watchLength()/2); err != nil {
		return err
	}

	resume()
	second.from = s.now()
	if err := s.awaitBeside(ctx, n.old, second, startUp); err != nil || !s.hasHad(second) {
		return err
	}

	hold, _ := s.holdFor(n.fresh)
	return s.reportStuck(n, stuck, hold)
}

// awaitBeside gives a new copy some time to begin its turn. It returns errLateTurn if an old copy has had its own by then.
func (s *scenarioPlay) awaitBeside(ctx context.Context, old, fresh turn, limit time.Duration) error {
	// A long turn may have to wait for a short hold of an old copy.
	end := fresh.from + limit + 2*s.lengthOf(fresh)
	if err := s.await(ctx, func() bool { return s.hasHad(old) || s.hasHad(fresh) || s.now() > end }); err != nil || !s.hasHad(old) {
		return err
	}
	return errLateTurn
}

// findWaiters returns the old copies that must have wanted the lock, or an error if there is none. One that has had a hold and
// asks no more may be resting on purpose, unless some copy shows that the program locks again.
func (s *scenarioPlay) findWaiters(ctx context.Context, n newcomer) (waiters []*process, _ error) {
	holder := n.fresh.copies[0]
	keys := s.r.keys.Scan(ctx, s.target.Lock).OfLock(s.target.Lock, s.latestExpiry())
	canTell := s.hasAsked(holder.name, keys)

	err := s.await(ctx, func() bool {
		locksAgain := n.isAsking || slices.ContainsFunc(s.holds, func(h worklog.Hold) bool { return len(s.holdsOf(h.Client, 0)) > 1 })
		for _, p := range n.old.copies {
			hasAsked := s.hasAsked(p.name, keys) || !canTell
			mayRest := len(s.holdsOf(p.name, 0)) > 0 && !locksAgain
			if hasAsked && !mayRest && !p.hasEnded() {
				waiters = append(waiters, p)
			}
		}

		hasSeenEnough := s.keepsTheLock(holder.name, 0) || s.now() > s.lastLineOf(holder)+s.watchLength()
		return len(waiters) > 0 || hasSeenEnough || s.hasHad(n.old)
	})

	switch {
	case err != nil:
		return nil, err
	case s.hasHad(n.old):
		return nil, errLateTurn
	case len(waiters) == 0:
		return nil, errNoWaiter
	}
	return waiters, nil
}

// reportStuck says what the old copies did not do, and which hold followed the start of a new one.
func (s *scenarioPlay) reportStuck(n newcomer, stuck []*process, hold worklog.Hold) error {
	text := fmt.Sprintf("%s did not %s, although no other copy worked; %s did once the test had started a new copy",
		namesOf(stuck), s.describeMiss(n.hasWorked), hold.Client)
	return s.reportViolation(judge.RuleStuck, n.fresh.from, text, hold)
}

func namesOf(copies []*process) string {
	var names []string
	for _, p := range copies {
		names = append(names, p.name)
	}
	return strings.Join(names, " and ")
}
