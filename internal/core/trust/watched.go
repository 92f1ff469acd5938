package trust

import (
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file keeps a Sentinel group's vote on the process that its sentinels watch. The master's address may lead to a
// new process while the old one runs on (hazard H12). Neither the epoch shows that, nor the time for which the
// sentinels have named the address.
//
// Any other process is refused at its connection check. So it gets no seal, and its quarantine cannot pass before the
// sentinels have followed. It renews nothing either: a master that has restarted looks like a copy beside a live master,
// where the key would expire.
//
// Sentinels show no run_id for up to 10 s after a failover, which a planned one must not wait for. The promoted replica is
// then known by its seal (wasPromotedBySentinels).
//
// test/model/failover.pml models these rules.

// OtherProcessAdvice is the advice if two processes seem to have the master's address.
const OtherProcessAdvice = "after a restart, wait: the sentinels notice it within 10 s, or within their down-after-milliseconds if the old host has vanished; " +
	"if this lasts, stop the old process that had the address, or if none runs, let the sentinels reach and log in to the new one"

var errUnseen = &diag.Hinted{
	Err: errors.New("its sentinels do not show yet which process they watch, as after a failover or their reset, and the master has no seal of its own"),
	Do:  "wait: they show it within 10 s",
}

// watched is the process that the sentinels watch at the master's address. Each lookup updates it (learn). It stays zero
// for other kinds of nodes, and has no run_id in a mode without a quarantine.
type watched struct {
	master Confirmation // the result of the last lookup

	wasSeen bool          // a majority has shown the process to this client
	seenAt  clock.Instant // when the first such lookup ended; sentinels do not say since when they show a run_id

	tookAddress bool          // this client has known another process at the same address
	otherAt     clock.Instant // when the last lookup that confirmed that one began
}

// learnNaming records the master that a majority of the sentinels has named in a lookup that has ended at now.
func (n *State) learnNaming(m Confirmation, now clock.Instant) {
	wasFollowed := !m.Replaces(n.confirmed) && !n.hasExpired(now)
	n.watched.learn(m, n.confirmed.AsOf, now)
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
	isNamedAnew := !wasFollowed || m.Epoch != n.term.epoch
	if isNamedAnew || !n.term.known { //mutant:NamedLongAgo !n.term.known
		n.naming.since = now
	}

	// A slow sentinel may have measured the age just now, so the time since the request must not be added to it.
	n.term.learn(m, now, wasFollowed)
	//mutant:SlowAge n.term.at, n.term.age = m.AsOf, m.Age
}

// learn records the result of a lookup that ended at now. The one before it began at previous.
func (w *watched) learn(m Confirmation, previous, now clock.Instant) {
	switch {
	case m.takesAddressOf(w.master):
		*w = watched{tookAddress: true, otherAt: previous}
	case m.Addr != w.master.Addr, m.RunID != w.master.RunID:
		*w = watched{}
	}
	w.master = m

	if !w.wasSeen && !m.Unseen {
		w.wasSeen = true
		w.seenAt = now
	}
}

// hasProcess reports whether the group's vote is tied to a process, and not only to an address. That also holds while
// the sentinels do not show its run_id yet.
func (w *watched) hasProcess() bool { return w.master.RunID != "" || w.master.Unseen }

// seenFor returns for how long a majority has surely shown the process.
func (w *watched) seenFor(now clock.Instant) time.Duration {
	if !w.wasSeen {
		return 0
	}
	return now.ShortestSince(w.seenAt)
}

// limitAge returns the age that the sentinels report for the address, or less if another process had the address since.
// A seal from before that then proves nothing (unprovenFor).
func (w *watched) limitAge(age time.Duration, now clock.Instant) time.Duration {
	if !w.tookAddress { //mutant:AgeOfAddress true
		return age
	}
	return min(age, now.ShortestSince(w.otherAt))
}

func (w *watched) otherProcessError(runID string) error {
	return &diag.Hinted{
		Err: fmt.Errorf("the server at %s is not the process that the sentinels watch: its run id is %s, and they show %s", w.master.Addr, runID, w.master.RunID),
		Do:  OtherProcessAdvice,
	}
}

// unwatchedError returns why the sentinels do not vouch for the server that sent the connection check r, or nil.
func (n *State) unwatchedError(r *backend.Reply) error {
	if n.watched.master.excludes(r.Facts.RunID) {
		return n.watched.otherProcessError(r.Facts.RunID)
	}
	if n.watched.wasSeen || !n.watched.master.Unseen { //mutant:UnseenSealed true
		return nil
	}

	// The sentinels show no run_id yet, so the server's own data has to show that it is no copy beside a live master.
	hasOwnSeal := sealedID(r.Seal) == BareID(r.Replid) // so it has passed this check before
	if hasOwnSeal || n.wasPromotedBySentinels(r) {
		return nil
	}
	return errUnseen
}

// wasPromotedBySentinels reports whether the server that sent the check r is the replica that the sentinels have
// promoted: it still has the seal of an earlier term. A copy that starts from a snapshot was not promoted, and a
// replica that is promoted by hand has the seal of the current term.
func (n *State) wasPromotedBySentinels(r *backend.Reply) bool {
	t, hasTerm := parseTerm(r.Term, r.Seal)
	isOfEarlierTerm := hasTerm && t.epoch < n.term.epoch //mutant:HeirByHand true
	wasPromoted := n.process.promoted                    //mutant:HeirByCopy true
	return wasPromoted && isOfEarlierTerm
}

// mayHaveTakenAddress reports whether the server may have got the master's address after the sentinels named that. It
// then has a predecessor at the same address, which no client can ask.
func (n *State) mayHaveTakenAddress() bool {
	if !n.watched.hasProcess() {
		return false
	}

	// If this client has seen the address change hands, a promotion proves nothing: it may have been made by hand.
	if n.watched.tookAddress { //mutant:RenewsByHand false
		return true
	}

	// A process that was not promoted may be a copy that has started under the master's name.
	return !n.process.promoted //mutant:RenewsByAddress false
}
