package redlock

import (
	"context"
	"fmt"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file has the option of cache mode, and refuses what that mode cannot promise. The ledger is specified in
// internal/core/backend/ledger.go.

// WithCacheMode makes locks safe on servers that evict keys, such as a Redis that is also a cache. Without it, every
// eviction begins a quarantine, so a full cache grants no locks.
//
// Each server keeps a ledger: one key without a TTL that records every holder and its expiry. If the server evicts a
// lock, the next call puts it back. The holder keeps its lease, nobody else acquires the lock, and other locks go on. An
// acquire is still one round trip. Under an allkeys-* policy the server may evict the ledger, too, and is then in
// quarantine as after a restart. To make that rare, a Locker that has asked for a lock uses the ledger once a second.
//
// These calls return a *[ConfigError], since an eviction would break their promise: [WithFair], [Lease.Ticket] and
// [Locker.Redeem]; and under an allkeys-* policy [WithOncePer], [WithTick], [WithSchedule] and [WithCrashPause]. The option
// cannot be combined with [WithBestEffort]. A lock whose key you delete by hand comes back: use [Locker.Break].
//
// The mode is part of the seal, so all clients must have it. [Locker.Reseal] moves a deployment to it and back.
func WithCacheMode() Option {
	return lockerOption(func(s *settings) { s.cacheMode = true })
}

// checkTicketsKept refuses tickets in cache mode.
func (l *Locker) checkTicketsKept() error {
	if !l.settings.cacheMode {
		return nil
	}
	return &ConfigError{"ticket", "", "is not for cache mode, since the server may evict the record that it was used; " +
		"release the lock and let the other process acquire it, or use servers that do not evict"}
}

// checkRecordsKept refuses a job or a crash pause in cache mode, if a node may evict its records.
func (r *request) checkRecordsKept(ctx context.Context) error {
	needsRecords := r.opts.isJob() || r.opts.crashPause > 0
	if !r.l.settings.cacheMode || !needsRecords {
		return nil
	}

	// Under an allkeys-* policy the server may evict the ledger. A quarantine makes up for lost locks, but not for
	// records, which have to last much longer.
	name, policy := r.l.nodes.FindLedgerEviction(ctx, r.name, r.opts.bucket)
	if policy == "" { //mutant:ForgottenJob true
		return nil
	}
	return &ConfigError{"node " + name, "", fmt.Sprintf("may evict the record of a job or a crash pause (maxmemory-policy %.40s), "+
		"so a job could run twice, and a pause could end early; %s", policy, diag.VolatileAdvice)}
}
