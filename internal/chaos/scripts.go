package chaos

import "context"

// This file has the scripts of the scenarios, apart from those that strike between two commands (between.go).

// script plays a scenario from its first hold on. It returns nil only if the attempt is evidence for a pass.
type script func(s *stage, ctx context.Context, f Fault) error

// workLong watches a whole hold while a rival waits.
func (s *stage) workLong(ctx context.Context, _ Fault) error {
	if err := s.awaitHandOver(ctx); err != nil {
		return err
	}
	err := s.follow(ctx)
	if err == nil && s.longest() < s.ttl {
		s.note = "the program ended its work within the TTL, so no renewal was tested"
	}
	return err
}

// hinderHolder keeps the holder from renewing until a rival has the lock.
func (s *stage) hinderHolder(ctx context.Context, f Fault) error {
	end := s.strike(ctx, f)
	err := s.watchFor(ctx, s.ttl*3/2)
	if end(); err != nil {
		return err
	}
	if err := s.follow(ctx); err != nil {
		return err
	}
	return s.checkLoss()
}

// killHolder kills the holder, and waits for the lock to come free.
func (s *stage) killHolder(ctx context.Context, f Fault) error {
	s.strike(ctx, f)()
	return s.follow(ctx)
}

// delayReplies lets the holder have its replies only when a rival has the lock. The requests reach the servers, so a
// renewal postpones that moment.
func (s *stage) delayReplies(ctx context.Context, f Fault) error {
	end := s.strike(ctx, f)
	err := s.awaitRival(ctx, end)
	if end(); err != nil {
		return err
	}
	return s.follow(ctx)
}

// harmServers makes the servers lose the lock, or seem to, within a lease.
func (s *stage) harmServers(ctx context.Context, f Fault) error {
	if err := s.awaitHandOver(ctx); err != nil {
		return err
	}
	err := s.strikeWithinLease(ctx, func() {
		s.inject(ctx, f)()
		s.endBefore()
	})
	if err != nil {
		return err
	}
	return s.follow(ctx)
}

// misleadWaiter disturbs the way from the waiter to the servers within a lease.
func (s *stage) misleadWaiter(ctx context.Context, f Fault) error {
	if err := s.awaitHandOver(ctx); err != nil {
		return err
	}
	f.Client = 1 - s.holder()
	err := s.strikeWithinLease(ctx, func() {
		s.endBefore()
		s.inject(ctx, f)
	})
	if err != nil {
		return err
	}
	return s.watchFor(ctx, s.ttl/3)
}

// releaseLate pauses the holder until a second client has the lock, and lets it release within that client's lease. The
// third client finds out whether that has freed the lock.
func (s *stage) releaseLate(ctx context.Context, f Fault) error {
	resume := s.strike(ctx, f)
	if err := s.awaitRival(ctx, func() {}); err != nil {
		return err
	}
	rival, _ := s.rival()
	s.aim(rival)
	err := s.strikeWithinLease(ctx, func() {
		resume()
		_ = sleep(ctx, s.r.c.validity()/10) // until its release is over, its requests are not those of a waiter
	})
	if err != nil {
		return err
	}
	return s.watchFor(ctx, s.ttl/3)
}
