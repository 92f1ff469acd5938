package change

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file reads the nodes of both lists at the start of a change (change.go). It keeps what each site has shown in a
// participant, on which judge.go decides.

// participant is a seal site (a node, or a bucket of a Cluster) in either list of a change.
type participant struct {
	set      *nodeset.Set
	index    int    // index in set.SealSites
	addr     string // the node's address
	stays    bool   // in the list that is in force after the command
	inOther  bool   // in change.other
	excluded bool   // ignored by the change: permanently shut down, or found retired by an undo

	replid               string
	sealText, recordText string       // as last read or written; the next write is conditional on them
	seal                 seal.Seal    // zero if there is no seal, or its format is unknown
	record               *seal.Change // nil if there is no record
	names                []string     // the node's names in lists: its address, and those that earlier runs recorded
}

func (p *participant) voter() *node.Voter { return p.set.SealSites[p.index] }
func (p *participant) name() string       { return p.set.Deployment.Names[p.index] }

// lag returns how long a master that p has replaced may keep granting locks.
func (p *participant) lag() time.Duration {
	return p.voter().Quarantine() - p.set.Deployment.Quarantine
}

func (p *participant) isClosed() bool  { return p.seal.Mode == seal.Moving || p.seal.Mode == seal.Void }
func (p *participant) isRetired() bool { return p.seal.Mode == seal.Retired }

// isOpened reports whether p already has the seal that the change would give it.
func (p *participant) isOpened() bool { return p.stays && p.seal.Spec == p.voter().Spec() }

// isMovedOut reports whether p was retired by a move. Seals of older releases do not distinguish that from Retire.
func (p *participant) isMovedOut() bool { return p.isRetired() && !p.hasPhase(seal.ByHand) }

// hasPhase reports whether p has a change record in the given phase.
func (p *participant) hasPhase(phase seal.Phase) bool {
	return p.record != nil && p.record.Phase == phase
}

// lastInForce returns p's seal if it is in force, or the old list's seal if p is closed. Otherwise, or if that seal was
// not recorded, it returns the zero Seal.
func (p *participant) lastInForce() (s seal.Seal) {
	switch {
	case p.seal.IsInForce():
		return p.seal
	case p.isClosed() && p.record != nil:
		s, _ = seal.Parse(p.record.Was)
	}
	return s
}

// formatSeal returns the text of a seal for p, with the current time plus ahead as its timestamp.
func (p *participant) formatSeal(spec seal.Spec, ahead time.Duration) string {
	return p.voter().FormatSeal(spec, clock.Read(p.set.Clock).Wall+ahead, p.replid)
}

// update stores the seal and the change record in r.
func (p *participant) update(r *backend.Reply) {
	p.sealText = r.Seal
	p.recordText = r.Change
	p.record = seal.ParseChange(r.Change, r.Seal)
	p.seal, _ = seal.Parse(r.Seal)
}

// hasLost reports whether r lacks a seal or a record that p had.
func (p *participant) hasLost(r *backend.Reply) bool {
	lostSeal := p.sealText != "" && r.Seal == ""
	lostRecord := p.recordText != "" && r.Change == ""
	return lostSeal || lostRecord
}

// learn is update for a seal that this run has not written, which may give p other names.
func (p *participant) learn(r *backend.Reply) {
	p.update(r)

	// Records name nodes by address, and an earlier run may have reached this node under another.
	p.names = append(p.votes(), p.addr)
	if p.record != nil {
		p.names = append(p.names, p.record.Names...)
	}
	p.names = slices.Compact(slices.Sorted(slices.Values(p.names)))
}

// votes returns the names of the votes that p's seal represents. Changing a Cluster's number of votes only divides the
// same buckets differently, and a change reaches all buckets, so in that case p represents all of the old votes.
func (p *participant) votes() []string {
	was := p.lastInForce().Votes
	now := p.voter().Config().ClusterVotes
	if was == 0 || now == 0 || was == now {
		return []string{p.addr}
	}

	// The number of old votes comes from a server, so it is bounded. The names derive from the Cluster's first vote.
	names := make([]string, min(was, len(p.set.SealSites)))
	for k := range names {
		names[k] = fmt.Sprintf("%s/%d", p.set.Where[p.set.Deployment.Groups[p.index]], k)
	}
	return names
}

