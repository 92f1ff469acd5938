package trust

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file takes the vote from a master that may have been replaced. An answer counts only if it comes from the process that
// the last Confirmation names, within ConfirmationTTL. A lookup that fails confirms nothing.
//
// The lock assumes that no lookup confirms an old master if it begins more than ConfirmationTTL after the successor was
// first confirmed (A5 in docs/assumptions.md). Two majorities share a member, which gives that for sentinels and Clusters. An
// address has to follow the failover within that time, or its old master has to show a silent replica (replicas.go). The last
// vote of an old master therefore comes at most 2 * ConfirmationTTL after that moment, whatever it believes itself. That is
// DeposedFor, by which its successor's quarantine is longer (quarantine.go).

// DeposedFor is for how long an old master may still have a vote. A server with a min-replicas-max-lag of 10 s also stops
// granting locks within this time. That is a second guard, which is needed only where the assumption above fails.
const DeposedFor = 12 * time.Second

// ConfirmationTTL is how long a confirmation of the master is valid. A client that is partitioned together with an old
// master stops counting its votes after this time, even if that master still grants locks (hazard H12).
const ConfirmationTTL = DeposedFor / 2

// Confirmation says which process is a node's master, in which term, and as of when. It comes from a majority of the sentinels,
// from a majority of a Cluster's masters, or from a new connection to an address, which may be another client's (shared.go).
type Confirmation struct {
	// The process. A source leaves empty what it does not know.
	Addr   string // where it is dialled
	ID     string // its node ID in a Cluster; behind an address, the ID of [Reached]
	RunID  string
	Unseen bool // fewer than a majority of the sentinels show a run_id

	// The term. An address has none.
	Epoch    int64
	Age      time.Duration // for how long a majority of the sentinels has known this master
	Replicas int           // how many the Cluster lists for it

	// AsOf is when the lookup began, since its answer may be from any moment after that.
	AsOf clock.Instant

	// IsOwnWord says that no other server vouches for the master, so that only its replicas can show a failover.
	IsOwnWord bool

	// For an address.
	probe        *backend.Reply // what this client's own last connection has shown of the process
	isFromRecord bool           // AsOf is the date of another client's
}

// Replaces reports whether c names another process than was.
func (c Confirmation) Replaces(was Confirmation) bool {
	before := cmp.Or(was.ID, was.Addr)
	isOther := before != "" && before != cmp.Or(c.ID, c.Addr)
	return isOther || c.takesAddressOf(was) //mutant:KeptPipelines false
}

// takesAddressOf reports whether c is known to be another process than was, at the same address.
func (c Confirmation) takesAddressOf(was Confirmation) bool {
	return c.Addr == was.Addr && c.excludes(was.RunID)
}

// excludes reports whether c names another process than the one with runID. A server may hide its run_id.
func (c Confirmation) excludes(runID string) bool {
	areKnown := runID != "" && c.RunID != ""
	return areKnown && runID != c.RunID //mutant:AnyRunID false
}

// Arrival is how things stand when a Confirmation reaches the State.
type Arrival struct {
	Now          clock.Instant
	ReplyTime    time.Duration // how long the replies to a batch that is sent now may take
	IsConnecting bool          // it comes with a new connection to that master
}

// Outcome is what a Confirmation has changed.
type Outcome uint8

// The outcomes. After Moved and NeedsConnection, an earlier connection must be dropped.
const (
	Ignored         Outcome = iota // a later one is known
	Confirmed                      // the master is the same
	Moved                          // another process is the master now
	NeedsConnection                // nothing is confirmed, since only a connection check can tell what has happened meanwhile
)

