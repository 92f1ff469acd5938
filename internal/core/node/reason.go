package node

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file says why a node is in quarantine, and what the reader of the error can do. State.quarantined puts both into
// the error. Nothing here decides a vote.
//
// No advice names Init. A request for a lock has begun the quarantine, which Init does not end, and after a restart
// Init would allow two holders. So would the test mode, which is named only to a Go test.

// reason is why this client found that the node needs a new seal.
type reason struct {
	why  string
	seal string // the new seal, once it is written; the reason holds only for it and its corrections
}

const (
	whyNoSeal         = "it showed no seal, so it is new or has lost its data"
	whyPerhapsEvicted = "it evicted keys, restarted or was promoted, or the settings were changed"
	whySealGone       = "its seal is gone, as after an empty restart, a flush or an eviction"
	whyResealed       = "another client has begun its quarantine, as after a restart, a failover, a flush or an eviction"
)

// whyUnsealed returns the reason why a node needs a new seal, for error messages.
func whyUnsealed(kind seal.Kind, got seal.Seal, r *backend.Reply) string {
	switch kind {
	case seal.Stale:
		return WhyStale(got.Replid, r.Replid)
	case seal.Ours:
		return "it is the master again after a failover, and does not know which locks the other master granted"
	case seal.Missing, seal.Foreign:
	}
	return whyNoSeal
}

// bindReason ties the reason to the seal that has replaced the invalid one. This client has written it, or another did,
// at the same time and for the same reason.
func (n *State) bindReason(text string) {
	if n.newSeal.needed && text != n.newSeal.expect && n.reason.seal == "" {
		n.reason.seal = text
	}
}

// whyQuarantined returns the reason for the quarantine of the node's seal, or of the seal that it is about to get. The
// seal does not record one, so for another client's seal it names the possible reasons.
func (n *State) whyQuarantined() string {
	current, _ := seal.Parse(n.seal.text)
	switch {
	case n.newSeal.needed, current.EqualsOrCorrects(n.reason.seal): // shortening a quarantine corrects its seal
		return n.reason.why
	case n.hasEvicted():
		return whyPerhapsEvicted
	}
	return "it restarted, was promoted, lost its data or is new, or the settings were changed"
}

// hasEvicted reports whether the server is known to have evicted keys outside cache mode.
func (n *State) hasEvicted() bool {
	if n.newSeal.needed {
		return evictions(n.newSeal.replid) > 0
	}
	return evictions(n.seal.replid) > 0
}

// evictionsRecur reports whether an eviction caused the quarantine, and the next eviction would begin another.
func (n *State) evictionsRecur() bool {
	return n.eviction.causedQuarantine && n.Deployment.Mode != seal.Cache
}

// explain completes the reason for a quarantine, and returns it with the reader's next step. The step is "" if the
// reader can only wait.
func (n *State) explain(why string) (full, do string) {
	d := n.Deployment
	switch {
	case n.evictionsRecur():
		return whyEvicted, n.evictionAdvice()
	case n.eviction.causedQuarantine:
		return whyLedgerLost, VolatileAdvice
	case n.newSeal.needed && !d.IsSealingEnabled(): // this client only reads, so waiting alone would not help
		return why, "the quarantine begins with " + d.Sealers()
	case why == whyPerhapsEvicted, why == whyNoSeal && n.hasEvicted():
		return why, n.evictionAdvice()
	case why != whyNoSeal:
		return why, ""
	case d.Mode == seal.Cache && EvictsAnyKey(&n.server.facts):
		return why, "if it evicts its seal, " + VolatileAdvice
	case d.wasInUse.Load() || n.server.facts.Promoted:
		return "it showed no seal, so it has lost its data or replaces another server", "" // the deployment is not new
	case diag.IsReadInTest() && d.haveAllAnswered():
		// Every node has answered, and none shows earlier use, so these may be throw-away servers.
		return why, "wait, or in tests only, skip the wait with " + d.Reader.TestMode()
	}
	return why, ""
}

// Sealers names what the reader can use to begin the quarantines that are due.
func (d *Deployment) Sealers() string {
	const acquire = "the next acquire"
	if !d.showsOwnSettings() { // the command then refuses to seal, unless it is given the clients' settings
		return diag.ForReader("Locker.Seal or "+acquire, acquire)
	}
	return diag.ForReader("Locker.Seal", "redlock check --seal --no-defaults") + " or " + acquire
}

// showsOwnSettings reports whether any node has a seal with this client's settings.
func (d *Deployment) showsOwnSettings() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.observations, observation.hasOwnSettings)
}

// evictionAdvice returns the next step in a quarantine of a server that evicts keys. The command's steps include init,
// which nobody should learn from an error during an outage, so check gives them.
func (n *State) evictionAdvice() string {
	if !Evicts(&n.server.facts) {
		return "" // the policy has been corrected
	}
	return "each eviction begins the quarantine again: " +
		diag.ForReader(n.Deployment.CacheAdvice(), "to lock on a server that is also a cache, switch to cache mode, for which redlock check prints the steps")
}

// WasInUse reports whether this client has seen that the deployment is not new.
func (d *Deployment) WasInUse() bool { return d.wasInUse.Load() }

// haveAllAnswered reports whether every node has answered its latest check.
func (d *Deployment) haveAllAnswered() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(d.observations, func(s observation) bool { return !s.answered })
}