// newChange prepares a run, without I/O. The pipelines write no seals until the caller calls end.
func newChange(s *nodeset.Set, op string, other, gone []nodeset.Site) *change {
	c := &change{op: op, runID: token.NewID(), set: s, other: other, gone: make(map[string]bool)}
	for _, n := range gone {
		c.gone[n.Where] = true
	}

	s.Deployment.BeginManualSeal()

	// A node of both lists takes part once, through s.
	c.otherOnly = c.newSetOf(func(n nodeset.Site) bool { return !slices.Contains(s.Where, n.Where) })
	for _, set := range c.sets() {
		for i, v := range set.SealSites {
			where := set.Where[v.Config().Index]
			c.participants = append(c.participants, &participant{
				set: set, index: i, addr: where, names: []string{where},
				stays: set == s, inOther: slices.Contains(c.otherList().Nodes, where), excluded: c.gone[where],
			})
		}
	}
	return c
}

// newSetOf returns a Set of the nodes in c.other that match and are not gone, or nil if there are none. The Set is
// never used for locking, so its pipelines write no seals.
func (c *change) newSetOf(match func(nodeset.Site) bool) *nodeset.Set {
	sites := slices.DeleteFunc(slices.Clone(c.other), func(n nodeset.Site) bool { return c.gone[n.Where] || !match(n) })
	if len(sites) == 0 {
		return nil
	}

	// The Set may lack nodes, but its quorum and its size are those of the whole list.
	settings := c.set.Settings
	settings.Majority = len(c.other)/2 + 1
	settings.ListSize = len(c.other)
	return nodeset.New(sites, settings, func(*node.Voter, node.Event) {})
}

// end closes the connections that the run has opened, and lets the pipelines write seals again.
func (c *change) end() {
	if c.otherOnly != nil {
		c.otherOnly.Close()
	}
	c.set.Deployment.EndManualSeal()
	c.set.NotifyAll()
}

func (c *change) sets() []*nodeset.Set {
	if c.otherOnly == nil {
		return []*nodeset.Set{c.set}
	}
	return []*nodeset.Set{c.set, c.otherOnly}
}

func (c *change) otherList() seal.List {
	l := seal.List{N: len(c.other)}
	for _, n := range c.other {
		l.Nodes = append(l.Nodes, n.Where)
	}
	return l
}

// count returns the number of participants that match and are not excluded.
func (c *change) count(match func(*participant) bool) (n int) {
	for _, p := range c.participants {
		if !p.excluded && match(p) {
			n++
		}
	}
	return n
}

// aboutChange is like [nodeset.Set.About], but the call also has the key of the change record.
func aboutChange(s *nodeset.Set, op backend.Op) backend.Call {
	call := s.About(op)
	call.ChangeKey = backend.ChangePrefix + s.Prefix
	return call
}

// read reads the seal and the change record of every participant that is not gone, and sets c.quarantine.
func (c *change) read(ctx context.Context) error {
	if c.set.Mode == seal.Test {
		return diag.Wrong(c.op, "", "changes seals, and the test mode neither needs nor writes any; for a real deployment "+diag.TestModeOff)
	}
	if err := c.checkArguments(); err != nil {
		return err
	}

	servers := make(map[string]*participant)
	for _, s := range c.sets() {
		participants := slices.DeleteFunc(slices.Clone(c.participants), func(p *participant) bool { return p.set != s })
		isExcluded := func(i int) bool { return participants[i].excluded }

		// The nodes that leave must answer too. Unless they are closed, old clients could go on locking there.
		hellos, err := survey(ctx, s, c.op, isExcluded)
		//mutant:OldStaysOpen if err != nil && s == c.otherOnly { c.participants = slices.DeleteFunc(c.participants, func(p *participant) bool { return !p.stays }); c.op, c.other = opReseal, nil; continue }
		if err != nil {
			return c.explainUnanswered(s, err)
		}

		for _, i := range slices.DeleteFunc(allSealSites(s), isExcluded) {
			p := participants[i]
			id := hellos[i].Reply.Facts.RunID
			if q := servers[id]; q != nil {
				mayShareServer := q.set == s && p.voter().Config().ClusterVotes != 0 // buckets of one Cluster
				if !mayShareServer {
					return duplicateServerError(p, q)
				}
			}

			servers[id] = p
			p.replid = hellos[i].Reply.Replid
			p.learn(hellos[i].Reply)
		}

		c.quarantine = max(c.quarantine, quarantineAfter(s, hellos))
		c.outcome.Evicting = append(c.outcome.Evicting, sealEvictionWarnings(s, hellos)...)
	}
	return nil
}

