package node

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file looks after the ledger of cache mode, which backend/ledger.go specifies. The ledger has no TTL, so the
// entries of crashed holders would stay for ever. buildBatch therefore adds a purge now and then. Package trust notices
// the ledger's loss.

// The times between purges. Each purge goes with a closing check, and so uses the ledger and the seal. That protects
// both from a server that evicts the least recently used keys, whose idle time it counts in seconds. None of these
// times limits a request.
const (
	purgeEvery           = time.Second
	quarantinePurgeEvery = 250 * time.Millisecond // in quarantine, which another eviction of the ledger would begin again
	idlePurgeEvery       = 10 * time.Second       // without calls, on a server that keeps keys without a TTL
)

var purgeScript = scripts.Load("purge")

// purging is when the ledger is purged next, on the monotonic clock. beginPurge moves both times on, and readPurge brings
// them back to now if expired entries are left.
type purging struct {
	due  time.Duration // with any batch that is sent
	idle time.Duration // in a batch of its own

	resumes bool // the server lacked the script
}

// purgesLedger reports whether this client looks after a ledger. One that only inspects does not.
func (p *Pipeline) purgesLedger(now clock.Moment) bool {
	return p.Deployment.LedgerKey != "" && p.trust.Status(now).MayWrite
}

// isPurgeDue reports whether the next batch purges the ledger. busy says that the batch has callers' calls.
func (p *Pipeline) isPurgeDue(now clock.Moment, busy bool) bool {
	if busy && now.Mono >= p.purging.due {
		return p.purgesLedger(now)
	}
	return now.Mono >= p.purging.idle && p.purgesLedger(now)
}

// beginPurge returns the call that removes the ledger's expired entries, and plans the next one.
func (p *Pipeline) beginPurge(now clock.Moment) backend.Call {
	call := backend.Evaluation{Script: purgeScript, Keys: []string{p.Deployment.LedgerKey}, Outcome: backend.Integer.Outcome}.Call("")
	call.Resumed = p.purging.resumes

	p.purging = purging{due: now.Mono + purgeEvery, idle: now.Mono + idlePurgeEvery}
	// If the server may evict the ledger, even an idle client keeps it recently used.
	if p.server.facts.EvictsAnyKey() { //mutant:ColdLedger false
		p.purging.idle = p.purging.due
		if p.isInQuarantine(now) {
			p.purging.idle = now.Mono + quarantinePurgeEvery
		}
	}
	return call
}

// readPurge plans the next purge for now if this one has left expired entries.
func (p *Pipeline) readPurge(r *backend.Reply, now clock.Moment) {
	p.purging.resumes = r.NoScript
	if r.Result.Integer == 1 { // the script has stopped at its limit
		p.purging.due = now.Mono
		p.purging.idle = now.Mono
	}
}

// MayEvictLedger returns the server's policy if its last connection check showed that it may evict the ledger, and ""
// otherwise. known is false if there was no such check.
func (v *Voter) MayEvictLedger() (policy string, known bool) {
	policy = guarded(v, func(p *Pipeline, _ clock.Moment) string {
		known = p.server.known
		if known && p.server.facts.EvictsAnyKey() {
			return cmp.Or(p.server.facts.Policy, "not shown")
		}
		return ""
	})
	return policy, known
}
