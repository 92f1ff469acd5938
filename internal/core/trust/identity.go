package trust

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file derives a server's identity from the reply to any check, and records whether a replica may take its place.
// The identity is the replication ID, adjusted so that it changes whenever locks may have been lost, and seldom
// otherwise. ResolveIdentities sees each reply first, so all other code only compares Reply.Replid with the seal.

// ResolveIdentities records the origins in a batch's replies. It rewrites Replid in the reply to each check into the
// identity that a valid seal must contain.
func (n *State) ResolveIdentities(calls []backend.Call, replies []backend.Reply) {
	for i := range replies {
		c := &calls[i]
		r := &replies[i]
		if c.OriginKey != "" {
			n.readOrigin(r)
		}
		if c.Op == backend.Hello || c.Op == backend.Check {
			// The count of evictions is appended last, since keepID compares bare IDs.
			n.assumeHidden(r)
			n.keepID(r)
			n.addEvictions(c, r)
		}
	}
}

// The code below handles servers whose INFO omits a field that votes depend on, as some managed services do. A missing
// field is treated as unknown, and never as harmless.

// HiddenReplid replaces the replication ID of a server that reports none. It cannot reveal a restart, so it is never
// used in a mode with quarantines.
const HiddenReplid = "hidden"

// assumeHidden fills in the role and replication ID that a server omits. In a mode with quarantines it assumes nothing,
// and a refusal of INFO fails the check.
func (n *State) assumeHidden(r *backend.Reply) {
	if n.settings.HasQuarantine() {
		if r.InfoRefused != nil && r.Code == backend.OK {
			r.Code = backend.Error
			r.Err = diag.NeedsInfo(r.InfoRefused)
			r.Facts = nil
		}
		return
	}

	if r.Roleless {
		r.Master = true
	}
	if r.Master && r.Replid == "" {
		// A client with the right to read the ID may have written the seal. Without taking that ID, the two clients
		// would keep replacing each other's seals.
		got, _ := seal.Parse(r.Seal)
		r.Replid = cmp.Or(got.Replid, HiddenReplid)
	}
}

// The code below handles servers that evict keys, as most managed services do by default. Such a server votes as long
// as it has evicted nothing. Its eviction count reveals lost keys in the same way as master_replid reveals a restart,
// so the count is appended to the replication ID in the seal. An increase makes the seal stale.
//
// In cache mode only the eviction of the ledger matters. Its absence is appended in place of a count, and a new seal,
// which comes with a new ledger, has the bare ID.

// evictionsSep separates a replication ID from the eviction count. Until the first eviction the ID has no suffix.
const evictionsSep = "/e"

// noLedger follows the replication ID of a server whose ledger is lost. No count is written like this.
const noLedger = evictionsSep + "0"

// eviction is what checks have shown about the server's eviction of keys. addEvictions updates possible and inSeal.
// causedQuarantine lasts from the check that plans a new seal until endQuarantine.
type eviction struct {
	possible         bool // the server may evict keys
	causedQuarantine bool // an eviction caused the current quarantine
	inSeal           bool // the seal contains an eviction count
}

// needsCount reports whether the eviction count is a part of the server's identity.
func (e *eviction) needsCount() bool { return e.possible || e.inSeal }

// addEvictions appends noLedger to r.Replid if the ledger is lost, and in strict mode the eviction count. It clears
// r.Replid, which fails the check, if a closing check lacks a count that is needed.
func (n *State) addEvictions(c *backend.Call, r *backend.Reply) {
	if r.Replid != "" && r.LedgerLost {
		r.Replid += noLedger
	}
	// Only strict mode counts evictions, any of which may have been that of a lock (hazard H14).
	if r.Replid == "" || n.settings.Mode != seal.Strict { //mutant:Evicting true
		return
	}

	if r.Facts != nil {
		hasEvicted := r.Evicted > 0 //mutant:PolicyNow false // the policy may have changed after an eviction
		n.eviction.possible = r.Facts.Evicts() || hasEvicted
	}
	n.eviction.inSeal = strings.Contains(r.Seal, evictionsSep)

	hasCount := c.Evictions && r.Evicted >= 0
	switch {
	case !n.eviction.needsCount():
	case r.Facts == nil && !hasCount:
		r.Replid = "" // the next check requests the count
	case r.Evicted > 0:
		r.Replid = fmt.Sprint(r.Replid, evictionsSep, r.Evicted)
	}
}

// EvictedSince reports whether evictions are the only reason why a seal is stale.
func EvictedSince(sealed, replid string) bool {
	return BareID(sealed) == BareID(replid) && sealed != replid
}

// BareID returns a replication ID without its eviction count.
func BareID(replid string) string {
	id, _, _ := strings.Cut(replid, evictionsSep)
	return id
}

// evictions returns the eviction count in a replication ID.
func evictions(replid string) int64 {
	_, count, _ := strings.Cut(replid, evictionsSep)
	n, _ := strconv.ParseInt(count, 10, 64) // 0 without one
	return n
}

// The code below concerns the master's replicas. One of them may be promoted while the master continues to grant locks
// (hazard H12). The setting min-replicas-to-write makes such a master stop.

// replication is what the last connection check has shown about the server's replication (learnReplicas).
type replication struct {
	wasReplica    bool // the server is a promoted replica outside a Cluster, so its old master may still grant locks
	scriptsBypass bool // scripts can write even when min-replicas-to-write blocks plain commands
}

// learnReplicas records what a connection check shows about replication.
func (n *State) learnReplicas(f *backend.Facts) {
	n.replication.wasReplica = f.Promoted && n.config.ClusterVotes == 0

	n.replication.scriptsBypass = f.RequiresReplicas() && backend.LetsScriptsWrite(f.Version) //mutant:LaxScripts false
}