// checkArguments refuses arguments that are wrong whatever the state of the nodes. It does not require a majority of an
// undo's new list, which may not be needed.
func (c *change) checkArguments() error {
	if slices.ContainsFunc(slices.Concat(c.set.Where, c.otherList().Nodes), sentinel.IsClientName) {
		return diag.Wrong(c.op, "", "records the addresses of the nodes, and a failover client shows none; "+sentinel.ClientAdvice)
	}
	if c.op == opMove && len(c.other) == 0 {
		return diag.Wrong("old list", "", "is empty, so there is nothing to move; give all nodes of the list in force")
	}

	for _, n := range c.other {
		if i := slices.Index(c.set.Where, n.Where); i >= 0 && c.set.Voters[i].Config().DB != n.Dialer.DB() {
			return diag.Wrong("node "+c.set.Names[i], "", "is in both lists with different databases, and a change cannot close one and open the other; keep its database")
		}
	}

	if old := c.oldList(); c.op != opRetire && !c.isMajority(old, anyParticipant) {
		return c.tooManyGoneError(old)
	}
	if i := slices.IndexFunc(c.participants, func(p *participant) bool { return p.excluded }); i >= 0 && c.op == opMove {
		return diag.Wrong("node "+c.participants[i].name(), "", "is listed as gone, but is also in the new list; list an empty server in its place in "+newListName())
	}
	return nil
}

func anyParticipant(*participant) bool { return true }

func (c *change) tooManyGoneError(l seal.List) error {
	gone := len(slices.DeleteFunc(slices.Clone(l.Nodes), func(where string) bool { return !c.gone[where] }))
	return diag.Wrong("gone nodes", fmt.Sprintf("%d of %d", gone, l.N), "are too many: a majority of their list is needed; bring nodes back. "+c.startOverAdvice())
}

// explainUnanswered adds advice about a permanently dead node to err, the error of a survey of s.
func (c *change) explainUnanswered(s *nodeset.Set, err error) error {
	asGone := "a node that leaves the list and is permanently shut down need not answer: name it with " + diag.ForReader("the argument gone", "--gone")
	_, silent := errtype.As[*unansweredError](err)
	switch {
	case !silent || c.op == opRetire:
		return err
	case s == c.otherOnly || c.op == opUndo:
		return fmt.Errorf("%w; %s", err, asGone)
	}
	return fmt.Errorf("%w%s", err, replaceDeadAdvice)
}

// duplicateServerError returns the error for a server that both lists contain under different addresses. Its one seal
// would have two participants, one that stays and one that leaves. A Cluster is treated as a whole, since buckets may
// move between the two surveys: any master that appears in both lists is a duplicate.
func duplicateServerError(p, q *participant) error {
	what := "node " + p.name()
	other := q.name()

	if p.voter().RunID() == "" {
		return diag.Wrong(what, "", "cannot be told from "+other+", since INFO shows no run_id; make this change as a user who may run INFO")
	}
	if p.voter().Config().IsGroup() != q.voter().Config().IsGroup() {
		return diag.Wrong(what, "", "is the same server as "+other+"; write it the same way in both lists: a master that gets sentinels stays in its list, and only the address that clients have for it changes")
	}
	if p.voter().Config().ClusterVotes == 0 || q.voter().Config().ClusterVotes == 0 {
		return diag.Wrong(what, "", "is the same server as "+other+", under another address; write it the same way in both lists")
	}
	return diag.Wrong(what, "", "is in the same Cluster as "+other+", with other addresses or another number of votes; write it the same way in both lists: "+
		"to change the votes of one Cluster, give all clients the new number and apply it with "+seal.ResealName()+", as a separate step. "+seal.ResealCaution)
}
