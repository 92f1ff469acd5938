package chaos

import (
	"context"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file has the scripts that strike between two commands of an acquire or a release. The fault's kind says whether
// the client dies there, or its next request is held back.

// interruptAcquire strikes at the holder's next acquire. The rival stands still until then, so that the lock is free.
func (s *stage) interruptAcquire(ctx context.Context, f Fault) error {
	if err := s.watchFor(ctx, s.first.First+s.ttl*2/5-s.now()); err != nil { // the rival starts meanwhile
		return err
	}
	resumeRivals := s.stopRivals()
	keys, err := s.findKeys(ctx)
	if err != nil {
		return err
	}
	isFree := func(ctx context.Context, server int) bool {
		found, err := s.r.readKeys(ctx, server, keys.names())
		return err == nil && len(found) == 0
	}
	t := &trap{opens: isFree, springs: func(ctx context.Context, server int) bool {
		return f.Kind != KillClient || !isFree(ctx, server) // a client that has set nothing may die without harm
	}}
	if err := s.awaitTrap(ctx, t, keys, f); err != nil {
		return err
	}
	resumeRivals()
	return s.spring(ctx, t, "acquire", f)
}

// interruptRelease strikes at the end of the second hold, which it expects to be as long as the first. Earlier in a hold,
// two requests in a row are a renewal or a check.
func (s *stage) interruptRelease(ctx context.Context, f Fault) error {
	if err := s.awaitHandOver(ctx); err != nil {
		return err
	}
	if s.longest() > s.ttl*5/2 {
		return errEndless
	}
	resumeRivals := s.stopRivals()
	keys, err := s.findKeys(ctx)
	if resumeRivals(); err != nil {
		return err
	}
	if err := s.watchFor(ctx, s.first.First+s.longest()-s.ttl/5-s.now()); err != nil {
		return err
	}
	if s.hasNext() {
		return unfit("the holds differ in length, so the release cannot be foreseen")
	}
	isHeld := func(ctx context.Context, server int) bool {
		found, _ := s.r.readKeys(ctx, server, keys.names())
		return slices.ContainsFunc(found, keys.has)
	}
	t := &trap{opens: isHeld, springs: isHeld}
	if err := s.awaitTrap(ctx, t, keys, f); err != nil {
		return err
	}
	return s.spring(ctx, t, "release", f)
}

var errEndless = unfit("the program does not release the lock after $CHAOS_HOLD seconds")

// awaitTrap sets a trap for the holder, and returns when it has sprung or the next hold has begun.
func (s *stage) awaitTrap(ctx context.Context, t *trap, keys lockKeys, f Fault) error {
	if len(keys) == 0 {
		return unfit("the test found no key of the lock; it sees only database 0")
	}
	t.names, t.logSize, t.holdsAll = keys.names(), s.r.witness.size, f.Kind == KillClient
	t.lifted, t.servers = make(chan struct{}), make([]trapState, len(s.r.field.members))
	s.setGates(s.holder(), t.gate)
	isOver := func() bool { return t.report().sprung > 0 || s.hasNext() }
	err := s.await(ctx, func() bool { return isOver() || s.isEndless() || s.now() > s.first.Last+s.patience() })
	switch {
	case err != nil || isOver():
		return err
	case s.isEndless():
		return errEndless
	}
	return unfit("no hold followed within %.0f s", s.patience().Seconds())
}

// setGates gives each proxy of a client the gate for its server.
func (s *stage) setGates(client int, gate func(server int) faultproxy.Gate) {
	for i, m := range s.r.field.members {
		m.ways.onSide(sideOf(client), func(p *faultproxy.Proxy) { p.SetGate(gate(i)) })
	}
}

func noGate(int) faultproxy.Gate { return nil }

// spring makes the fault where the trap has stopped the operation. If the operation has passed it, there is no such place.
func (s *stage) spring(ctx context.Context, t *trap, operation string, f Fault) error {
	switch report := t.report(); {
	case report.sprung > 0:
		s.note = fmt.Sprintf("the fault struck within the %s, %s", operation, report.where)
		if f.Kind == KillClient {
			return s.crashInTrap(ctx, t, f)
		}
		return s.stallInTrap(ctx, t, f)
	case !report.hasOpened:
		return unfit("the test saw no %s of the lock's key", operation)
	}
	s.setGates(s.holder(), noGate)
	close(t.lifted)
	s.note = fmt.Sprintf("the %s has no gap between two requests where the fault could do harm", operation)
	if next, _ := s.next(); !s.hasRival() {
		s.aim(next) // its own, which is no sign that it keeps the lock: the rival stood still
	}
	return s.follow(ctx)
}

// stallInTrap lets the request go within the next lease, which begins at the latest when the client's keys have expired.
func (s *stage) stallInTrap(ctx context.Context, t *trap, f Fault) error {
	victim := s.holder()
	end := s.strike(ctx, f)
	lift := s.keep(func() {
		s.setGates(victim, noGate)
		close(t.lifted)
		end()
	})
	if err := s.await(ctx, func() bool { return s.hasNext() || s.now() > s.began+s.ttl*3/2 }); err != nil {
		return err
	}
	next, came := s.next()
	if !came {
		lift()
		return s.follow(ctx)
	}
	s.aim(next)
	if err := s.strikeWithinLease(ctx, func() {
		lift()
		_ = sleep(ctx, s.r.c.validity()/50) // the request arrives, and is not taken for a waiter's
	}); err != nil {
		return err
	}
	if next.Client == clientName(victim) { // no rival has held the lock yet
		return s.follow(ctx)
	}
	return s.watchFor(ctx, s.ttl/3)
}

// crashInTrap kills the client once it has come as far on a majority of the servers, and waits for the lock to come free.
func (s *stage) crashInTrap(ctx context.Context, t *trap, f Fault) error {
	victim, end := s.holder(), s.now()+s.ttl/2
	if err := s.await(ctx, func() bool { return t.report().sprung > len(t.servers)/2 || s.now() > end }); err != nil {
		return err
	}
	s.r.fleet.kill(s.r.fleet.current(victim))
	s.setGates(victim, noGate)
	for _, m := range s.r.field.members {
		m.ways.onSide(sideOf(victim), (*faultproxy.Proxy).Reset) // what was held back is lost
	}
	s.strike(ctx, f)()
	if err := s.awaitRival(ctx, func() {}); isUnshown(err) {
		return s.proveNeverFree(ctx, t.names, err)
	} else if err != nil {
		return err
	}
	return s.follow(ctx)
}

// proveNeverFree accuses the lock if keys without a TTL are left, and a rival acquires it once these are deleted.
// Otherwise it returns doubt.
func (s *stage) proveNeverFree(ctx context.Context, names []string, doubt error) error {
	blockedUntil, isDeleted := s.now(), false
	for i, m := range s.r.field.members {
		keys, _ := s.r.readKeys(ctx, i, names)
		if lasting := slices.DeleteFunc(keys, func(k lockKey) bool { return k.expires != 0 }); len(lasting) > 0 {
			err := m.withMaster(ctx, func(c *redis.Client) error { return deleteEach(ctx, c, lasting.names()) })
			isDeleted = isDeleted || err == nil
		}
	}
	if !isDeleted {
		return doubt
	}
	if err := s.await(ctx, func() bool { return s.hasRival() || s.now() > blockedUntil+s.ttl }); err != nil {
		return err
	}
	if !s.hasRival() {
		return doubt
	}
	text := fmt.Sprintf("%s died and left a key of %q without a TTL; nobody acquired the lock for %.0f s, until the test deleted that key",
		s.first.Client, s.first.Lock, (blockedUntil - s.began).Seconds())
	return s.accuse(judge.RuleNeverFree, blockedUntil, text, s.first)
}
