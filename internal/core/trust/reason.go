package trust

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file says why a node is in quarantine, and what the reader of the error can do. State.quarantined puts both into
// the error. Nothing here decides a vote.
//
// No advice names InitForce, which would allow two holders after a restart. So would the test mode, which is named only
// if the servers look new: in the error to a Go test, and in the log for a developer's own machine.

// reason is why this client found that the node needs a new seal.
type reason struct {
	why  string
	seal string // the new seal, once it is written; the reason holds only for it and its corrections
}

const (
	whyEvicted        = "it evicted keys, and locks may be among them"
	whyLedgerLost     = "it evicted or lost the ledger of cache mode"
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
		return "another master may have granted locks in its place, which cannot be ruled out after a failover or a resharding"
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
	return n.eviction.causedQuarantine && n.settings.Mode != seal.Cache
}

// explain completes the reason for a quarantine, and returns it with the reader's next step. The step is "" if the
// reader can only wait.
func (n *State) explain(why string) (full, do string) {
	m := n.members
	switch {
	case n.evictionsRecur():
		return whyEvicted, n.evictionAdvice()
	case n.eviction.causedQuarantine:
		return whyLedgerLost, diag.VolatileAdvice
	case n.newSeal.needed && !m.IsSealingEnabled(): // this client only reads, so waiting alone would not help
		return why, "the quarantine begins with " + m.sealers()
	case why == whyPerhapsEvicted, why == whyNoSeal && n.hasEvicted():
		return why, n.evictionAdvice()
	case why != whyNoSeal:
		return why, ""
	case m.settings.Mode == seal.Cache && n.server.facts.EvictsAnyKey():
		return why, "if it evicts its seal, " + diag.VolatileAdvice
	case m.wasInUse.Load() || n.server.facts.Promoted:
		return "it showed no seal, so it has lost its data or replaces another server", "" // the deployment is not new
	}
	return why, ""
}

// looksNew reports whether the servers may be new ones, given what explain has returned for this one: every node has
// answered, and none shows earlier use.
func (n *State) looksNew(why, do string) bool {
	hasOnlyNoSeal := why == whyNoSeal && do == "" && !n.hasEvicted()
	return hasOnlyNoSeal && n.members.haveAllAnswered()
}

// sealers names what the reader can use to begin the quarantines that are due.
func (m *Membership) sealers() string {
	const acquire = "the next acquire"
	if !m.showsOwnSettings() { // the command then refuses to seal, unless it is given the clients' settings
		return diag.ForReader("Locker.Seal or "+acquire, acquire)
	}
	return diag.ForReader("Locker.Seal", "redlock check --seal --no-defaults") + " or " + acquire
}

// showsOwnSettings reports whether any node has a seal with this client's settings.
func (m *Membership) showsOwnSettings() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.observations, observation.hasOwnSettings)
}

// evictionAdvice returns the next step in a quarantine of a server that evicts keys. The command's user is sent to
// check, which has room for the steps.
func (n *State) evictionAdvice() string {
	if !n.server.facts.Evicts() {
		return "" // the policy has been corrected
	}
	return "each eviction begins the quarantine again: " +
		diag.ForReader(n.settings.CacheAdvice(), "to lock on a server that is also a cache, switch to cache mode, for which redlock check prints the steps")
}

// haveAllAnswered reports whether every node has answered its latest check.
func (m *Membership) haveAllAnswered() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !slices.ContainsFunc(m.observations, func(s observation) bool { return !s.answered })
}

// hiddenFieldError returns the error for a server whose INFO lacks field. without describes the consequence.
func (n *State) hiddenFieldError(field, without string) error {
	reader := n.settings.Reader
	return diag.NoInfo.Wrong("node "+n.config.Name, "", "shows no "+field+" in INFO (as Redis Cloud, Redis Enterprise, Azure Managed Redis, Upstash or miniredis), without which "+without+"; "+
		"if two holders after a restart or a failover are acceptable, choose best effort with "+reader.Setting("WithBestEffort()", "--best-effort")+
		", and otherwise use another server. In tests only, use "+reader.TestMode())
}

// WhyStale returns the reason why a seal written for the replication ID sealed is invalid under replid.
func WhyStale(sealed, replid string) string {
	switch {
	case replid == sealed+noLedger:
		return whyLedgerLost
	case EvictedSince(sealed, replid):
		return whyEvicted
	}
	return "it restarted or was promoted, and may have lost locks"
}

// The errors of a master whose confirmation has expired, by kind of node.
var (
	errUnconfirmedBySentinels = fmt.Errorf("no majority of the group's sentinels has confirmed this master for %v, so it may have been replaced; "+
		"the node votes again once a majority of them can be reached", ConfirmationTTL)
	errUnconfirmedAddress = errors.New("no recent new connection to the address has reached this server, so another server may have taken its place; " +
		"the node votes again once a new connection succeeds in time")
	errUnconfirmedByCluster = fmt.Errorf("no majority of the Cluster's masters has confirmed this server as the slot's owner for %v, so it may have been replaced; "+
		"the node votes again once a majority of them can be reached", ConfirmationTTL)
)

func (n *State) whyUnconfirmed() error {
	if n.watched.master.excludes(n.runID()) {
		return n.watched.otherProcessError(n.runID())
	}
	return [...]error{Address: errUnconfirmedAddress, Sentinel: errUnconfirmedBySentinels, Bucket: errUnconfirmedByCluster}[n.config.Kind]
}
