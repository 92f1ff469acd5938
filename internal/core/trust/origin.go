package trust

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file determines why a seal is stale, so that a node is quarantined only for what it may have lost. A new
// replication ID can mean a restart, a promotion, or merely a first replica, which loses nothing. A backup tool that
// connects as a replica has the same effect. The origin, a key stored with the seal, has the facts that distinguish
// these cases. Without an origin (data of 0.2 has none), the worst is assumed.

// originFormat is the version tag at the start of an origin's text.
const originFormat = "o1"

// origin records which server process a seal was written for, and the cause of its quarantine.
type origin struct {
	run    string // the run_id
	replid string // the replication ID that the process was last seen with
	seal   string

	// The remaining fields apply only to that exact seal text, because another seal may have begun another quarantine.
	oldMasterStopped bool          // no replaced master still grants locks, so the short quarantine is enough
	former           former        // the replaced master, if its evidence may shorten the quarantine (inquiry.go)
	spared           time.Duration // the part of the long quarantine that had passed before the seal was written (spared.go)
}

// former describes the previous master, as recorded in its seal and term.
type former struct {
	run     string // "" for none
	evicted int64
	epoch   int64
}

// text returns o1|run_id|replid|oldMasterStopped|former run_id|former evictions|former epoch|seal. In place of false
// there may be the spared milliseconds. In docs/design/formats.md and the names of
// mutants, oldMasterStopped is called "calm".
func (o origin) text() string {
	stopped := strconv.FormatBool(o.oldMasterStopped)
	if !o.oldMasterStopped && o.spared > 0 {
		stopped = strconv.FormatInt(o.spared.Milliseconds(), 10)
	}
	return fmt.Sprintf("%s|%s|%s|%s|%s|%d|%d|%s", originFormat, o.run, o.replid, stopped, o.former.run, o.former.evicted, o.former.epoch, o.seal)
}

// parseOrigin parses an origin. It returns the zero origin for a format that this version does not write.
func parseOrigin(text string) origin {
	f := strings.SplitN(text, "|", 8)
	if len(f) != 8 || f[0] != originFormat || f[1] == "" {
		return origin{}
	}

	evicted, err1 := strconv.ParseInt(f[5], 10, 64)
	epoch, err2 := strconv.ParseInt(f[6], 10, 64)
	if err1 != nil || err2 != nil {
		return origin{}
	}

	spared, _ := strconv.ParseInt(f[3], 10, 64) // 0 for a word
	return origin{
		run: f[1], replid: f[2], oldMasterStopped: f[3] == "true", spared: clock.Of(max(0, spared), time.Millisecond),
		former: former{f[4], evicted, epoch}, seal: f[7],
	}
}

// sealedID returns the replication ID in a seal's text, without the eviction count.
func sealedID(text string) string { return BareID(text[strings.LastIndexByte(text, '|')+1:]) }

// process is a server process as seen by one connection check. Only such a check ties a replication ID to a process: a
// closing check does not show the run_id, and a proxy may keep the connection open while its server restarts.
// readOrigin replaces it.
type process struct {
	run, replid string
	former      string // master_replid2: the ID before a promotion, or before a restart from a snapshot
	promoted    bool   // its own INFO shows a former ID, and does not rule out that it has received data as a replica
}

// readOrigin records the origin in r, and the process too if r is the reply to a connection check.
func (n *State) readOrigin(r *backend.Reply) {
	// Other is the reply to a Seal call that wrote nothing, and still shows what is stored.
	if r.Code != backend.OK && r.Code != backend.Other {
		return
	}

	if r.Origin != n.originRead {
		o := parseOrigin(r.Origin)
		if o.replid != n.origin.replid {
			n.inquiry = inquiry{}
			n.notify(Notice{Kind: NewOrigin})
		}
		n.origin = o
		n.originRead = r.Origin
	}

	// Only a connection check has Facts. If the process or its IDs have changed, the next check must not accept the
	// seal merely because its text is the same. recheckTerm makes it compare the term and the origin again.
	if r.Facts != nil {
		p := process{r.Facts.RunID, r.Replid, r.Former, r.Facts.Promoted}
		n.seal.recheckTerm = n.seal.recheckTerm || p != n.process
		n.process = p
	}
}

// continuousID returns the replication ID under which the process was sealed, if it has been the master ever since, and
// "" otherwise. The same run_id rules out a restart, and a server that was a replica in between would show a former ID.
// Any new ID was therefore generated for a first replica or a freed backlog, and lost no data.
//
// A server forgets its former ID after repl-backlog-ttl without replicas. That setting is assumed to be 0 (never) or
// longer than a quarantine, so that any lost lease has expired by then (docs/design/rare-cases.md).
func (n *State) continuousID() string {
	restarted := n.origin.run != n.process.run //mutant:AnyProcess false
	wasReplica := n.process.former != ""       //mutant:OnceReplica false
	if restarted || wasReplica {
		return ""
	}
	return sealedID(n.origin.seal)
}

