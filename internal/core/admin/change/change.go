package change

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/admin/change/carry"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is the state machine that changes the list of nodes. A run of a command reads all nodes (read.go),
// decides whether the change is safe (judge.go), and then makes four passes of writes:
//
//   - closeNode closes both lists, so that neither grants locks;
//   - commit records that the new list may be opened;
//   - openNew writes the new list's seals, with a quarantine;
//   - finish retires the nodes that leave, and records that the change is done.
//
// A pass begins only after all writes of the previous one have succeeded. Each write is conditional on the seal's settings
// and the change record that the run last read or wrote, so of two runs that share a node at most one proceeds. Clients
// write seals too, which does not stop a run (resealing.go).
// test/model/change.pml is the model of this protocol.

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

// change is the state of one run of a command.
type change struct {
	op, runID    string
	set          *nodeset.Set   // the list that is in force after the command; for Retire, the nodes to retire
	other        []nodeset.Site // the old list of a move, or the new list of an undo
	otherOnly    *nodeset.Set   // the nodes that are only in other; nil if there are none
	gone         map[string]bool
	participants []*participant

	quarantine time.Duration // the quarantine with which the list is opened
	was        seal.Seal     // the old list's seal; zero if no node shows it
	from       seal.List     // the old list
	open       []seal.List   // the lists that may still grant locks, or be opened
	status     string        // the state of the deployment if the run fails now, for the error
	inProgress bool          // a node is closed, or may have applied a write of this run
	outcome    Outcome
}

// Texts for change.status, which tell the operator what state a failed run has left.
const (
	statusClosed      = "nodes may be closed, and clients are refused until the command has been repeated"
	statusOpened      = "the old list is closed and the new one is not ready, so repeat the command before you give clients the new list"
	replaceDeadAdvice = "; if a node of the new list is permanently dead, shut it down and list an empty server in its place"
)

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

