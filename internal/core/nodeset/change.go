package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is the state machine of a change of the nodes. A run reads all nodes (changeread.go), judges what they show
// (changejudge.go), and makes four passes: it closes both lists, commits to the new one, opens that, and retires the
// nodes that leave. A pass begins only when all writes of the one before have succeeded. Each write is conditional on the
// seal and the record that the run has read or written last, so of two runs that share a node one at most gets on.
// test/model/change.pml is its model.

// The commands, as errors name them.
const (
	opReseal = "reseal"
	opMove   = "reconfigure"
	opUndo   = "undo reconfigure"
	opRetire = "retire"
)

// Reseal changes the deployment on these nodes to this Set's settings.
func (s *Set) Reseal(ctx context.Context) error { return s.runChange(ctx, opReseal, nil, nil) }

// JudgeReseal returns the error with which Reseal would refuse now, and writes nothing.
func (s *Set) JudgeReseal(ctx context.Context) error {
	c := s.newChange(opReseal, nil, nil)
	defer c.end()
	if err := c.read(ctx); err != nil {
		return err
	}
	if _, err := c.judge(); err != nil {
		return err
	}
	return s.Carrier.Check(ctx, c.move())
}

// Reconfigure moves a deployment from another list of nodes to this one.
func (s *Set) Reconfigure(ctx context.Context, from, gone []Site) error {
	return s.runChange(ctx, opMove, from, gone)
}

// UndoReconfigure takes back a move from this list to another one that has not been opened.
func (s *Set) UndoReconfigure(ctx context.Context, to, gone []Site) error {
	return s.runChange(ctx, opUndo, to, gone)
}

// Retire takes all nodes out of whatever list they belonged to.
func (s *Set) Retire(ctx context.Context) error { return s.runChange(ctx, opRetire, nil, nil) }

// change is one run of a command.
type change struct {
	op, runID    string
	set          *Set   // whose list is in force afterwards
	other        []Site // the other list: the old one of a move, the new one of an undo
	otherOnly    *Set   // the nodes that only the other list has; nil for none
	gone         map[string]bool
	participants []*participant

	quarantine time.Duration
	was        seal.Seal   // of the old list; zero if no node tells
	from       seal.List   // the old list
	open       []seal.List // the lists that may grant, or be opened
	status     string      // where things stand if the run ends now
	inProgress bool        // a node is closed, or may have taken a write of this run
}

// Where things stand when a run ends early.
const (
	statusClosed      = "nodes may be closed, and clients are refused until the command has been repeated"
	statusOpened      = "the old list is closed and the new one is not ready, so repeat the command before you give clients the new list"
	replaceDeadAdvice = "; if a node of the new list is permanently dead, shut it down and list an empty server in its place"
)

// runChange runs a command, and says where things stand if it does not come to its end.
func (s *Set) runChange(ctx context.Context, op string, other, gone []Site) error {
	c := s.newChange(op, other, gone)
	defer c.end()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.following, cancel)() // Close does not reach the other list's connections
	err := c.advance(ctx)
	_, ended := errors.AsType[*diag.Ended](err)
	if ended && s.following.Err() != nil {
		err = diag.ErrClosed
	}
	switch {
	case err != nil && c.inProgress && c.status != "":
		return fmt.Errorf("redlock: %s is not complete, and must be repeated: %w; for now, %s", op, err, c.status)
	case (ended || errors.Is(err, errSealedMeanwhile)) && !c.inProgress:
		return fmt.Errorf("redlock: %s has written nothing: %w", op, err)
	}
	return err
}

