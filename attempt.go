package redlock

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is the Redlock algorithm: see runRound. quorum.go counts its votes, and clock.go computes how long its lease
// is valid.

// attempt is a token that has not won yet. It contains the owner of the lease that it may become, so that both take one
// allocation. An owner cannot reach its attempt.
type attempt struct {
	owner
	noWait    bool       // the call does not wait for a holder
	splitVote *splitVote // nil unless the vote was split
}

// attemptPlan is what an attempt has to know of its call.
type attemptPlan struct {
	name    string
	several []string      // the locks of a multi-lock
	ticket  *token.Ticket // the ticket to redeem, or nil
	turn    *token.Turn
	split   *splitVote // the split vote from which the call has backed off, or nil
	shared  bool
	noWait  bool
	hidden  bool // the lease is hidden from the hooks until it is admitted
}

// runRound runs the Redlock algorithm: one attempt, with its own token. It returns nil if the lease was won. settleBy
// is the deadline of the caller's wait, or zero if there is none.
func (o *attempt) runRound(ctx context.Context, settleBy time.Time) error {
	// 1. Take the time. The validity counts from here, before the first byte is sent.
	o.state.RoundStart = clock.Read(o.l.settings.clock)

	// 2. Ask all nodes at once: SET key token NX PX ttl.
	o.askNodes(ctx)

	// 3. Count the votes until a quorum has granted the lock, or no longer can (quorum.go).
	ctxErr := o.awaitVerdict(ctx)
	for ctxErr == nil && o.retrySplitVote(ctx, settleBy) {
		ctxErr = o.awaitVerdict(ctx)
	}
	if ctxErr == nil {
		ctxErr = o.commitFence(ctx) // WithFencing: a second round, if the nodes' numbers differ
	}

	// 4. Check the validity: the TTL, less the drift and the time since step 1, must be above zero (clock.go).
	err := o.decide(ctx, ctxErr)

	// 5. After a failure, delete the key on every node that may have set it, including those that did not answer.
	if err != nil {
		o.undo()
	}
	return err
}

// askNodes sends the acquire to every node.
func (o *attempt) askNodes(ctx context.Context) {
	nodes := o.l.nodes
	o.proposeFence()
	calls := nodes.CallSet()
	ask := node.Call{Op: backend.Acquire, Token: &o.state.Token, TTL: o.state.TTL, Sink: o, Patient: nodes.Serving() < nodes.Majority}
	//mutant:LongAttempt ask.TTL = o.opts.ttl
	// With a single node the caller's goroutine does the I/O itself, unless that could overrun the deadline of ctx.
	inline := len(nodes.Voters) == 1 && !endsSoon(ctx, o.l.settings.nodeTimeout)
	for i, v := range nodes.Voters {
		v.Submit(calls.Put(i, ask), o.state.RoundStart, inline)
	}
}

// endsSoon reports whether the deadline of ctx is less than wait away.
func endsSoon(ctx context.Context, wait time.Duration) bool {
	end, ok := ctx.Deadline()
	return ok && time.Until(end) < wait
}

// awaitVerdict waits until the round is decided. After the node timeout it decides the round without the silent
// nodes. It returns ctx.Err() if ctx ends first.
func (o *attempt) awaitVerdict(ctx context.Context) error {
	if err := o.await(ctx); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state.ExpireAcquire()
	return nil
}

// decide turns the attempt into a lease if it has a quorum and is still valid. Otherwise it fails the attempt and
// returns the reason. ctxErr is non-nil if ctx ended during the round.
func (o *attempt) decide(ctx context.Context, ctxErr error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.recycleSignal()
	s := &o.state
	hasQuorum := s.Round.Verdict == vote.Won
	if hasQuorum && ctxErr == nil {
		ctxErr = ctx.Err() // a caller that did the I/O itself has not checked ctx yet
	}
	mayWin := hasQuorum && ctxErr == nil && s.IsFenced()
	if mayWin && s.Win(clock.Read(o.l.settings.clock)) {
		return nil
	}
	s.Fail()
	switch {
	case ctxErr != nil && hasQuorum:
		return &diag.Ended{Ctx: ctxErr, Cause: context.Cause(ctx)}
	case ctxErr != nil:
		return &diag.Ended{Ctx: ctxErr, Cause: context.Cause(ctx), Verdict: o.roundError(nil)}
	case !hasQuorum:
		return o.roundError(nil)
	case !s.IsFenced():
		return o.roundError(errNoFence)
	}
	return o.roundError(errLate)
}

