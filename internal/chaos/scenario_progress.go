package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the rule of progress: while nobody works and a majority of the servers answers, a copy that wants the lock
// gets it. How long it has waited is no evidence, since the machine may be busy. So the test changes one thing at a time, and
// the change that a hold follows names the bug:
//
//	it brings the servers back   the lock needs every server
//	it starts a new copy         the old copies are stuck (scenario_newcomer.go)
//	it ends the old copies       one of them has kept the lock closed
//	it deletes overdue keys      they would never have expired (scenario_overdue.go)

var (
	// errLateTurn is a turn that has come by itself while the test was looking for the cause.
	errLateTurn = nothingShown("no other client acquired the lock in time; its lease may be longer than $CHAOS_TTL")
	// errTooBusy is a standstill that the machine may have caused.
	errTooBusy = missedByChance("no other client acquired the lock, but the machine was too busy to find out why; run the test on a calmer one")
	// errNoWaiter is a turn for a copy that may not have wanted the lock.
	errNoWaiter = nothingShown("no other client acquired the lock, although it was free; the program must lock again and again")
)

// explainStandstill ends a play in which a turn has not come in time: as a bug, or without a result. Each step returns nil
// if it has no evidence.
func (s *scenarioPlay) explainStandstill(ctx context.Context, t turn) error {
	inconclusive := nothingShown("no other client acquired the lock within %.0f s; its lease may be longer than $CHAOS_TTL, "+
		"or the program may not reconnect%s", s.patience().Seconds(), s.r.clients.unattributedError("").lastLine())

	// Plays tend to end together, so a machine that was too busy for any hold may recover just when the test changes something.
	if s.r.c.pulse.lagWithin(s.patience()) > busyLag {
		return errTooBusy
	}

	if err := s.bringServersBack(ctx, t); err != nil {
		return err
	}

	// The new copy is also the waiter beside which the keys are watched.
	newcomer, err := s.startNewcomer(ctx, t)
	if err != nil {
		return err
	}
	st, isSettled, err := s.watchUntilSettled(ctx)
	if err != nil {
		return err
	}
	if err := s.watchNewcomer(ctx, newcomer); err != nil {
		return err
	}
	fresh := newcomer.fresh.copies[0]

	// Nobody is accused for keys that the lock does not ask for.
	isAskedFor := len(st.after) == 0 || s.hasAsked(fresh.name, st.after) || s.isTrafficHidden()
	hasWorked := s.lastLineOf(s.r.clients.processes()...) > newcomer.fresh.from
	if !isSettled || !isAskedFor || hasWorked {
		return inconclusive
	}

	if err := s.endOldCopies(ctx, st, fresh); err != nil {
		return err
	}
	if err := s.deleteOverdueKeys(ctx, st, fresh.client); err != nil {
		return err
	}
	return inconclusive
}

// isTrafficHidden reports whether the proxies cannot tell which keys the clients ask for.
func (s *scenarioPlay) isTrafficHidden() bool {
	return s.r.c.bypassesProxies() || s.r.traffic.HasUnreadable()
}

// bringServersBack ends an outage, and reports the violation if the turn then comes.
func (s *scenarioPlay) bringServersBack(ctx context.Context, t turn) error {
	if s.outage == nil {
		return nil
	}

	lastLine := s.lastLineOf(s.r.clients.processes()...)
	for _, recorder := range s.requests {
		if wait, isSlow := s.outage.slowWait(recorder.Requests(), max(lastLine, s.began), s.ttl); isSlow {
			return notApplicable("the lock waits %.1f s for the servers that are away, which may leave the program no time to work; "+
				"shorten its timeouts and retries, so that an acquire takes less than a fifth of the TTL", wait.Seconds())
		}
	}

	missed := s.describeMiss(s.hasShortHolds(t))
	changed := s.now()
	s.outage.end()

	// A copy that has hung may have left keys, which last for one more TTL.
	anybody := turn{copies: s.r.clients.processes(), from: changed, isLong: t.isLong}
	end := changed + s.ttl + s.watchLength() + s.lengthOf(anybody)
	if err := s.await(ctx, func() bool { return s.hasHad(anybody) || s.now() > end }); err != nil {
		return err
	}
	hold, follows := s.holdFor(anybody)
	if !follows {
		return nil
	}

	text := fmt.Sprintf("%s did not %s, although a majority of the servers answered and no other copy worked; %s did once the test had brought back %s",
		namesOf(t.copies[:1]), missed, hold.Client, s.r.nodeNames(&s.outage.fault))
	return s.reportViolation(judge.RuleNeedsAll, changed, text, hold)
}

// hasShortHolds reports whether a turn's copies do acquire the lock, and miss the turn only by its length.
func (s *scenarioPlay) hasShortHolds(t turn) bool {
	return t.isLong && s.lastLineOf(t.copies...) > s.now()-s.patience()/2
}

