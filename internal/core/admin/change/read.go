package change

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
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

// isMovedOut reports whether p was retired by a move. Data of 0.2 does not distinguish that from Retire.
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

func anyParticipant(*participant) bool { return true }
