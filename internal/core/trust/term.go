package trust

import (
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file detects a master that was replaced and later became the master again. Such a server has not restarted, so
// its replication ID is unchanged and its seal looks valid, but it lacks the locks that its successor granted (hazard
// H11). A Sentinel group counts its failovers in a config epoch. The epoch under which a seal was written is stored
// with the seal, and is called its term. A sentinel forgets the epoch when it loses its data or is told to monitor the
// master afresh, so it also matters for how long a majority of the sentinels has known this master. A Cluster's epochs
// say less, since they belong to masters and not to slots; see owner.go. An address has no terms (address.go).

// termFormat is the version tag at the start of a term's text.
const termFormat = "t1"

// term is the term that a new seal gets, and what decides whether the term of a stored seal is still valid.
type term struct {
	// known is set by the first lookup of the master. It stays false for an address.
	known bool

	// A new seal is stored with epoch. A seal that was stored with less than from is invalid, since another master may
	// have come after it. from is never above epoch. For a Sentinel group each lookup sets both to the same value (learn).
	// For a bucket from stays behind while only the owner's epoch rises (owner.go).
	epoch int64
	from  int64

	// For how long the server has been the master, as of the last lookup. Only sentinels can forget that, so for a
	// bucket both ages are clock.Longest.
	at          clock.Instant // when the sentinels had answered, or the Cluster's masters were asked
	age         time.Duration // a lower bound; it keeps growing while this client follows the master without a gap
	reportedAge time.Duration // the age as the sentinels reported it, which is less after they restart

	// For a bucket. Both are updated when it connects, and read by ruleOutFailover.
	elsewhere int64 // the epoch of the last other owner that this client has seen; the bucket may have lost locks there
	replicas  int   // how many replicas the Cluster lists for the owner
}

// learn records the master that a majority reported in a lookup that ended at now. same says that this client has
// followed that master without a gap.
func (t *term) learn(m Confirmation, now clock.Instant, same bool) {
	age := m.Age
	if same && t.known {
		age = max(age, t.since(now)) // sentinels that have restarted report less than this client has seen
	}
	*t = term{known: true, epoch: m.Epoch, from: m.Epoch, at: now, age: age, reportedAge: m.Age}
}

// since returns a lower bound on how long the server has been the master.
func (t *term) since(now clock.Instant) time.Duration { return t.age + max(0, now.ShortestSince(t.at)) }

// sealedTerm is the term that is stored with a seal.
type sealedTerm struct {
	epoch int64
	at    int64 // µs of the node's TIME
}

// termText returns the term to store with a seal that is written now: t1|epoch|TIME in µs|seal. If no term is known, as
// for an address, it returns "", and none is written.
func (n *State) termText(epoch int64, seal string, now clock.Instant) string {
	if !n.term.known {
		return ""
	}
	return termFormat + "|" + strconv.FormatInt(epoch, 10) + "|" + strconv.FormatInt(n.clock.timeAt(now), 10) + "|" + seal
}

// parseTerm parses the term of a seal. It returns false if there is no term, or if the term belongs to another seal:
// clients before version 2 of the format write seals without a term.
func parseTerm(text, seal string) (t sealedTerm, ok bool) {
	f := strings.SplitN(text, "|", 4)
	if len(f) != 4 || f[0] != termFormat || f[3] != seal {
		return t, false
	}

	var err1, err2 error
	t.epoch, err1 = strconv.ParseInt(f[1], 10, 64)
	t.at, err2 = strconv.ParseInt(f[2], 10, 64)
	return t, err1 == nil && err2 == nil
}

// wasReplacedSince reports whether the seal is from an earlier term, which means that another server has been the
// master since. It also returns true if the seal was written with a term that is now missing, as when one of the two
// keys was lost in a slot migration.
func (n *State) wasReplacedSince(got seal.Seal, r *backend.Reply) bool {
	if !n.term.known { //mutant:OldTerm true
		return false
	}

	t, ok := parseTerm(r.Term, r.Seal)
	if !ok {
		return got.Termed
	}
	return t.epoch < n.term.from
}

// unprovenFor returns how much longer the node does not vote because it may have been replaced in a failover that its
// sentinels no longer remember. A seal that was written while they have known this master rules that out.
func (n *State) unprovenFor(r *backend.Reply, now clock.Instant) time.Duration {
	if !n.term.known { //mutant:NamedAnew true
		return 0
	}

	// The term is dated by the node's clock, so masterSince is on that clock too.
	age := n.term.since(now)
	t, ok := parseTerm(r.Term, r.Seal)
	masterSince := n.clock.timeAt(now) - age.Microseconds()
	if ok && t.epoch == n.term.epoch && t.at >= masterSince {
		return 0
	}

	// After a whole quarantine as the master, the locks of any master in between have expired.
	return max(0, n.longQuarantine()-age)
}

// shouldRewriteTerm reports whether the term stored with a valid seal would not convince other clients, as after a restart
// of the sentinels or with clients that write no term.
func (n *State) shouldRewriteTerm(r *backend.Reply, now clock.Instant) bool {
	if !n.term.known {
		return false
	}

	// A new client has only the age that the sentinels report, and not the longer one that this client has seen.
	t, ok := parseTerm(r.Term, r.Seal)
	reportedAge := n.term.reportedAge + max(0, now.ShortestSince(n.term.at))
	reportedSince := n.clock.timeAt(now) - reportedAge.Microseconds()
	return !ok || t.epoch != n.rewrittenEpoch(r.Term, r.Seal) || t.at < reportedSince
}

// rewrittenEpoch returns the epoch to write when rewriting a valid seal with the given stored term. A Cluster's epochs
// only rise, so a higher stored epoch comes from a better informed client. Overwriting it would make that client start
// a quarantine again and again. Sentinels may restart their count, so for them our own epoch is written.
func (n *State) rewrittenEpoch(term, seal string) int64 {
	if t, ok := parseTerm(term, seal); ok && n.config.Kind == Bucket {
		return max(t.epoch, n.term.epoch)
	}
	return n.term.epoch
}

// FormatSeal returns the text of a seal for this node. If a term is stored with it, the timestamp gets a leading plus,
// which clients before version 2 of the format read as the sign of the number.
func (n *State) FormatSeal(s seal.Spec, at time.Duration, replid string) string {
	replid = strings.TrimSuffix(replid, noLedger) // the seal comes with a new ledger
	if !n.term.known {
		return s.Text(at, replid)
	}

	const timeField = 5
	f := strings.SplitN(s.Text(at, replid), "|", timeField+1)
	f[timeField] = "+" + f[timeField]
	return strings.Join(f, "|")
}

// AddTermAndOrigin adds this node's term and origin to a call that was built without reference to a node.
func (n *State) AddTermAndOrigin(c *backend.Call, now clock.Instant) {
	if c.SealKey == "" {
		return
	}

	own := n.sealCall(c.Op)
	c.TermKey = own.TermKey
	c.OriginKey = own.OriginKey
	if c.Op == backend.Seal && c.Value != "" { // a Seal call without a value writes no seal
		c.Term = n.termText(n.term.epoch, c.Value, now)
		c.Origin = n.originText(origin{}, c.Value) // no cause is known, so nothing shortens the quarantine
	}
}