// advance takes the deployment from wherever it stands to the end of the change.
func (c *change) advance(ctx context.Context) error {
	if err := c.read(ctx); err != nil {
		return err
	}
	if c.op == opRetire {
		outcomeOf(ctx).Unsealed = c.count(func(p *participant) bool { return p.sealText == "" }) > 0
		return c.writeLast(ctx, c.retireByHand)
	}
	opened, err := c.judge()
	if err != nil {
		return err
	}
	if !opened {
		if err := c.closeLists(ctx); err != nil {
			return err
		}
		if c.op == opReseal { // going back would now need a majority of the new list
			c.status = statusClosed + replaceDeadAdvice
		}
		if err := c.write(ctx, c.commit); err != nil {
			return err
		}
		c.status = statusOpened + replaceDeadAdvice
		if err := c.write(ctx, c.openNew); err != nil {
			return err
		}
	}
	c.status = statusOpened
	return c.writeLast(ctx, c.finish)
}

// closeLists is the first pass, and takes along what outlives a lease.
func (c *change) closeLists(ctx context.Context) error {
	c.status, c.inProgress = statusClosed+replaceDeadAdvice+c.rollbackAdvice(), c.count((*participant).isClosed) > 0
	if c.op == opUndo { // the old list has lost nothing
		return c.write(ctx, c.closeNode)
	}
	move := c.move()
	if c.op == opMove {
		move.From = c.newSetOf(func(Site) bool { return true })
		defer move.From.close()
	}
	if err := c.set.Carrier.Check(ctx, move); err != nil {
		return err
	}
	if err := c.write(ctx, c.closeNode); err != nil {
		return err
	}
	return c.set.Carrier.Copy(ctx, move)
}

// move returns the change as the Carrier needs it, with this Set as both lists.
func (c *change) move() Move {
	m := Move{From: c.set, To: c.set, N: c.was.N, MaxTTL: c.was.MaxTTL, EndsTickets: c.endsTickets(), Unused: c.isUnused()}
	if c.was.Mode == "" { // an older version has closed all nodes
		m.N, m.MaxTTL = c.oldList().N, maxTTLOf(c.quarantine)
	}
	return m
}

// wayBack is the advice on how to give a change up while the new list is not open.
func (c *change) rollbackAdvice() string {
	switch {
	case c.op == opUndo, c.op == opMove && c.count((*participant).isOpened) > 0:
		return ""
	case c.op == opReseal:
		return "; to go back, run it with the old nodes and settings"
	case c.was.Mode == "":
		return "; to go back, add --undo and give the old list's --list-version (UndoReconfigure)"
	}
	return fmt.Sprintf("; to go back, add --undo and give --list-version %d --max-ttl %v (UndoReconfigure)", c.was.List, c.was.MaxTTL)
}

// step is what a pass writes on one node.
type step struct {
	phase      seal.Phase // "" leaves the node out
	seal       string     // "" keeps the one that stands
	quarantine time.Duration
}

// closeNode is the first pass. The seal has the whole quarantine as its max TTL, for whoever goes on with the change.
func (c *change) closeNode(p *participant) step {
	if p.isRetired() && !p.stays {
		return step{}
	}
	spec := p.voter().Spec()
	spec.Mode, spec.N, spec.List, spec.MaxTTL = seal.Moving, c.set.Deployment.N, c.set.List, maxTTLOf(c.quarantine)
	if c.op == opReseal {
		spec.Mode, spec.MaxTTL = seal.Void, maxTTLOf(c.quarantine-p.lag())
	}
	return step{phase: seal.Closed, seal: p.formatSeal(spec, 0)}
}

// commit is the second pass. After it the old list comes back only to a run that closes the new one.
func (c *change) commit(p *participant) step {
	if p.isRetired() {
		return step{}
	}
	return step{phase: seal.Committed}
}

// openNew is the third pass.
func (c *change) openNew(p *participant) step {
	if !p.stays {
		return step{}
	}
	return step{seal.Committed, p.formatSeal(p.voter().Spec(), c.quarantine-p.voter().Quarantine()), clock.CeilMillis(c.quarantine)}
}

// finish is the last pass.
func (c *change) finish(p *participant) step {
	switch {
	case p.stays && p.hasPhase(seal.Committed):
		return step{phase: seal.Done}
	case p.stays, p.isRetired(), c.op == opUndo && !p.isClosed():
		return step{}
	}
	spec := p.voter().Spec()
	spec.Mode, spec.N, spec.List = seal.Retired, c.set.Deployment.N, c.set.List
	return step{phase: seal.Done, seal: p.formatSeal(spec, 0)}
}

