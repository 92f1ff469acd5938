package chaos

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
)

// This file makes up for waiters that block until a release or an expiry. Such a waiter does not notice a lost key, but
// the first request of a new copy is an acquire.

// awaitAsking is like await, and starts another copy if no rival is heard within a fifth of a lease.
func (s *scenarioPlay) awaitAsking(ctx context.Context, waiters *lockkeys.Listener, keys lockkeys.Keys, isDone func() bool) error {
	due := s.now() + s.r.c.validity()/5
	if err := s.await(ctx, func() bool { return isDone() || s.now() > due }); err != nil {
		return err
	}

	if waiters.HeardAt() == 0 && !isDone() {
		if err := s.addWaiter(keys); err != nil {
			return err
		}
	}
	return s.await(ctx, isDone)
}

// addWaiter starts a copy beside a rival that has fallen silent. The copy uses that rival's proxies, and so has the
// same faults. The rival is not killed, since its place in a queue would outlast it.
func (s *scenarioPlay) addWaiter(keys lockkeys.Keys) error {
	// A rival that has never asked for the lock is no waiter. But the holder has certainly asked: if even that was not
	// seen, the keys are unknown or the requests unreadable, and any rival counts.
	isTrafficHidden := !s.hasAsked(s.target.Client, keys)
	for _, rival := range slices.Backward(s.rivals()) {
		if !isTrafficHidden && !s.hasAsked(s.r.clients.current(rival).name, keys) {
			continue
		}

		if _, err := s.r.clients.start(rival); err != nil {
			return err
		}
		s.allowExit(rival)
		s.hasAddedWaiter = true
		break
	}
	return nil
}

// hasWaiter reports whether the proxies have seen a request of a rival for one of the keys.
func (s *scenarioPlay) hasWaiter(keys lockkeys.Keys) bool {
	return slices.ContainsFunc(s.rivals(), func(rival int) bool { return s.hasAsked(s.r.clients.current(rival).name, keys) })
}

func (s *scenarioPlay) hasAsked(copyName string, keys lockkeys.Keys) bool {
	return slices.ContainsFunc(keys, func(k lockkeys.Key) bool {
		return slices.Contains(s.r.traffic.Arguments(copyName, k.Member), k.Name)
	})
}
