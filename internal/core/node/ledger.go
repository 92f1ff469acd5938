package node

import (
	"cmp"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file looks after the ledger of cache mode, which backend/ledger.go specifies. The ledger has no TTL, so the
// entries of crashed holders would stay for ever. buildBatch therefore adds a purge now and then. identity.go notices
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

// EvictsAnyKey reports whether the server is configured to evict keys that have no TTL, such as the ledger and the seal.
func EvictsAnyKey(f *backend.Facts) bool {
	return Evicts(f) && !strings.HasPrefix(f.Policy, "volatile-")
}

// purgesLedger reports whether this client looks after a ledger. One that only inspects does not.
func (n *State) purgesLedger() bool {
	return n.Deployment.LedgerKey != "" && n.Deployment.letsPipelinesSeal()
}

// isPurgeDue reports whether the next batch purges the ledger. busy says that the batch has callers' calls.
func (n *State) isPurgeDue(now clock.Moment, busy bool) bool {
	if busy && now.Mono >= n.purging.due {
		return n.purgesLedger()
	}
	return now.Mono >= n.purging.idle && n.purgesLedger()
}

// beginPurge returns the call that removes the ledger's expired entries, and plans the next one.
func (n *State) beginPurge(now clock.Moment) backend.Call {
	call := backend.Evaluation{Script: purgeScript, Keys: []string{n.Deployment.LedgerKey}, Outcome: backend.Integer.Outcome}.Call("")
	call.Resumed = n.purging.resumes

	n.purging = purging{due: now.Mono + purgeEvery, idle: now.Mono + idlePurgeEvery}
	// If the server may evict the ledger, even an idle client keeps it recently used.
	if EvictsAnyKey(&n.server.facts) { //mutant:ColdLedger false
		n.purging.idle = n.purging.due
		if n.newSeal.needed || n.quarantine.left(now.Instant) > 0 {
			n.purging.idle = now.Mono + quarantinePurgeEvery
		}
	}
	return call
}

// readPurge plans the next purge for now if this one has left expired entries.
func (n *State) readPurge(r *backend.Reply, now clock.Moment) {
	n.purging.resumes = r.NoScript
	if r.Result.Integer == 1 { // the script has stopped at its limit
		n.purging.due = now.Mono
		n.purging.idle = now.Mono
	}
}

// MayEvictLedger returns the server's policy if its last connection check showed that it may evict the ledger, and ""
// otherwise. known is false if there was no such check.
func (v *Voter) MayEvictLedger() (policy string, known bool) {
	policy = guarded(v, func(n *Machine, _ clock.Moment) string {
		known = n.server.known
		if known && EvictsAnyKey(&n.server.facts) {
			return cmp.Or(n.server.facts.Policy, "not shown")
		}
		return ""
	})
	return policy, known
}
