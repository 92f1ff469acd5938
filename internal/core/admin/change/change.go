package change

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/admin/change/carry"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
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

	// The old seal is unknown if no closed node has a record, as in data of 0.2.
	if c.was.Mode == "" {
		m.N = c.oldList().N
		m.MaxTTL = maxTTLOf(c.quarantine)
	}
	return m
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
