package chaos

import (
	"context"
	"math"
	"slices"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// This file has the scripts of the scenarios, apart from those of scenario_outage.go and of the sweep.

// script plays a scenario from its first hold up to the ending, for which it sets [scenarioPlay.hit]. It returns nil only if
// the attempt is evidence for a pass.
type script func(s *scenarioPlay, ctx context.Context, f fault.Fault) error

// workLong watches a whole hold while a rival waits. If none was heard, it watches the next hold too, whose rival is known.
func (s *scenarioPlay) workLong(ctx context.Context, _ fault.Fault) error {
	isHeard, err := s.awaitWaiter(ctx)
	if err == nil {
		err = s.watchRelease(ctx, 0)
	}
	if err == nil {
		err = s.watchHandover(ctx)
	}

	if err == nil && !isHeard {
		s.targetRival()
		err = s.watchHandover(ctx)
	}

	if err == nil && s.longest() < s.ttl {
		s.note = "the program ended its work within the TTL, so no renewal was tested"
	}
	s.hit = s.r.clients.current(s.holder())
	return err
}

// hinderHolder keeps the holder from renewing until a rival has the lock.
func (s *scenarioPlay) hinderHolder(ctx context.Context, f fault.Fault) error {
	end := s.injectAtHolder(ctx, f)
	err := s.outwaitHolder(ctx)
	end()
	if err != nil {
		return err
	}

	if err := s.watchHandover(ctx); err != nil {
		return err
	}
	return s.checkLoss()
}

// outwaitHolder watches for one and a half TTLs.
func (s *scenarioPlay) outwaitHolder(ctx context.Context) error {
	if err := s.watchFor(ctx, s.ttl*23/20); err != nil {
		return err
	}

	// The holder's key has expired by now. A waiter that blocks may sleep past that, so another copy is started.
	if !s.hasRival() {
		if err := s.addWaiter(nil); err != nil {
			return err
		}
	}
	return s.watchFor(ctx, s.ttl*7/20)
}

// killHolder kills the holder before it has renewed, and waits for the lock to come free.
func (s *scenarioPlay) killHolder(ctx context.Context, f fault.Fault) error {
	s.injectAtHolder(ctx, f)()
	s.acquired = ttlsOf(s.r.keys.Scan(ctx, s.target.Lock), s.target)
	if err := s.watchHandover(ctx); err != nil {
		return err
	}
	return s.killRenewedHolder(ctx, f)
}

// killRenewedHolder lets the rival renew its lease. If that gives a key too long a TTL, or none, the rival is killed too.
func (s *scenarioPlay) killRenewedHolder(ctx context.Context, f fault.Fault) error {
	rival, _ := s.rival()
	if err := s.watchFor(ctx, rival.First+s.ttl-s.now()); err != nil {
		return err
	}

	keys := s.r.keys.Scan(ctx, s.target.Lock)
	afterDeath := standstill{since: s.now(), ttl: s.ttl, acquired: s.acquired}
	if !slices.ContainsFunc(keys, afterDeath.exceedsAcquiredTTL) {
		return nil
	}

	s.readLog()
	s.targetLastHold()
	s.injectAtHolder(ctx, f)()
	return s.awaitRival(ctx)
}

// delayReplies lets the holder have its replies only when a rival has the lock.
func (s *scenarioPlay) delayReplies(ctx context.Context, f fault.Fault) error {
	// At first the holder's renewals reach the servers, so that there is a successful reply to deliver late.
	end := s.injectAtHolder(ctx, f)
	if err := s.await(ctx, func() bool { return s.hasRival() || s.now() > s.began+s.ttl*4/5 }); err != nil {
		return err
	}

	// Then its requests are held back too, since each grant that it never hears of would block the lock for another
	// TTL.
	lifted := make(chan struct{})
	lift := s.deferEnd(func() { close(lifted) })
	s.addGates(s.holder(), func(int) faultproxy.Gate {
		return faultproxy.Gate{Request: func(ctx context.Context, _ []byte) { faultproxy.HoldRequest(ctx, lifted) }}
	})
	if err := s.awaitRival(ctx); err != nil {
		return err
	}

	end()
	lift()
	return s.watchHandover(ctx)
}

// harmServers makes the servers lose the lock, or seem to, within a lease.
func (s *scenarioPlay) harmServers(ctx context.Context, f fault.Fault) error {
	if _, err := s.awaitWaiter(ctx); err != nil {
		return err
	}

	s.hit = s.r.clients.current(s.holder())
	isElsewhere := false
	err := s.injectWithinLease(ctx, func(keys lockkeys.Keys) {
		isElsewhere = len(keys) > 0 && !slices.ContainsFunc(keys, func(k lockkeys.Key) bool { return slices.Contains(f.Nodes, k.Member) })
		s.inject(ctx, f)()
		s.endSetupFault()
	})
	switch {
	case err != nil:
		return err
	case isElsewhere:
		return notApplicable("the holder had no key on the first server, which the fault hits")
	}
	return s.watchHandover(ctx)
}

// misleadWaiter disturbs the waiter's connections to the servers for the length of a lease.
func (s *scenarioPlay) misleadWaiter(ctx context.Context, f fault.Fault) error {
	if _, err := s.awaitWaiter(ctx); err != nil {
		return err
	}

	// These scenarios have two clients, so the waiter is the one that does not hold the lock.
	f.Client = 1 - s.holder()
	s.hit = s.r.clients.current(f.Client)
	var end func()
	var ofLock lockkeys.Keys
	if err := s.injectWithinLease(ctx, func(keys lockkeys.Keys) {
		s.endSetupFault()
		end = s.inject(ctx, f)
		ofLock = keys
		if f.Kind == fault.LoseReply {
			s.addGates(f.Client, func(int) faultproxy.Gate { return loseReplies(keys, 1) })
		}
	}); err != nil {
		return err
	}

	end()
	if err := s.watchHandover(ctx); err != nil || f.Kind != fault.LoseReply {
		return err
	}

	if err := s.playEnding(ctx); err != nil {
		return err
	}

	// The client's retries hide a single loss, so the copy now loses all replies while it waits again. That comes last, and
	// only a violation counts, since a correct program may exit after so many errors, or leave a queue full of its tickets.
	s.inject(ctx, f)
	s.addGates(f.Client, func(int) faultproxy.Gate { return loseReplies(ofLock, math.MaxInt64) })
	return s.watchFor(ctx, s.ttl/2)
}

// loseReplies returns a gate that loses the replies to so many requests for the keys, and not those to health checks. Unlike
// the sweep it needs no recording, so it also serves on a managed primary, on a user's servers and with TLS.
func loseReplies(keys lockkeys.Keys, most int64) faultproxy.Gate {
	var asked atomic.Int64
	return faultproxy.Gate{Fail: func(_ context.Context, request []byte) ([]byte, faultproxy.Loss) {
		if keys.MayBeNamedBy(request) && asked.Add(1) <= most {
			return request, faultproxy.ReplyLost
		}
		return request, faultproxy.NoLoss
	}}
}

// releaseLate pauses the holder until a second client has the lock, and lets it release within that client's lease. The
// third client finds out whether that has freed the lock.
func (s *scenarioPlay) releaseLate(ctx context.Context, f fault.Fault) error {
	if err := s.learnKeys(ctx); err != nil {
		return err
	}

	resume := s.injectAtHolder(ctx, f)
	if err := s.awaitRival(ctx); err != nil {
		return err
	}

	s.targetRival()
	return s.wakeWithinLease(ctx, resume)
}

// wakeWithinLease resumes a copy whose lease is over, within the lease of the target hold.
func (s *scenarioPlay) wakeWithinLease(ctx context.Context, wake func()) error {
	return s.injectWithinLease(ctx, func(lockkeys.Keys) {
		wake()
		// The copy gets time to release before the listener starts, which would take that request for a waiter's.
		_ = runclock.Sleep(ctx, s.r.c.validity()/10)
	})
}
