package redlock

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file lets a holder delete long keys that others have left on a minority of the nodes. A node that missed a release
// comes back with the key, which would cost the lock that node's vote for the whole TTL.

// startSweep runs sweepAt in the background, unless a sweep of this lease is running already.
func (ld *leaseDriver) startSweep(i int) {
	if isRunning := ld.sweeping.Swap(true); !isRunning {
		go func() { ld.sweepAt(i) }()
	}
}

// sweepAt deletes a dead ticket or the key of a long lease that has ended, if that is why node i refuses to renew the
// lease. The lease may need that node later.
func (ld *leaseDriver) sweepAt(i int) {
	defer ld.sweeping.Store(false)
	ctx := context.Background()
	l := ld.l

	seen := inspect.ReadHolders(ctx, l.nodes, &ld.state.Token, []int{i})
	if seen == nil {
		return
	}
	if swept := l.sweeper.Sweep(ctx, seen, ld.bucket(), ld.opts.bucket); swept {
		return
	}

	// Only a key that outlasts the max TTL is surely a winner's. A shorter one may belong to an attempt that can yet
	// win.
	longKeys := seen.Outlasting(l.settings.maxTTL)
	//mutant:SweepsAttempts longKeys = seen.Outlasting(0)
	for _, leftover := range longKeys {
		// Only the token of a long WithTTL qualifies, since other programs may reuse a value.
		if leftover.Token == ld.state.ID || !token.IsLong(leftover.Token) {
			continue
		}

		// If this lease was broken, the key may be that of its successor.
		if ld.confirmHold(ctx, leftover.Key) { //mutant:SweepsBlindly true
			call := inspect.BreakCall(leftover.Key, ld.state.RoutingKey, leftover.Token, l.settings.maxTTL)
			_, _ = l.nodes.Ask(ctx, []int{i}, func(int) backend.Call { return call }) // the next renewal tries again
		}
	}
}

// confirmHold reads the nodes, and reports whether the lease is valid and has key on a quorum. Every lease that had won
// that lock before the call has then ended. The validity alone would miss a Break.
func (ld *leaseDriver) confirmHold(ctx context.Context, key string) bool {
	l := ld.l
	s := &ld.state
	all := make([]int, len(l.nodes.Voters))
	for i := range all {
		all[i] = i
	}

	seen := inspect.ReadHolders(ctx, l.nodes, &s.Token, all)
	if seen == nil || seen.Token(slices.Index(s.LockKeys(), key), l.nodes.Majority) != s.ID {
		return false
	}

	// The validity of a long mutex of package redsync outlasts a quarantine, so it does not prove that the other leases
	// of the lock have ended.
	now := clock.Read(l.settings.clock)
	ld.mu.Lock()
	defer ld.mu.Unlock()
	return s.IsAlive(now.Instant) && !s.TrustsExpiry()
}
