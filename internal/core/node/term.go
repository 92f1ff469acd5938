package node

import (
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is what tells a master that was replaced and is back. It did not restart, so
// its replid is what it was and its seal looks good, but what its successor granted
// meanwhile is not there (hazard H11). A Sentinel group counts its failovers, and a
// Cluster its changes of owners, in a config epoch. The one under which the seal was
// written stands beside it: the term. A Sentinel forgets its epoch with its data, or when
// it is told to monitor a master anew; so the time counts, too, since when a majority
// has had this master.

// TermFormat begins the text of a term.
const TermFormat = "t1"

// term is under which epoch the server has the vote. It is a state machine without clock.
type term struct {
	known       bool // nothing is, of a server that nobody replaces
	epoch       int64
	from        int64         // an earlier one than this is another's time
	at          clock.Instant // when the sentinels, or the masters of a Cluster, were asked…
	age         time.Duration // …and how long at least it had been the master then, as far as we know…
	reportedAge time.Duration // …and by their own word, which is less where they restarted
}

// learn takes a master that a majority named when asked at the given time. Same: it is
// the one that we have followed without a gap.
func (t *term) learn(m MasterInfo, asked clock.Instant, same bool) {
	age := m.Age
	if same && t.known {
		age = max(age, t.since(asked))
	}
	*t = term{known: true, epoch: m.Epoch, from: m.Epoch, at: asked, age: age, reportedAge: m.Age}
}

// since is how long it has been the master.
func (t *term) since(now clock.Instant) time.Duration { return t.age + max(0, now.Waited(t.at)) }

// sealedTerm is the term that stands beside a seal.
type sealedTerm struct {
	epoch int64
	at    int64 // µs of the node's TIME
}

// termText is the term beside a seal that is written now: t1|epoch|TIME in µs|the seal.
func (n *State) termText(epoch int64, seal string, now clock.Instant) string {
	if !n.term.known {
		return ""
	}
	return TermFormat + "|" + strconv.FormatInt(epoch, 10) + "|" + strconv.FormatInt(n.timeAt(now), 10) + "|" + seal
}

// parseTerm reads the term of a seal; false where there is none, or it is another seal's:
// clients before version 2 of the format write seals without.
func parseTerm(text, seal string) (t sealedTerm, ok bool) {
	f := strings.SplitN(text, "|", 4)
	if len(f) != 4 || f[0] != TermFormat || f[3] != seal {
		return t, false
	}
	var err1, err2 error
	t.epoch, err1 = strconv.ParseInt(f[1], 10, 64)
	t.at, err2 = strconv.ParseInt(f[2], 10, 64)
	return t, err1 == nil && err2 == nil
}

// wasReplacedSince says that the seal is of an earlier term: another server had the vote since.
// So it does where the term is missing that was written with the seal: they were moved with
// a slot, and one of them was lost on the way.
func (n *State) wasReplacedSince(got seal.Seal, r *backend.Reply) bool {
	if !n.term.known {
		return false
	}
	t, ok := parseTerm(r.Term, r.Seal)
	return ok && t.epoch < n.term.from || !ok && got.Termed
}

// learnEndpointTerm learns the latest term of an address that fails over. Nobody counts its failovers but who
// seals its servers, and that one may never have seen the server before. So a new term is the wall clock in
// ms, and above the highest that was seen. A master to which the address leads back is then known to those who
// have seen its successor.
func (n *State) learnEndpointTerm(r *backend.Reply) {
	if t, ok := parseTerm(r.Term, r.Seal); n.Kind == Endpoint && ok && t.epoch >= n.term.from {
		n.term.epoch, n.term.from = t.epoch, t.epoch
	}
}

// unprovenFor is how long the node still abstains because it may have been replaced by a
// server of which its sentinels know nothing any more. A seal that was written since they
// have this master proves that it was not.
func (n *State) unprovenFor(r *backend.Reply, now clock.Instant) time.Duration {
	if !n.term.known {
		return 0
	}
	age := n.term.since(now)
	t, ok := parseTerm(r.Term, r.Seal)
	if ok && t.epoch == n.term.epoch && t.at >= n.timeAt(now)-age.Microseconds() {
		return 0
	}
	return max(0, n.Quarantine()-age)
}

// shouldRenewTerm says that others would find no proof in what stands beside a good seal, as
// after a restart of the sentinels, or of clients that write none.
func (n *State) shouldRenewTerm(r *backend.Reply, now clock.Instant) bool {
	if !n.term.known {
		return false
	}
	t, ok := parseTerm(r.Term, r.Seal)
	reportedAge := n.term.reportedAge + max(0, now.Waited(n.term.at))
	return !ok || t.epoch != n.renewedEpoch(r.Term, r.Seal) || t.at < n.timeAt(now)-reportedAge.Microseconds()
}

// renewedEpoch is the epoch to be written beside a good seal, where that term stands. A Cluster's epochs only
// rise, so a higher one is of a client that knows more. Ours in its place would make that client
// begin a quarantine, again and again. Sentinels may count anew, so there ours holds.
func (n *State) renewedEpoch(term, seal string) int64 {
	if t, ok := parseTerm(term, seal); ok && !n.IsGroup() {
		return max(t.epoch, n.term.epoch)
	}
	return n.term.epoch
}

// FormatSeal is the seal for the node as it is written, with the sign that a term stands beside
// it. Clients before version 2 of the format read the sign as that of a number.
func (n *State) FormatSeal(s seal.Spec, at time.Duration, replid string) string {
	if !n.term.known {
		return s.Text(at, replid)
	}
	f := strings.SplitN(s.Text(at, replid), "|", 6)
	f[5] = "+" + f[5]
	return strings.Join(f, "|")
}

// AddTermAndOrigin adds the term and the origin to a call that was made for any node.
func (n *State) AddTermAndOrigin(c *backend.Call, now clock.Instant) {
	if c.SealKey == "" {
		return
	}
	c.TermKey, c.OriginKey = n.termKey(), n.Deployment.originKey
	if c.Op == backend.Seal && c.Value != "" {
		c.Term, c.Origin = n.termText(n.term.epoch, c.Value, now), n.originText(origin{}, c.Value)
	}
}