// describeMiss says what a copy did not do that has missed its turn.
func (s *scenarioPlay) describeMiss(hasShortHolds bool) string {
	if hasShortHolds {
		return fmt.Sprintf("keep %q for %.0f s in any hold", s.target.Lock, s.longTurn().Seconds())
	}
	return fmt.Sprintf("acquire %q", s.target.Lock)
}

// endOldCopies kills all copies but a new one, and reports the violation if the lock is then acquired.
func (s *scenarioPlay) endOldCopies(ctx context.Context, st standstill, fresh *process) error {
	old := s.competitorsOf(fresh)
	if len(old) == 0 || !st.mayBeKeptByACopy() {
		return nil
	}

	changed := s.now()
	for _, p := range old {
		s.r.clients.kill(p)
	}

	hold, follows, err := s.awaitAnyHold(ctx, fresh.client, changed, s.ttl*11/10)
	if err != nil || !follows {
		return err
	}
	s.isKeptByACopy = true
	return s.reportNeverFree(changed, "ended "+namesOf(old)+", one of which kept it closed without working", hold)
}

// deleteOverdueKeys deletes the overdue keys, and reports the violation if the lock is then acquired. It ends the clients, since
// the test itself has now broken the lock.
func (s *scenarioPlay) deleteOverdueKeys(ctx context.Context, st standstill, waiter int) error {
	if len(st.overdue()) == 0 {
		return nil
	}

	changed := s.now()
	change := "deleted " + s.describeOverdue(st)
	if err := s.deleteKeys(ctx, st.overdue()); err != nil {
		return nothingShown("nobody acquired the lock after its last hold, and the test could not delete its keys to find out why: %s",
			s.r.testbed.Secrets.Hide(err.Error()))
	}

	hold, follows, err := s.awaitAnyHold(ctx, waiter, changed, s.ttl/5)
	s.r.clients.killAll()
	if err != nil {
		return err
	}
	if !follows {
		return nothingShown("no other client acquired the lock, not even when the test had %s", change)
	}
	return s.reportNeverFree(changed, change, hold)
}

func (s *scenarioPlay) deleteKeys(ctx context.Context, keys lockkeys.Keys) error {
	for _, k := range keys {
		err := s.r.testbed.WithDatabase(ctx, k.Member, k.DB, func(c *redis.Client) error { return c.Del(ctx, k.Name).Err() })
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitAnyHold returns the first hold after a change that frees the lock within a time. A waiter that blocks would not notice
// that, so one more copy of a client starts then. The error is that of a copy that cannot be started.
func (s *scenarioPlay) awaitAnyHold(ctx context.Context, client int, changed, freeWithin time.Duration) (_ worklog.Hold, follows bool, _ error) {
	first := func() int { return slices.IndexFunc(s.holds, func(h worklog.Hold) bool { return h.First > changed }) }

	// The errors of the waits are ignored: a violation from here on is the test's own doing, and playOnce reports an interrupt.
	_ = s.await(ctx, func() bool { return first() >= 0 || s.now() > changed+freeWithin })
	if first() < 0 {
		if _, err := s.startCopy(client); err != nil {
			return worklog.Hold{}, false, err
		}
		_ = s.await(ctx, func() bool { return first() >= 0 || s.now() > changed+freeWithin+s.watchLength() })
	}

	if first() < 0 {
		return worklog.Hold{}, false, nil
	}
	return s.holds[first()], true, nil
}

// startCopy starts one more copy of a client, which may exit.
func (s *scenarioPlay) startCopy(client int) (*process, error) {
	p, err := s.r.clients.start(client)
	if err != nil {
		return nil, nothingShownWithoutCopy(err)
	}

	s.allowExit(client)
	return p, nil
}

// nothingShownWithoutCopy returns the ending of a play in which a copy has failed to start. Any other error would discard the
// play's evidence, such as a key without a TTL, and the sweep could then pass.
func nothingShownWithoutCopy(cause error) error {
	return nothingShown("no other client acquired the lock, and the test could not find out why: %s", strings.TrimPrefix(cause.Error(), "chaos: "))
}

// reportNeverFree reports that a hold has followed a change.
func (s *scenarioPlay) reportNeverFree(changed time.Duration, change string, hold worklog.Hold) error {
	since := s.target.Proven
	for _, h := range s.holds {
		if h.First < changed {
			since = max(since, h.Proven)
		}
	}

	text := fmt.Sprintf("nobody acquired %q for %.1f s, until the test %s", hold.Lock, (changed - since).Seconds(), change)
	return s.reportViolation(judge.RuleNeverFree, changed, text, s.target, hold)
}

// isOfProgress reports whether a rule is one of this file's.
func isOfProgress(rule string) bool {
	return rule == judge.RuleNeedsAll || rule == judge.RuleStuck || rule == judge.RuleNeverFree
}