// retireByHand is the one pass of Retire. The seal keeps the node's list version, by which clients know it as theirs.
func (c *change) retireByHand(p *participant) step {
	if p.isRetired() {
		return step{}
	}
	spec := p.voter().Spec()
	if spec.Mode = seal.Retired; p.seal.IsInForce() {
		spec.List = p.seal.List
	}
	return step{phase: seal.ByHand, seal: p.formatSeal(spec, 0)}
}

// maxTTLOf returns a max TTL whose quarantine is q at least.
func maxTTLOf(q time.Duration) time.Duration {
	return clock.CeilMillis(max(seal.MinTTL, (q-2*time.Second)*100/101)) + time.Millisecond
}

// writeLast makes the pass that ends a command. If that leaves out every node, the command had nothing to do.
func (c *change) writeLast(ctx context.Context, pass func(*participant) step) error {
	outcomeOf(ctx).Idle = c.count(func(p *participant) bool { return pass(p).phase != "" }) == 0
	return c.write(ctx, pass)
}

// write makes a pass.
func (c *change) write(ctx context.Context, pass func(*participant) step) error {
	if ctx.Err() != nil { // AskOf would send first
		return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
	}
	var participants []*participant
	var voters []*node.Voter
	var calls []backend.Call
	for _, p := range c.participants {
		if s := pass(p); !p.excluded && s.phase != "" {
			participants, voters, calls = append(participants, p), append(voters, p.voter()), append(calls, c.callFor(p, s))
		}
	}
	answers, err := c.set.AskOf(ctx, voters, nil, func(i int) backend.Call { return calls[i] })
	c.inProgress = c.inProgress || slices.ContainsFunc(answers, func(a node.Answer) bool { return a.Code != backend.Other })
	if err != nil {
		return err
	}
	var all *multierror.Error
	for i, p := range participants {
		if err := p.set.recordSealAnswer(p.index, &answers[i]); err != nil {
			all = c.set.Failed(all, p.name(), c.op, err)
			continue
		}
		p.update(answers[i].Reply)
	}
	return all.ErrorOrNil()
}

// callFor returns the conditional write of a step.
func (c *change) callFor(p *participant, s step) backend.Call {
	record := seal.Change{Run: c.runID, Phase: s.phase, Names: p.names, From: c.from, To: c.target(), Seal: s.seal}
	if s.seal == "" {
		record.Seal = p.sealText
	}
	if c.was.Mode != "" {
		record.Was = c.was.Text(0, "")
	}
	if s.phase == seal.Closed {
		record.Open = c.open
	}
	if s.phase == seal.Committed && s.seal == "" { // other nodes may not have committed yet, so the old lists stay
		record.Open = withList(c.open, record.To)
	}
	call := p.set.aboutChange(backend.Seal)
	call.Expect, call.Value, call.TTL = p.sealText, s.seal, s.quarantine
	call.ExpectChange, call.Change = p.recordText, record.Text()
	return call
}

// target is the list that is in force afterwards.
func (c *change) target() seal.List { return seal.List{N: len(c.set.Where), Nodes: c.set.Where} }

// Outcome is what a command has to tell of an Init or a change that returns nil.
type Outcome struct {
	Idle     bool // there was nothing to do
	Unsealed bool // Retire found a node without a seal, so its clients may use another prefix or database
}

type outcomeKey struct{}

// WithOutcome returns a context under which one call fills in o. The released signatures have no room for it.
func WithOutcome(ctx context.Context, o *Outcome) context.Context {
	return context.WithValue(ctx, outcomeKey{}, o)
}

func outcomeOf(ctx context.Context) *Outcome {
	if o, ok := ctx.Value(outcomeKey{}).(*Outcome); ok {
		return o
	}
	return &Outcome{}
}
