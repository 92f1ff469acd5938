package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file notices failovers, by confirming regularly that a node's server is still the master. The confirmation comes
// from a majority of the sentinels, a majority of a Cluster's masters, or a new connection to an endpoint or to a Plain
// node that replicates (see Follower). The pipeline asks for it in the background while calls are being sent, and never
// while it is idle. Calls wait for it only if the last confirmation is about to expire, as after an idle period.

// The minimum intervals between confirmations. A lookup starts only after the previous one has finished, and calls wait
// only if two are ConfirmationTTL apart, so these intervals do not depend on the round-trip time.
const (
	// SentinelEvery applies to a Sentinel group. Clients leave an old master within this time, long before its successor
	// may grant locks.
	SentinelEvery = vote.OldMasterPoll
	// ConfirmEvery applies to a Cluster, whose reply is large, and to an endpoint, which needs a new connection each time.
	ConfirmEvery = ConfirmationTTL / 3
)

// DeposedFor is how long the old master of a Sentinel group or a Cluster may continue to grant locks after a partition:
// a min-replicas-max-lag of 10 s, plus 2 s of slack.
const DeposedFor = 12 * time.Second

// ConfirmationTTL is how long a confirmation of the master is valid. A client that is partitioned together with an old
// master stops counting its votes after this time, even if that master still grants locks (hazard H12). The new
// master's quarantine is extended by twice this time; the second half allows for sentinels that learn of a failover
// late.
const ConfirmationTTL = DeposedFor / 2

// The errors of a master whose confirmation has expired, by kind of node.
var (
	errUnconfirmedBySentinels = fmt.Errorf("no majority of the group's sentinels has confirmed this master for %v, so it may have been replaced; "+
		"the node votes again once a majority of them can be reached", ConfirmationTTL)
	errUnconfirmedEndpoint = fmt.Errorf("no new connection to the address has reached this server for %v, so another server may have been promoted; "+
		"the node votes again once a new connection succeeds", ConfirmationTTL)
	errUnconfirmedByCluster = fmt.Errorf("no majority of the Cluster's masters has confirmed this server as the slot's owner for %v, so it may have been replaced; "+
		"the node votes again once a majority of them can be reached", ConfirmationTTL)
)

func (n *State) whyUnconfirmed() error {
	return [...]error{Sentinel: errUnconfirmedBySentinels, Endpoint: errUnconfirmedEndpoint, Bucket: errUnconfirmedByCluster}[n.Kind]
}

// isUnconfirmed reports whether the master's last confirmation has expired, so that its answers do not count. It is
// always false for a Plain node.
func (n *State) isUnconfirmed(now clock.Moment) bool {
	//mutant:OldMaster if n.Kind == Bucket { return false }
	//mutant:Unheard if n.IsGroup() { return false }
	return n.Kind != Plain && now.LongestSince(n.confirmedAt) > ConfirmationTTL
}

// mustAwaitConfirmation reports whether a batch must wait for a confirmation, because the current one might expire
// before the replies arrive. A Plain node waits only if it replicates, and only until its probe is overdue.
func (p *Pipeline) mustAwaitConfirmation(now clock.Moment) bool {
	n := p.n
	if n.Kind == Plain {
		return n.isProbed() && p.lacksProbe(now)
	}

	// The replies are expected within the node timeout, or as late as the last ones. The margin is capped, or with a
	// long timeout even a new confirmation would not do.
	now.Mono += min(max(n.Timeout, n.pace.lastTrip), ConfirmationTTL/3)
	return n.isUnconfirmed(now)
}

func (n *State) confirmEvery() time.Duration {
	if n.Kind == Sentinel {
		return SentinelEvery
	}
	if n.Kind == Plain && n.server.facts.Clients >= manyClients {
		return ConfirmationTTL - maxProbeWait // the probe still has time to finish before calls would wait for it
	}
	return ConfirmationTTL / 3
}

// isConfirmDue reports whether a pipeline that has something to send should start a confirmation now.
func (p *Pipeline) isConfirmDue(now clock.Moment) bool {
	n := p.n
	isFixed := n.Kind == Plain && !n.isProbed()
	if isFixed || p.confirming || p.isVoterClosing {
		return false
	}

	// A failed lookup of the master leaves confirmedAt as it is, so confirmAt spaces out the retries.
	intervalOver := now.LongestSince(n.confirmedAt) >= n.confirmEvery() && now.Mono >= p.confirmAt
	return intervalOver || p.mustAwaitConfirmation(now)
}

// confirmed completes a WantConfirm, after the Follower has recorded the result. err is the reason if there was no
// result. If the master of an open connection is still unconfirmed, the node is marked down, and confirmed returns the
// calls that fail. A failed probe never takes a Plain node down.
func (p *Pipeline) confirmed(err error, now clock.Moment) []Result {
	if p.n.Kind == Plain {
		p.endProbe(err, now)
		return nil
	}
	if errors.Is(err, diag.ErrClosed) {
		return nil // the Locker is closing: there are no more lookups, and Close sends the queued calls
	}

	p.confirming = false
	p.n.newSeal.endAgeLookup(err)

	// A failed lookup costs nothing while the last confirmation lasts.
	if !p.serves() || !p.mustAwaitConfirmation(now) {
		p.endStall()
		return nil
	}

	if err == nil {
		err = p.n.whyUnconfirmed()
	}
	return p.reject(diag.Explain(err), now, nil)
}

// recordConfirmation records that a lookup that started at asked has confirmed the master.
func (p *Pipeline) recordConfirmation(asked, now clock.Moment) {
	// After a gap in the confirmations a failover may have been missed, so the term is compared again. Calls may have
	// waited, so their node timeout starts now.
	if p.mustAwaitConfirmation(now) { //mutant:RestedTrust false
		p.n.seal.recheckTerm = true
		p.progressAt = now.Mono
	}

	// The answer may be from any moment of the lookup, so it counts from the start.
	p.n.confirmedAt = asked.Instant
}

// confirmMaster records that a lookup that started at asked has confirmed m as the master. moved says that m is a
// different server than before; the caller must then drop the connection.
func (p *Pipeline) confirmMaster(m MasterInfo, moved bool, asked, now clock.Moment) {
	n := p.n
	defer p.recordConfirmation(asked, now) // deferred, since the code below needs the previous confirmedAt

	if n.Kind == Endpoint { // an endpoint's epochs are recorded only on its servers (term.go)
		n.term.known = true
		n.term.age = clock.Longest
		n.term.reportedAge = clock.Longest
		return
	}

	n.watched.learn(m, n.confirmedAt, now.Instant)
	m.Age = n.watched.limitAge(m.Age, now.Instant)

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
		n.naming.since = now.Instant
	}

	// A slow sentinel may have measured the age just now, so the time since the request must not be added to it.
	wasFollowed := !moved && now.LongestSince(n.confirmedAt) <= ConfirmationTTL
	n.term.learn(m, now.Instant, wasFollowed)
	//mutant:SlowAge n.term.at, n.term.age = asked.Instant, m.Age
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

// LookupTTL is how long the result of a finished master lookup is reused by later dials; when a master fails, all its
// buckets redial at once. It limits the rate of lookups, and is not a timeout.
const LookupTTL = 100 * time.Millisecond

// IsFailureCurrent reports whether err, with which a lookup has just ended, may be given to a caller that came at calledAt. A
// timeout is that of a request from many seconds ago, so it serves only those who have waited for it.
func IsFailureCurrent(err error, ended, calledAt time.Time) bool {
	return !diag.IsTimeout(err) || calledAt.Before(ended)
}
