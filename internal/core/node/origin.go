package node

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file tells what a stale seal stands for, so that a node pauses only for what it may have forgotten. A new
// replication id may be a restart, a promotion, or a backup that lost nothing. The origin, a key beside the seal, has
// the facts that tell them apart. Without one, as beside the seals of older clients, the worst is assumed.

// originFormat begins the text of an origin.
const originFormat = "o1"

// origin is which process a seal was written for, and what its quarantine is for.
type origin struct {
	run    string // the run_id
	replid string // the replication id that it was last seen with
	seal   string

	// The rest holds for the very text of that seal alone: an older client may have begun another quarantine.
	oldMasterStopped bool   // no old master goes on granting
	former           former // whom it has replaced, if that one's word may cut the quarantine (inquiry.go)
}

// former is the master that had the vote before, as its seal and term showed it.
type former struct {
	run     string // "" for none
	evicted int64
	epoch   int64
}

// text is o1|run_id|replid|calm|the former's run_id|its evictions|its epoch|the seal.
func (o origin) text() string {
	return fmt.Sprintf("%s|%s|%s|%t|%s|%d|%d|%s", originFormat, o.run, o.replid, o.oldMasterStopped, o.former.run, o.former.evicted, o.former.epoch, o.seal)
}

// parseOrigin returns the zero origin for a text that this version does not write.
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
	return origin{run: f[1], replid: f[2], oldMasterStopped: f[3] == "true", former: former{f[4], evicted, epoch}, seal: f[7]}
}

// sealedID returns the replication id in a seal's text, without the evictions.
func sealedID(text string) string { return bareID(text[strings.LastIndexByte(text, '|')+1:]) }

// process is a server as one connection check has shown it. A closing check does not show the run_id, and a proxy
// may keep a connection while its server restarts. So a replication id belongs to a process only by such a check.
type process struct {
	run, replid string
	former      string // master_replid2
	promoted    bool
}

// readOrigin takes the origin from a reply to a call that asked for it, and the process from a connection check.
func (n *State) readOrigin(r *backend.Reply) {
	if r.Code != backend.OK && r.Code != backend.Other {
		return
	}
	if r.Origin != n.originRead {
		o := parseOrigin(r.Origin)
		if o.replid != n.origin.replid {
			n.inquiry = inquiry{out: n.inquiry.out}
		}
		n.origin, n.originRead = o, r.Origin
	}
	if r.Facts != nil {
		p := process{r.Facts.RunID, r.Replid, r.Former, r.Facts.Promoted}
		n.process, n.recheckTerm = p, n.recheckTerm || p != n.process
	}
}

// continuousID returns the id under which the process was sealed, if it has been that master ever since; else "". It has
// not restarted, and after a time as a replica it would show a former id for repl-backlog-ttl. So any id that it has
// drawn since was for a first replica or a freed backlog.
func (n *State) continuousID() string {
	if n.origin.run != n.process.run || n.process.former != "" {
		return ""
	}
	return sealedID(n.origin.seal)
}

// keepID lets a server that has lost nothing go on under the id in its seal.
func (n *State) keepID(r *backend.Reply) {
	if id := n.continuousID(); id != "" && r.Replid == n.process.replid && id == sealedID(r.Seal) {
		r.Replid = id
	}
}

// isProcessID reports whether a replication id is known to be that of the process.
func (n *State) isProcessID(replid string) bool {
	id := bareID(replid)
	return id == n.process.replid || id == n.continuousID()
}

// originText is the origin for a seal that is written now, with what o says of its quarantine; "" if the process
// that the seal names is not known.
func (n *State) originText(o origin, text string) string {
	if n.process.run == "" || !n.isProcessID(sealedID(text)) {
		return ""
	}
	o.run, o.replid, o.seal = n.process.run, n.process.replid, text
	return o.text()
}

// originOf returns the origin if it is that of this very seal, and else the zero one.
func (n *State) originOf(text string) origin {
	if n.origin.seal != text {
		return origin{}
	}
	return n.origin
}

// shouldRenewOrigin reports whether the origin beside a good seal is missing, or does not name the server as it is now.
func (n *State) shouldRenewOrigin(r *backend.Reply) bool {
	o, p := n.origin, n.process
	return p.run != "" && n.isProcessID(r.Replid) && (o.run != p.run || o.replid != p.replid || sealedID(o.seal) != sealedID(r.Seal))
}

// quarantineOf returns how long a quarantine with this origin lasts.
func (n *State) quarantineOf(o origin) time.Duration {
	if o.oldMasterStopped {
		return n.Deployment.Quarantine
	}
	return n.Quarantine()
}

// sealQuarantine returns how long the quarantine of the seal that was read last is.
func (n *State) sealQuarantine() time.Duration { return n.quarantineOf(n.originOf(n.sealText)) }

// explainStaleSeal returns what can be said for the quarantine that follows a stale seal.
func (n *State) explainStaleSeal(got seal.Seal, r *backend.Reply, now clock.Moment) origin {
	if evictedSince(got.Replid, r.Replid) { // it has been the master all the time, so there is no new old one
		stayed := !n.wasReplacedSince(got, r) && n.unprovenFor(r, now.Instant) == 0
		return origin{oldMasterStopped: stayed && (n.originOf(r.Seal).oldMasterStopped || n.isQuarantineOver(got, r, now))}
	}
	o, p := n.origin, n.process
	t, hasTerm := parseTerm(r.Term, r.Seal)
	if sealedID(o.seal) != bareID(got.Replid) || p.former != o.replid || !p.promoted {
		return origin{} // it has not taken over from the process that was sealed
	}
	if !hasTerm || !n.followsTerm(t) || !n.isQuarantineOver(got, r, now) {
		return origin{}
	}
	return origin{former: former{run: o.run, evicted: evictions(got.Replid), epoch: t.epoch}}
}

// isQuarantineOver reports whether a stale seal's quarantine is over, by both of its guards (see outlived).
func (n *State) isQuarantineOver(got seal.Seal, r *backend.Reply, now clock.Moment) bool {
	q := n.quarantineOf(n.originOf(r.Seal))
	watched := n.staleAfter == clock.Instant{} || now.Mono-n.staleAfter.Mono >= q
	return !r.Quarantined && (got.At == 0 || got.At+q <= now.Wall && watched)
}

// followsTerm reports whether no other master has had the vote between that term and ours, as far as terms tell.
// Sentinels count each failover. A Cluster's shards share their epochs, so there the inquiry decides.
func (n *State) followsTerm(t sealedTerm) bool {
	switch n.Kind {
	case Sentinel:
		return t.epoch+1 == n.term.epoch
	case Endpoint:
		return t.epoch >= n.term.from
	case Plain, Bucket:
	}
	return n.Kind == Bucket
}
