package trust

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file takes the vote from a master that may have been replaced. Its answers count only for ConfirmationTTL after a
// lookup began that showed it as the master. That confirmation comes from a majority of the sentinels, a majority of a
// Cluster's masters (owner.go), or a new connection to an endpoint, which may be another client's (shared.go).
//
// The lock assumes that no lookup confirms an old master if it begins more than ConfirmationTTL after the successor was
// first confirmed (A5 in docs/assumptions.md). Two majorities share a member, which gives that for sentinels and Clusters. An
// endpoint's address has to follow the failover within that time, or its old master has to show a silent replica. The last
// vote of an old master therefore comes at most 2 * ConfirmationTTL after that moment, whatever it believes itself. That is
// DeposedFor, by which its successor's quarantine is longer (quarantine.go).

// DeposedFor is for how long an old master may still have a vote. A server with a min-replicas-max-lag of 10 s also stops
// granting locks within this time. That is a second guard, which is needed only where the assumption above fails.
const DeposedFor = 12 * time.Second

// ConfirmationTTL is how long a confirmation of the master is valid. A client that is partitioned together with an old
// master stops counting its votes after this time, even if that master still grants locks (hazard H12).
const ConfirmationTTL = DeposedFor / 2

// isUnconfirmed reports whether the master's last confirmation has expired, so that its answers do not count. It is
// always false for a Plain node.
func (n *State) isUnconfirmed(now clock.Instant) bool {
	//mutant:OldMaster if n.config.Kind == Bucket { return false }
	//mutant:Unheard if n.isGroup() { return false }
	return n.config.Kind != Plain && now.LongestSince(n.confirmedAt) > ConfirmationTTL
}

// Lookup is one search for a node's master, or one probe of its address.
type Lookup struct {
	Began, Ended clock.Instant
	ReplyTime    time.Duration // how long the replies to a batch that is sent at Ended may take
}

// recordConfirmation records that l has confirmed the master.
func (n *State) recordConfirmation(l Lookup) {
	// After a gap in the confirmations a failover may have been missed, so the term is compared again.
	repliesAt := l.Ended
	repliesAt.Mono += max(0, l.ReplyTime)
	if n.isUnconfirmed(repliesAt) { //mutant:RestedTrust false
		n.seal.recheckTerm = true
	}

	// The answer may be from any moment of the lookup, so it counts from the start.
	n.confirmedAt = l.Began
}

// EndLookup records that a lookup which the transport began for a confirmation has ended with err. A result has been
// recorded before, as by [State.ConfirmMaster] or [State.RecordProbe].
func (n *State) EndLookup(l Lookup, err error) {
	if err != nil {
		n.learnProbe("", l.Began)
	}

	if n.config.Kind == Plain {
		n.endProbe(l, err)
		return
	}
	n.newSeal.endAgeLookup(err)
}

// RejectUnconfirmed records that the connection is given up, because a lookup has ended with err, which may be nil, and has
// not confirmed the master in time. The votes still in flight do not count. It returns the error for their callers.
func (n *State) RejectUnconfirmed(err error) error {
	n.rejection = diag.Explain(cmp.Or(err, n.whyUnconfirmed()))
	return n.rejection
}

// ConfirmMaster records that l has named m as the master of a Sentinel group or an endpoint. moved says that m is another
// server than before; the caller must then drop the connection.
func (n *State) ConfirmMaster(m MasterInfo, moved bool, l Lookup) {
	now := l.Ended
	defer n.recordConfirmation(l) // deferred, since the code below needs the previous confirmedAt

	if n.config.Kind == Endpoint { // an endpoint's epochs are recorded only on its servers (term.go)
		n.learnProbe(m.Addr, l.Began)
		n.term.known = true
		n.term.age = clock.Longest
		n.term.reportedAge = clock.Longest
		return
	}

	n.watched.learn(m, n.confirmedAt, now)
	m.Age = n.watched.limitAge(m.Age, now)

	// If the age has fallen, the sentinels may have restarted or been reset, and so have forgotten a failover.
	if m.Epoch != n.term.epoch || m.Age < n.term.reportedAge {
		n.seal.recheckTerm = true
	}
	if m.Epoch != n.term.epoch {
		n.newSeal.cause = origin{} //mutant:PlanOfOldTerm skip // another master may have come in between
	}

	// Renewals wait for an old master's confirmations to expire, counted from naming.since (oldMastersCountFor). That
	// time restarts whenever another master may have been confirmed in between.
	isNamedAnew := moved || m.Epoch != n.term.epoch || n.isUnconfirmed(now)
	if isNamedAnew || !n.term.known { //mutant:NamedLongAgo !n.term.known
		n.naming.since = now
	}

	// A slow sentinel may have measured the age just now, so the time since the request must not be added to it.
	wasFollowed := !moved && now.LongestSince(n.confirmedAt) <= ConfirmationTTL
	n.term.learn(m, now, wasFollowed)
	//mutant:SlowAge n.term.at, n.term.age = l.Began, m.Age
}

// IsConfirmedEndpoint reports whether the node is an endpoint, and is connected to the process that its last probe has reached.
func (n *State) IsConfirmedEndpoint() bool {
	return n.config.Kind == Endpoint && n.runID() != "" && n.shared.probedID == n.runID()
}

// MasterInfo is the address of a master, the group's config epoch, and how long a majority has known this master.
type MasterInfo struct {
	Addr  string
	Epoch int64
	Age   time.Duration

	RunID  string // of the process that sentinels watch at Addr; "" if that is unknown
	Unseen bool   // fewer than a majority of the sentinels show a run_id
}

// TakesAddressOf reports whether m is known to be another process than was, at the same address.
func (m MasterInfo) TakesAddressOf(was MasterInfo) bool {
	areKnown := m.RunID != "" && was.RunID != ""
	return areKnown && m.Addr == was.Addr && m.RunID != was.RunID
}