// Confirm records c.
func (n *State) Confirm(c Confirmation, at Arrival) Outcome {
	was := n.confirmed

	// Each source orders its masters in its own way.
	switch n.config.Kind {
	case Sentinel:
		n.learnNaming(c, at.Now)
	case Bucket:
		isExplained := n.learnOwner(c, at)
		if !isExplained {
			return NeedsConnection
		}
	case Address:
		if c.AsOf.Mono < n.shared.probedAt.Mono {
			return Ignored // probes may overlap
		}
		//mutant:MoveIgnored if c.Replaces(was) && !at.IsConnecting { n.confirmed.AsOf = c.AsOf; return Confirmed }
		if !c.isFromRecord {
			n.learnDestination(c, at.Now)
		}
		c.AsOf = n.datedWithRecord(c)
	}

	// After a gap in the confirmations a failover may have been missed, so the term is compared again.
	if n.hasExpired(at.Now.Add(max(0, at.ReplyTime))) { //mutant:RestedTrust false
		n.seal.recheckTerm = true
	}

	n.confirmed = c
	if !c.Replaces(was) {
		return Confirmed
	}
	n.predecessors.add(OldMaster{Addr: was.Addr, ID: cmp.Or(was.ID, n.runID())}, c.ID)
	n.notify(Notice{Kind: MasterMoved})
	return Moved
}

// hasExpired reports whether the last confirmation is older than ConfirmationTTL.
func (n *State) hasExpired(now clock.Instant) bool {
	//mutant:OldMaster if n.config.Kind == Bucket { return false }
	//mutant:Unheard if n.config.Kind == Sentinel { return false }
	return now.LongestSince(n.confirmed.AsOf) > ConfirmationTTL
}

// IsOtherProcess reports whether the last connection check came from another process than the confirmed one.
func (n *State) IsOtherProcess() bool {
	return n.confirmed.excludes(n.runID()) //mutant:ConnectedStays,KeptPipelines false
}

// Slack returns how much later than its confirmation a vote may be asked for. An empty server may have got the address just
// after the confirmation, and the lease must end before that server's quarantine does. A lease counts from its request, so a slow
// lookup only uses up the lease's own time.
func (n *State) Slack() time.Duration {
	if !n.settings.HasQuarantine() { //mutant:NoSlack true
		return ConfirmationTTL
	}
	return min(lessDrift(seal.Margin+n.config.Lag), ConfirmationTTL)
}

// Covers reports whether the confirmation is recent enough for a vote that was asked for at asked.
func (n *State) Covers(asked clock.Instant) bool { return n.ageAt(asked) <= n.Slack() }

// ageAt returns how old the confirmation was when a call was asked for.
func (n *State) ageAt(asked clock.Instant) time.Duration {
	//mutant:OldMaster if n.config.Kind == Bucket { return 0 }
	//mutant:Unheard if n.config.Kind == Sentinel { return 0 }
	asOf := n.confirmed.AsOf
	if asked.Mono < asOf.Mono { //mutant:Unprobed true
		return 0 // whatever the wall clock has done in between
	}

	// Only the wall clock shows a suspend here, since a lookup does not read the boot clock (clock.Quick).
	return max(asked.Mono-asOf.Mono, asked.Wall-asOf.Wall)
}

// IsConfirmed reports whether a call that was asked for at asked, and is answered at answered, goes to the confirmed process in
// time. A vote must also be covered.
func (n *State) IsConfirmed(asked, answered clock.Instant) bool {
	// A lease counts from its request, so a late reply matters only where terms and renewals rely on when a master's votes end.
	isLate := n.config.Kind.HasTerms() && n.hasExpired(answered)
	return !isLate && n.ageAt(asked) <= ConfirmationTTL && !n.IsOtherProcess()
}

// EndLookup records that a lookup which the transport began at began has ended with err. [State.Confirm] has had its result.
func (n *State) EndLookup(began clock.Instant, err error) {
	if err != nil {
		n.learnProbe("", began)
		//mutant:FailedProbe n.confirmed.AsOf = began
	}
	n.newSeal.endAgeLookup(err)
}

// RejectUnconfirmed records that the connection is given up, because a lookup has ended with err, which may be nil, and has
// not confirmed the master in time. The votes still in flight do not count. It returns the error for their callers.
func (n *State) RejectUnconfirmed(err error) error {
	n.rejection = diag.Explain(cmp.Or(err, n.whyUnconfirmed()))
	return n.rejection
}