// keepID replaces r.Replid with the ID in the seal if the server changed its ID without losing data.
func (n *State) keepID(r *backend.Reply) {
	// An ID that no connection check has shown may be that of a process that has restarted behind a proxy.
	isChecked := r.Replid == n.process.replid //mutant:UncheckedID true
	if id := n.continuousID(); id != "" && isChecked && id == sealedID(r.Seal) {
		r.Replid = id
	}
}

// isProcessID reports whether replid is known to belong to the process of the last connection check.
func (n *State) isProcessID(replid string) bool {
	id := BareID(replid)
	return id == n.process.replid || id == n.continuousID()
}

// isFromUnknownProcess reports whether only a connection check can tell which process has sent r.
func (n *State) isFromUnknownProcess(r *backend.Reply) bool {
	return r.Facts == nil && !n.isProcessID(r.Replid)
}

// originText returns the origin to store with the seal text, taking the cause of the quarantine from o. It returns ""
// if the process that the seal refers to is unknown.
func (n *State) originText(o origin, text string) string {
	if n.process.run == "" || !n.isProcessID(sealedID(text)) {
		return ""
	}
	o.run = n.process.run
	o.replid = n.process.replid
	o.seal = text
	return o.text()
}

// originOf returns the stored origin if it belongs to exactly this seal text, and the zero origin otherwise.
func (n *State) originOf(text string) origin {
	// In data of 0.2, a seal may stand beside an origin that describes an earlier quarantine.
	if n.origin.seal != text { //mutant:AnyOrigin false
		return origin{}
	}
	return n.origin
}

// shouldRewriteOrigin reports whether the origin of a valid seal is missing or no longer describes the server. It is
// false while the process that sent r is unknown.
func (n *State) shouldRewriteOrigin(r *backend.Reply) bool {
	o := n.origin
	p := n.process
	if p.run == "" || !n.isProcessID(r.Replid) {
		return false
	}

	return o.run != p.run || o.replid != p.replid || sealedID(o.seal) != sealedID(r.Seal)
}

// explainStaleSeal returns the cause of the quarantine that follows the stale seal got. The zero origin means that
// nothing is known, and the long quarantine applies.
func (n *State) explainStaleSeal(got seal.Seal, r *backend.Reply, now clock.Moment) origin {
	// If only evictions have made the seal stale, they have replaced no master, so the short quarantine may be enough.
	if EvictedSince(got.Replid, r.Replid) {
		// The seal's term shows that another server has been the master in between.
		replaced := n.wasReplacedSince(got, r) //mutant:CalmOldTerm false
		// Or the sentinels have known this master too briefly to rule that out, as after their restart.
		unproven := n.unprovenFor(r, now.Instant) != 0 //mutant:CalmUnproven false
		if replaced || unproven {
			return origin{}
		}

		// An eviction during a long quarantine must not end its wait for the old master.
		stopped := n.originOf(r.Seal).oldMasterStopped || n.isQuarantineOver(got, r, now) //mutant:CalmEarly true
		return origin{oldMasterStopped: stopped}
	}

	// After a failover, the old master's evidence counts only for its own replica.
	o := n.origin
	p := n.process
	continuesHistory := p.former == o.replid //mutant:OtherHistory true
	// A restart from a snapshot shows the same former ID as a promotion does.
	promoted := p.promoted //mutant:RestartedHeir true
	if sealedID(o.seal) != BareID(got.Replid) || !continuesHistory || !promoted {
		return origin{} // the server is not the direct successor of the process that was sealed
	}

	// The old master cannot vouch for locks that it had lost itself, so its own quarantine must be over.
	quarantined := !n.isQuarantineOver(got, r, now) //mutant:CopiedQuarantine false
	// Nor does it know the locks of a master in between, of which there must be no sign.
	t, hasTerm := parseTerm(r.Term, r.Seal)
	if !n.followsDirectly(o, t, hasTerm) || quarantined {
		return origin{}
	}
	return origin{former: former{run: o.run, evicted: evictions(got.Replid), epoch: t.epoch}}
}

// isQuarantineOver reports whether a stale seal's own quarantine has ended, by both its key and its age (see
// checkSealAge).
func (n *State) isQuarantineOver(got seal.Seal, r *backend.Reply, now clock.Moment) bool {
	if r.Quarantined {
		return false
	}
	if got.At == 0 {
		return true // the seal never had a quarantine, or a client has seen all of it pass
	}

	// The timestamp may be from a wrong clock. A seal that we saw appear is no older than our last read before it.
	q := n.quarantineOf(n.originOf(r.Seal))
	mayBeThatOld := n.newSeal.staleAfter == clock.Instant{} || now.Mono-n.newSeal.staleAfter.Mono >= q
	return got.At+q <= now.Wall && mayBeThatOld
}

// followsDirectly reports whether nothing shows another master between the current one and the one with origin o and term t.
// Sentinels count every failover. The shards of a Cluster share one epoch counter, so there the inquiry has to decide.
func (n *State) followsDirectly(o origin, t sealedTerm, hasTerm bool) bool {
	switch n.config.Kind {
	case Sentinel:
		return hasTerm && t.epoch+1 == n.term.epoch //mutant:SkippedEpoch hasTerm
	case Address:
		return n.address.before == "" || n.address.before == o.run //mutant:AddressBetween true
	default:
		return hasTerm
	}
}
