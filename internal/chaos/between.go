package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file has the scripts that strike within an acquire or a release. The fault's kind says whether the client dies
// there, or a message is held back.

// interruptAcquire strikes at the holder's next acquire. The rivals stand still until then, so that the lock is free.
func (s *stage) interruptAcquire(ctx context.Context, f Fault) error {
	if err := s.watchFor(ctx, s.first.First+s.ttl/4-s.now()); err != nil { // the rivals start meanwhile
		return err
	}
	for _, rival := range s.rivals() {
		s.excuse(rival)
	}
	resumeRivals := s.stop(s.rivals()...)
	_, keys, err := s.findKeys(ctx)
	if err != nil {
		return err
	}
	var hasBegun atomic.Bool
	t, err := s.awaitTrap(ctx, keys, f, func(server int) spotter {
		// Where the holder has no key, a renewal that sets one would look like an acquire.
		hasVoted := slices.ContainsFunc(keys, func(k lockKey) bool { return k.member == server })
		isFree := func(ctx context.Context) bool {
			found, err := s.r.readKeys(ctx, server, keys)
			return hasVoted && err == nil && len(found) == 0
		}
		return &acquireSpotter{fault: f.Kind, keys: keys, isFree: isFree, logSize: s.r.witness.size, onBegin: func() { hasBegun.Store(true) }}
	})
	if err != nil {
		return err
	}
	resumeRivals()
	switch {
	case len(t.places()) > 0:
		return s.strikeInTrap(ctx, t, "acquire", f)
	case !hasBegun.Load() || f.Kind == HoldReply:
		return unfit("the test saw no acquire of the lock's key")
	}
	close(t.lifted)
	s.note = "the acquire has no gap between two requests where the fault could do harm"
	next, _ := s.next()
	s.aim(next) // the holder's own, which is no sign that it keeps the lock: the rivals stood still
	return s.follow(ctx)
}

// interruptRelease learns from the first hold which request removes the key, and strikes before that request of the second.
func (s *stage) interruptRelease(ctx context.Context, f Fault) error {
	resumeRivals := s.stop(s.rivals()...)
	_, keys, err := s.findKeys(ctx)
	if resumeRivals(); err != nil {
		return err
	}
	var learnt atomic.Pointer[string]
	if _, err := s.awaitTrap(ctx, keys, Fault{}, func(server int) spotter {
		isHeld := func(ctx context.Context) bool {
			found, err := s.r.readKeys(ctx, server, keys)
			return err != nil || slices.ContainsFunc(found, keys.has)
		}
		return &releaseStudy{keys: keys, isHeld: isHeld, onLearn: func(form string) { learnt.CompareAndSwap(nil, &form) }}
	}); err != nil {
		return err
	}
	form := learnt.Load()
	if form == nil {
		return unfit("the test saw no request that removed the lock's key")
	}
	next, _ := s.next()
	s.aim(next)
	if err := s.watchFor(ctx, s.ttl/4); err != nil { // the new holder may still release what it has won in vain before
		return err
	}
	t, err := s.awaitTrap(ctx, keys, f, func(int) spotter { return &releaseSpotter{keys, *form} })
	switch {
	case err != nil:
		return err
	case len(t.places()) == 0:
		return unfit("the second release was not like the first")
	}
	return s.strikeInTrap(ctx, t, "release", f)
}

// awaitTrap sets a trap for the holder, and returns when it has sprung. If the next hold begins first, the trap is removed.
func (s *stage) awaitTrap(ctx context.Context, keys lockKeys, f Fault, spotterFor func(server int) spotter) (*trap, error) {
	if len(keys) == 0 {
		return nil, unfit("the test found no key of the lock")
	}
	t := &trap{keys: keys, holdsAll: f.Kind == KillClient, lifted: make(chan struct{})}
	for i := range s.r.field.members {
		t.servers = append(t.servers, &snare{spotter: spotterFor(i)})
	}
	t.remove = s.addGates(s.holder(), t.gate)
	isOver := func() bool { return len(t.places()) > 0 || s.hasNext() }
	err := s.await(ctx, func() bool { return isOver() || s.isEndless() || s.now() > s.first.Last+s.patience() })
	switch {
	case err != nil || len(t.places()) > 0:
		return t, err
	case s.hasNext():
		t.remove()
		return t, nil
	case s.isEndless():
		return nil, unfit("the program does not release the lock after $CHAOS_HOLD seconds")
	}
	return nil, unfit("no hold followed within %.0f s", s.patience().Seconds())
}

// strikeInTrap makes the fault where the trap has stopped the operation.
func (s *stage) strikeInTrap(ctx context.Context, t *trap, operation string, f Fault) error {
	s.note = fmt.Sprintf("struck within the %s, %s", operation, t.places()[0])
	if f.Kind == KillClient {
		return s.crashInTrap(ctx, t, f)
	}
	return s.stallInTrap(ctx, t, f)
}

// stallInTrap lets the message go within the next lease, which begins at the latest when the client's keys have expired.
func (s *stage) stallInTrap(ctx context.Context, t *trap, f Fault) error {
	end := s.strike(ctx, f)
	lift := s.keep(func() {
		t.remove()
		close(t.lifted)
		end()
	})
	if err := s.await(ctx, func() bool { return s.hasNext() || s.now() > s.began+s.ttl*3/2 }); err != nil {
		return err
	}
	next, came := s.next()
	if !came {
		return unfit("the lock did not come free within 1.5 TTLs, while the message was held back")
	}
	s.aim(next)
	if err := s.strikeWithinLease(ctx, func(lockKeys) {
		lift()
		_ = sleep(ctx, s.r.c.validity()/50) // the request arrives, and is not taken for a waiter's
	}); err != nil {
		return err
	}
	if !s.hasPassed() {
		return s.follow(ctx)
	}
	return s.watchFor(ctx, s.ttl/10)
}

// crashInTrap kills the client once it has come as far on a majority of the servers, and waits for the lock to come free.
func (s *stage) crashInTrap(ctx context.Context, t *trap, f Fault) error {
	victim, end := s.holder(), s.now()+s.ttl/2
	if err := s.await(ctx, func() bool { return len(t.places()) > len(t.servers)/2 || s.now() > end }); err != nil {
		return err
	}
	s.r.fleet.kill(s.r.fleet.current(victim))
	t.remove()
	for _, m := range s.r.field.members {
		m.ways.onSide(s.r.c.sideOf(victim), (*faultproxy.Proxy).Reset) // what was held back is lost
	}
	s.strike(ctx, f)()
	switch err := s.awaitRival(ctx, func() {}); {
	case isUnshown(err) && t.keys.firstExpiry() != 0: // a lock that never has a TTL may keep its expiry in the value
		return s.proveNeverFree(ctx, t.keys, err)
	case err != nil:
		return err
	}
	return s.follow(ctx)
}

// proveNeverFree accuses the lock if keys without a TTL are left, and a rival acquires it once these are deleted.
// Otherwise it returns doubt.
func (s *stage) proveNeverFree(ctx context.Context, keys lockKeys, doubt error) error {
	blockedUntil, isDeleted := s.now(), false
	for i := range s.r.field.members {
		left, _ := s.r.readKeys(ctx, i, keys)
		for _, k := range slices.DeleteFunc(left, lockKey.hasTTL) {
			err := s.r.withDatabase(ctx, i, k.db, func(c *redis.Client) error { return c.Del(ctx, k.name).Err() })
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