// proposeFence chooses the fencing token to propose to the nodes. It does nothing without WithFencing.
func (o *attempt) proposeFence() {
	s := &o.state
	if s.Fence == nil {
		return
	}
	clocks := make([]int64, 0, inlineNodes)
	for _, v := range o.l.nodes.Voters {
		if ahead := v.ForKey(s.RoutingKey).ClockAhead(); ahead != 0 {
			clocks = append(clocks, ahead)
		}
	}
	s.Fence.Propose = fencing.Propose(clocks, s.RoundStart.Mono)
}

// commitFence settles the fencing token of a round that has a quorum. If no quorum stores that token yet, it writes
// the token back and waits for that round. It returns ctx.Err() if ctx ends first.
func (o *attempt) commitFence(ctx context.Context) error {
	s := &o.state
	if s.Fence == nil {
		return nil
	}
	o.mu.Lock()
	writeBack := s.Round.Verdict == vote.Won && !s.SettleFence() && s.Fence.WriteBack.Verdict == vote.Undecided
	o.drainSignal() // a leftover signal of the acquire must not end the wait for the write-back
	o.mu.Unlock()
	if !writeBack {
		return nil
	}
	now := clock.Quick(o.l.settings.clock)
	calls := make([]node.Call, len(o.l.nodes.Voters))
	for i, v := range o.l.nodes.Voters {
		if s.Fence.WriteTo[i] {
			calls[i] = node.Call{Op: backend.Raise, Node: int32(i), Token: &s.Token, Sink: o}
			v.Submit(&calls[i], now, false)
		}
	}
	return o.await(ctx)
}

// roundError returns the error for an acquire round that produced no lease, or nil if the round is undecided. If a
// quorum granted the lock, late is the reason why the round failed anyway. o.mu must be held.
func (o *attempt) roundError(late error) error {
	s := &o.state
	metNoHolder := late != nil || s.Round.Verdict == vote.BadConfig || s.Round.Verdict == vote.NoQuorum
	switch sealErr := o.l.nodes.Deployment.SealMismatch(); {
	case s.Round.Verdict == vote.Undecided:
		return nil
	case sealErr != nil && metNoHolder:
		// If the other nodes do not vote, a round can end before the node with the foreign seal has answered. Report
		// the mismatch anyway, or the caller would wait forever.
		return sealErr
	case s.Round.Verdict == vote.BadConfig:
		return &diag.ConfigOfNodes{
			Conf:  diag.Wrong("nodes", fmt.Sprintf("%d of %d", s.Round.Misconfigured, len(s.Nodes)), "misconfigured, so no quorum can vote"),
			Nodes: o.nodeErrors("acquire"),
		}
	}
	e := &QuorumError{Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Nodes: o.nodeErrors("acquire"), late: late != nil}
	e.Granted, e.Held, e.Failed, e.Pending = s.Round.Counts()
	if late != nil {
		e.Nodes = appendNode(e.Nodes, "all nodes", "acquire", late)
	}
	if s.Round.Verdict == vote.NoQuorum {
		e.RetryAfter = e.quarantineLeft()
	}
	return e
}

// newAttempt returns an attempt with a new token. opts must not be modified afterwards.
func (l *Locker) newAttempt(p *attemptPlan, opts *lockSettings) *attempt {
	o := &attempt{noWait: p.noWait}
	o.init(l, p.name, opts)
	o.state.Shared, o.state.Turn, o.hiddenFromHooks = p.shared, p.turn, p.hidden
	if p.split != nil {
		o.splitVote = &splitVote{dead: p.split.dead, until: p.split.until}
	}
	if p.several != nil {
		o.state.JoinNames(l.settings.prefix, p.several)
	}
	if p.ticket != nil {
		o.state.Redeem(p.ticket)
	}
	return o
}

