package change

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/admin/change/carry"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has the commands that change the list of nodes. Each prepares a run of the state machine in change.go, and
// reports the state that the run has left.

// The names of the commands, as they appear in errors.
const (
	opReseal = "reseal"
	opMove   = "reconfigure"
	opUndo   = "undo reconfigure"
	opRetire = "retire"
)

// Reseal seals the nodes again with the Set's settings, as is needed to add nodes, or to change the max TTL or the
// mode.
func Reseal(ctx context.Context, s *nodeset.Set) (Outcome, error) {
	return runChange(ctx, s, opReseal, nil, nil)
}

// JudgeReseal returns the error with which Reseal would be refused now, or nil. It writes nothing.
// Sharded.Reseal asks all its groups first, so that the refusal of one leaves the others unchanged.
func JudgeReseal(ctx context.Context, s *nodeset.Set) error {
	c := newChange(s, opReseal, nil, nil)
	defer c.end()

	if err := c.read(ctx); err != nil {
		return err
	}
	if _, err := c.judge(); err != nil {
		return err
	}
	return carry.Check(ctx, c.move(s))
}

// Reconfigure moves a deployment from the list from to the Set's list. gone are the nodes that are permanently shut
// down, and need not answer.
func Reconfigure(ctx context.Context, s *nodeset.Set, from, gone []nodeset.Site) (Outcome, error) {
	return runChange(ctx, s, opMove, from, gone)
}

// UndoReconfigure rolls back a move from the Set's list to the list to, which must not have been opened yet.
func UndoReconfigure(ctx context.Context, s *nodeset.Set, to, gone []nodeset.Site) (Outcome, error) {
	return runChange(ctx, s, opUndo, to, gone)
}

// Retire removes all nodes of the Set from whichever list they belong to. It is for servers that leave a deployment but
// stay up.
func Retire(ctx context.Context, s *nodeset.Set) (Outcome, error) {
	return runChange(ctx, s, opRetire, nil, nil)
}

// Outcome holds details of an Init or a change, for its caller to print. Its warnings also apply after an error.
type Outcome struct {
	Idle     bool // there was nothing to do
	Unsealed bool // Retire found a node without a seal, so its clients may use another prefix or database
	Waiting  bool // InitForce has left a node that does not vote until a quarantine is over

	NotVoting error    // the errors of the minority that Init has left without a vote, or nil
	Evicting  []string // a warning for each node whose evictions would cause quarantines in the Set's mode, or undo a change
}

// runChange runs a command. If the command fails midway, the error describes the state that it has left.
func runChange(ctx context.Context, s *nodeset.Set, op string, other, gone []nodeset.Site) (Outcome, error) {
	c := newChange(s, op, other, gone)
	defer c.end()

	// Closing the Set does not close the connections to the other list, so it has to cancel the run.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.Following(), cancel)()

	err := c.advance(ctx)
	_, ended := errtype.As[*diag.Ended](err)
	if ended && s.Following().Err() != nil {
		err = diag.ErrClosed
	}

	// The operator must learn whether clients are refused until the command is repeated.
	refused := errors.Is(err, errSealedMeanwhile) || errors.Is(err, errSealLost)
	stopped := ended || refused
	switch {
	case err != nil && c.inProgress && c.status != "":
		err = fmt.Errorf("redlock: %s is not complete, and must be repeated: %w; for now, %s", op, err, c.status)
	case stopped && !c.inProgress:
		err = fmt.Errorf("redlock: %s has written nothing: %w", op, err)
	}
	return c.outcome, err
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