// advance reads the nodes, and makes the passes that remain to complete the change.
func (c *change) advance(ctx context.Context) error {
	if err := c.read(ctx); err != nil {
		return err
	}

	if c.op == opRetire {
		c.outcome.Unsealed = c.count(func(p *participant) bool { return p.sealText == "" }) > 0
		c.outcome.Idle = c.skipsAll(c.retireByHand)
		return c.writeFirst(ctx, c.retireByHand, func() error { return nil }) // any node may be retired
	}

	opened, err := c.judge()
	if err != nil {
		return err
	}

	// A repeated command must not close a list again that it has opened, since clients may be using it.
	if !opened {
		if err := c.closeLists(ctx); err != nil {
			return err
		}

		// Drop the advice on how to go back, which after a commit would need a majority of the new list.
		if c.op == opReseal {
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
	c.outcome.Idle = c.skipsAll(c.finish)
	return c.write(ctx, c.finish)
}

// closeLists makes the first pass, and then copies the state that outlives a lease.
func (c *change) closeLists(ctx context.Context) error {
	c.status = statusClosed + replaceDeadAdvice + c.rollbackAdvice()
	c.inProgress = c.count((*participant).isClosed) > 0 // by an earlier run

	// An undo copies nothing, since the old list has lost nothing. But it closes the nodes like any change: writes of
	// the move may still be on their way, and would open the new list beside the old one.
	if c.op == opUndo {
		//mutant:UndoAtOnce return nil
		return c.writeFirst(ctx, c.closeNode, c.judgeAgain)
	}

	from := c.set
	if c.op == opMove {
		from = c.newSetOf(func(nodeset.Site) bool { return true })
		defer from.Close()
	}

	// Check first, while a refusal costs the clients nothing.
	move := c.move(from)
	if err := carry.Check(ctx, move); err != nil {
		return err
	}

	err := c.writeFirst(ctx, c.closeNode, func() error {
		err := c.judgeAgain()
		move = c.move(from) // no second Check is needed, since Copy repeats its tests
		return err
	})
	if err != nil {
		return err
	}

	if err := c.switchLedgers(ctx); err != nil {
		return err
	}
	return carry.Copy(ctx, move)
}

// move describes the change for package carry. from is the old list, which in a Reseal is c.set.
func (c *change) move(from *nodeset.Set) carry.Move {
	m := carry.Move{From: from, To: c.set, N: c.was.N, MaxTTL: c.was.MaxTTL, EndsTickets: c.endsTickets(), Unused: c.isUnused()}
	m.StartsLedgers = c.entersCacheMode()

	// The old seal is unknown if an older release has closed all nodes, since it wrote no record.
	if c.was.Mode == "" {
		m.N = c.oldList().N
		m.MaxTTL = maxTTLOf(c.quarantine)
	}
	return m
}

// rollbackAdvice returns advice on how to roll the change back, or "" if that is not possible.
func (c *change) rollbackAdvice() string {
	switch {
	case c.op == opUndo, c.op == opMove && c.count((*participant).isOpened) > 0:
		return ""
	case c.op == opReseal:
		return "; to go back, run it with the old nodes and settings"
	case c.was.Mode == "":
		return "; to go back, " + diag.ForReader("call UndoReconfigure on a Locker with the old list and its version", "add --undo and give the old list's --list-version")
	}
	return "; to go back, " + fmt.Sprintf(diag.ForReader("call UndoReconfigure on a Locker with the old list, list version %d and max TTL %v",
		"add --undo and give --list-version %d --max-ttl %v"), c.was.List, c.was.MaxTTL)
}

// step is what a pass writes to one participant.
type step struct {
	phase      seal.Phase // "" skips the participant
	seal       string     // "" keeps the current seal
	quarantine time.Duration
}

// closeNode returns p's step in the first pass. The closed seal's max TTL encodes the whole quarantine, for a later run
// that resumes the change.
func (c *change) closeNode(p *participant) step {
	if p.isRetired() && !p.stays {
		return step{}
	}

	spec := p.voter().Spec()
	spec.Mode = seal.Moving
	spec.N = c.set.Deployment.N
	spec.List = c.set.List
	spec.MaxTTL = maxTTLOf(c.quarantine)
	if c.op == opReseal {
		spec.Mode = seal.Void
		spec.MaxTTL = maxTTLOf(c.quarantine - p.lag()) // QuarantineAfter adds the lag to a Void seal again
	}
	return step{phase: seal.Closed, seal: p.formatSeal(spec, 0)}
}

// commit returns p's step in the second pass, which tells the old nodes of the new list before it is opened. After that
// pass, only a run that closes the new list can reopen the old one, or move it elsewhere.
func (c *change) commit(p *participant) step {
	//mutant:NoCommit return step{}
	//mutant:UndoAtOnce if c.op == opUndo { return step{} }
	if p.isRetired() {
		return step{}
	}
	return step{phase: seal.Committed}
}

// openNew returns p's step in the third pass, which seals the new list with a quarantine.
func (c *change) openNew(p *participant) step {
	if !p.stays {
		return step{}
	}

	// Clients also measure the quarantine by their own clocks, as the usual length from the seal's time. So the seal
	// is dated ahead if the change needs a longer one.
	excess := c.quarantine - p.voter().Quarantine()
	return step{phase: seal.Committed, seal: p.formatSeal(p.voter().Spec(), excess), quarantine: clock.CeilMillis(c.quarantine)}
}

// finish returns p's step in the last pass, which marks the change as done and retires the nodes that leave.
func (c *change) finish(p *participant) step {
	switch {
	case p.stays && p.hasPhase(seal.Committed):
		return step{phase: seal.Done}
	case p.stays, p.isRetired(), c.op == opUndo && !p.isClosed():
		// p has no commit to finish, or is retired already. Or, in an undo, the move has never closed it.
		return step{}
	}

	spec := p.voter().Spec()
	spec.Mode = seal.Retired
	spec.N = c.set.Deployment.N
	spec.List = c.set.List
	return step{phase: seal.Done, seal: p.formatSeal(spec, 0)}
}

// retireByHand returns p's step in the only pass of Retire. The seal keeps the node's list version, by which clients
// recognize the node as one of their list.
func (c *change) retireByHand(p *participant) step {
	if p.isRetired() {
		return step{}
	}

	spec := p.voter().Spec()
	spec.Mode = seal.Retired
	if p.seal.IsInForce() {
		spec.List = p.seal.List
	}
	return step{phase: seal.ByHand, seal: p.formatSeal(spec, 0)}
}

// maxTTLOf returns a max TTL whose quarantine is at least q.
func maxTTLOf(q time.Duration) time.Duration {
	// This inverts seal.Quarantine, and rounds up. q-q/101 stands for q*100/101, which would overflow at three years.
	q -= 2 * time.Second
	return clock.CeilMillis(max(seal.MinTTL, q-q/101)) + time.Millisecond
}

// skipsAll reports whether a pass has nothing to write.
func (c *change) skipsAll(pass func(*participant) step) bool {
	return c.count(func(p *participant) bool { return pass(p).phase != "" }) == 0
}

// write makes one pass: it writes the step that pass returns to each participant. It fails unless all writes succeed.
func (c *change) write(ctx context.Context, pass func(*participant) step) error {
	_, err := c.attempt(ctx, pass)
	return err
}

// written is a participant's answer to its write in a pass.
type written struct {
	to *participant
	node.Answer
}

// attempt is write, but also returns the answers. There are none if ctx has ended or the Set is closed.
func (c *change) attempt(ctx context.Context, pass func(*participant) step) (all []written, err error) {
	// AskOf sends before it checks ctx, so a cancelled command would still close nodes.
	if ctx.Err() != nil {
		return nil, &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
	}

	var participants []*participant
	var voters []*node.Voter
	var calls []backend.Call
	for _, p := range c.participants {
		if s := pass(p); !p.excluded && s.phase != "" {
			participants = append(participants, p)
			voters = append(voters, p.voter())
			calls = append(calls, c.callFor(p, s))
		}
	}

	answers, err := c.set.AskOf(ctx, voters, nil, func(i int) backend.Call { return calls[i] })
	for i := range answers {
		c.readOwnWrite(&calls[i], &answers[i])
	}
	if err != nil {
		return nil, err
	}

	var failed failures
	for i, p := range participants {
		//mutant:BlindWrite if a := answers[i]; a.Code == backend.Other { calls[i].Expect, calls[i].ExpectChange = a.Reply.Seal, a.Reply.Change; again, _ := c.set.AskOf(ctx, voters[i:i+1], nil, func(int) backend.Call { return calls[i] }); answers[i] = again[0] }
		all = append(all, written{p, answers[i]})

		// A refused write is not repeated with the values that it found: they may be those of another command, which
		// this run has not judged.
		if err := recordSealAnswer(p.set, p.index, &answers[i]); err != nil {
			if errors.Is(err, errSealedMeanwhile) && p.hasLost(answers[i].Reply) {
				err = errSealLost
			}
			failed.add(p.set, p.index, c.op, err)
			continue
		}
		p.update(answers[i].Reply)
	}
	return all, failed.all.ErrorOrNil()
}

// readOwnWrite notes whether a node may have applied the write call, and corrects a refusal by that very write: a call is
// sent again after a broken connection, and then no longer finds what it expects.
func (c *change) readOwnWrite(call *backend.Call, a *node.Answer) {
	// Only the code Other can prove that a write was not applied. One without an answer may have been.
	if a.Code != backend.Other {
		c.inProgress = true
		return
	}

	// The record names this run and its pass, so nobody else has written it.
	if a.Reply.Change != call.Change {
		return
	}
	c.inProgress = true
	if a.Reply.Seal == cmp.Or(call.Value, call.Expect) {
		a.Code = backend.OK
	}
}

// callFor returns the conditional write that applies s to p.
func (c *change) callFor(p *participant, s step) backend.Call {
	record := seal.Change{Run: c.runID, Phase: s.phase, Names: p.names, From: c.from, To: c.target(), Seal: s.seal}
	if s.seal == "" {
		record.Seal = p.sealText
	}
	if c.was.Mode != "" {
		record.Was = c.was.Text(0, "")
	}

	// A later run must close every list that this one has found, including one that an earlier run may yet open. The
	// commit adds the new list, but keeps the others, since not all nodes may have committed yet.
	if s.phase == seal.Closed {
		record.Open = c.open //mutant:OpenForgotten []seal.List{c.oldList()}
	}
	if s.phase == seal.Committed && s.seal == "" {
		record.Open = withList(c.open, record.To)
	}

	call := aboutChange(p.set, backend.Seal)
	call.Expect = p.sealText
	call.Value = s.seal
	call.TTL = s.quarantine
	call.ExpectChange = p.recordText
	call.Change = record.Text()

	// Clients rewrite the time and the replication ID of a seal in force, which must not fail the write. Any other seal
	// has to match exactly, since the record is bound to its text.
	call.AnyResealing = p.seal.IsInForce()
	return call
}

// target returns the list that is in force after the command.
func (c *change) target() seal.List { return seal.List{N: len(c.set.Where), Nodes: c.set.Where} }

// Outcome holds details of an Init or a change, for its caller to print. Its warnings also apply after an error.
type Outcome struct {
	Idle     bool // there was nothing to do
	Unsealed bool // Retire found a node without a seal, so its clients may use another prefix or database
	Waiting  bool // Init has left a node that does not vote until a quarantine is over

	Young    []string // the nodes that Init let vote at once, although their servers started less than a quarantine ago
	Evicting []string // a warning for each node whose evictions would cause quarantines in the Set's mode, or undo a change
}