// start starts renewing a lease that was won. w is the place of its call in a line, or nil.
func (o *attempt) start(ctx context.Context, w *waiter, lengthens bool) error {
	if o.opts.byValue == nil {
		o.l.lines.AddHolder(&o.inLine, w) // other callers of this Locker now wait for a release or a hand-over
	}
	o.startScheduling()
	var err error
	if lengthens {
		err = o.lengthenUnreported(ctx)
	}
	return o.confirmValid(err)
}

// startScheduling adds the lease to the scheduler, which renews it and ends it on time.
func (o *attempt) startScheduling() {
	o.l.lists.RecordVote()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.scheduled = true
	o.schedule()
}

// lengthenUnreported is lengthen for an attempt that has no admission to hide it from the hooks.
func (o *attempt) lengthenUnreported(ctx context.Context) error {
	const gen = 0
	o.setReported(gen, false)
	err := o.lengthen(ctx, gen)
	o.setReported(gen, err == nil)
	return err
}

// confirmValid checks the validity once more, just before Acquire returns, since the process may have been paused after
// the vote. If the lease has expired, the Locker is stopping or err is set, it undoes the attempt and returns an error.
func (o *attempt) confirmValid(err error) error {
	o.mu.Lock()
	s := &o.state
	usable := s.IsAlive(clock.Read(o.l.settings.clock).Instant) && !o.l.isStopping() //mutant:WonLate true
	if usable && err == nil {
		o.mu.Unlock()
		return nil
	}
	if err == nil {
		err = o.roundError(errLate)
	}
	s.Fail()
	o.l.sched.Drop(&o.due)
	//mutant:RaceLockedUndo o.undo()
	o.mu.Unlock()
	o.undo()
	o.l.lines.RemoveHolder(&o.inLine)
	return err
}

// adopt is runRound and start for keys that already have the value of the attempt.
func (o *attempt) adopt(ctx context.Context) error {
	l := o.l
	o.state.RoundStart = clock.Read(l.settings.clock)
	for i, v := range l.nodes.Voters {
		v.Submit(&node.Call{Op: backend.Extend, Node: int32(i), Token: &o.state.Token, TTL: o.state.TTL, Sink: adoption{&o.owner}, Patient: true, OnlyMine: o.state.OnlyMine}, o.state.RoundStart, false)
	}
	if err := o.decide(ctx, o.awaitVerdict(ctx)); err != nil {
		//mutant:AdoptionUndone o.undo()
		return err
	}
	if err := l.nodes.Deployment.ForeignError(); err != nil { // a foreign seal may still allow renewals, but no new lease
		return err
	}
	o.startScheduling()
	if err := o.lengthenUnreported(ctx); err != nil {
		o.abandon()
		return err
	}
	return nil
}

// adoption counts the answers to the extends of adopt as the votes of an acquire.
type adoption struct{ owner *owner }

// Answered passes the answer of one node to the owner as a vote.
func (a adoption) Answered(c *node.Call, answer *node.Answer) {
	a.owner.Answered(&node.Call{Op: backend.Acquire, Node: c.Node}, protocol.AdoptionVote(answer))
}

// awaitUndo waits until a failed attempt for a long mutex is undone on the nodes that had set its key. The program may
// exit as soon as it gets the error, which would leave the keys behind.
func (o *attempt) awaitUndo(ctx context.Context) {
	if o.opts.byValue == nil || !o.l.settings.isLong(o.opts.ttl) {
		return
	}
	var set []int
	o.mu.Lock()
	for i := range o.state.Nodes {
		if o.state.Nodes[i].Code == backend.OK {
			set = append(set, i)
		}
	}
	o.mu.Unlock()
	if set != nil { // a node runs its calls in order, so the probe's answer follows the undo
		inspect.Probe(ctx, o.l.nodes, &o.state.Token, set)
	}
}

// wasSent reports whether the attempt may have left a key on node i.
func (o *attempt) wasSent(i int) bool { return o.l.nodes.Voters[i].WasSent(&o.state.Token) }
