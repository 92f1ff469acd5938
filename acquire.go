package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file acquires a lock. runRound is the Redlock algorithm; quorum.go counts its votes, and clock.go computes how
// long its lease is valid. A call (request) makes attempts, each of one round, until one wins or the wait ends. wait.go
// waits between attempts, contend.go handles an attempt that lost, and admit.go one that won.

// Acquire waits for the lock on name and returns its lease. It keeps waiting while the lock is held, no quorum answers
// or nodes are in quarantine, until ctx ends or the timeout of [WithWait] expires. ctx bounds the call, not the lease,
// which lasts until it is released or lost, it reaches its max hold, or the Locker is closed. The lease's Context
// carries the values of ctx.
//
// Keep a reference to the Lease. An unreachable Lease is not renewed after the next garbage collection, and expires
// with its TTL. For a lock that lasts as long as the process, use [Locker.Do] or package election.
//
// Processes acquire the lock in the order of their arrival. The callers of one Locker share one entry in the lock's
// queue on the nodes. A release reserves the lock for the first entry and wakes that process. A poll every 667 ms
// covers a lost wake-up, and a waiter that has died delays the others by at most 2 s. See [Lease.Release] for the
// hand-over between callers of one Locker, and [WithFair] for a strict order among all callers.
//
// Errors:
//   - a *[QuorumError] that matches [ErrHeld] or [ErrNoQuorum] when the timeout of WithWait expires, and the same
//     joined with ctx.Err() when ctx has ended;
//   - [ErrConfig], at once, for a bad argument or deployment;
//   - [ErrClosed].
func (l *Locker) Acquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindExclusive, name)
	r.defaults = len(opts) == 0
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	return r.dispatch(ctx)
}

// TryAcquire acquires the lock on name if it is free, and does not wait for a holder. Otherwise it is like
// [Locker.Acquire]. Of several simultaneous callers exactly one acquires a free lock.
func (l *Locker) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindExclusive, name)
	r.defaults, r.noWait = len(opts) == 0, true
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	if terms := r.opts.byValue; terms != nil && terms.Adopts {
		r.kind = kindAdopt
	}
	return r.dispatch(ctx)
}

// runRound runs the Redlock algorithm: one attempt, with its own token. It returns nil if the lease was won. settleBy
// is the deadline of the caller's wait, or zero if there is none.
func (o *owner) runRound(ctx context.Context, settleBy time.Time) error {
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
func (o *owner) askNodes(ctx context.Context) {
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
func (o *owner) awaitVerdict(ctx context.Context) error {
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
func (o *owner) decide(ctx context.Context, ctxErr error) error {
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

// undo deletes the key of a failed attempt or a lost lease on every node that may have set it. It does not wait.
func (o *owner) undo() {
	for i, v := range o.l.nodes.Voters {
		o.mu.Lock() // answers may still arrive
		undoes := o.state.ShouldUndo(i)
		o.mu.Unlock()
		if !undoes {
			continue
		}
		v.Submit(&node.Call{Op: backend.Release, Node: int32(i), Token: &o.state.Token, Undo: true}, clock.Quick(o.l.settings.clock), false)
	}
}

// proposeFence chooses the fencing token to propose to the nodes. It does nothing without WithFencing.
func (o *owner) proposeFence() {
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
func (o *owner) commitFence(ctx context.Context) error {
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

// dispatch runs a call whose options have been checked, and reports its start and end to the hooks.
func (r *request) dispatch(ctx context.Context) (*Lease, error) {
	l := r.l
	if r.outer != nil && ctx.Err() == nil { // also during a Shutdown, since the caller is a holder
		if lease, err := r.nest(ctx); lease != nil || err != nil {
			return lease, err
		}
	}
	if l.isStopping() {
		return nil, ErrClosed // before waiting.enter, so that a flood of new calls cannot hold up Shutdown
	}
	l.waiting.enter()
	defer l.waiting.leave()
	if l.settings.hooks == nil {
		return r.acquireAndAdmit(ctx)
	}
	var few [4]context.Context // saves an allocation
	started := l.notifyAcquireStart(ctx, r.name, few[:0])
	start := clock.Quick(l.settings.clock).Mono
	lease, err := r.acquireAndAdmit(ctx)
	e := AcquireEvent{Name: r.name, Shared: r.kind == kindShared, Attempts: r.attempts, Waited: clock.Quick(l.settings.clock).Mono - start, Err: err}
	switch {
	case r.kind != kindSemaphore:
		e.Names = r.names
	case lease != nil:
		e.Name = lease.owner.state.Name
	}
	l.notifyAcquireDone(started, e)
	return lease, err
}

// wait makes attempts until one wins or the wait ends.
func (r *request) wait(ctx context.Context) (*Lease, error) {
	switch {
	case ctx.Err() != nil:
		return nil, r.contextError(ctx) // before anything is sent
	case r.kind == kindRedeem:
		return r.redeem(ctx)
	case r.kind == kindAdopt:
		return r.adopt(ctx)
	case r.opts.wait == 0 && r.kind == kindSemaphore:
		return r.waitInLine(ctx)
	case r.opts.wait == 0:
		return r.acquireNoWait(ctx)
	}
	r.until = r.opts.deadline()
	r.settleBy = r.until
	if r.kind == kindShared || r.kind == kindMulti { // these join a line only after a refusal
		if lease, err := r.attempt(ctx, r.firstTurn()); err == nil || isFinal(err) {
			return lease, err
		}
		if err := r.checkWaitOver(ctx); err != nil {
			return nil, err
		}
	}
	lease, err := r.waitInLine(ctx)
	if errors.Is(err, errNoVerdict) { // no node answered in time: try once more without waiting, to get a result
		r.opts.wait, r.until = 0, time.Time{}
		return r.wait(ctx)
	}
	return lease, err
}

// firstTurn returns the turn for an attempt that is made outside a line. A nil turn means a plain SET NX; with any
// other, the attempt does not overtake queued waiters.
func (r *request) firstTurn() *token.Turn {
	if r.respectsQueue() {
		return &token.Turn{}
	}
	return r.turn
}

// respectsQueue reports whether even the call's first attempt must let queued waiters go first.
func (r *request) respectsQueue() bool {
	if r.opts.fair || r.kind == kindShared {
		return true
	}
	return r.kind == kindMulti && r.l.lines.HasYielded(r.name)
}

// attempt runs one round, and returns the lease or the reason for the failure. If it finds that an obstacle has gone
// (request.cleared), it retries, at most once per call.
func (r *request) attempt(ctx context.Context, turn *token.Turn) (*Lease, error) {
	if r.l.isStopping() {
		return nil, ErrClosed
	}
	r.l.prepareNodes(ctx)
	o := r.newAttempt(turn)
	err := o.runRound(ctx, r.settleBy)
	if err == nil {
		return r.startLease(ctx, o)
	}
	o.awaitUndo(ctx)
	first := !r.cleared
	if err = r.explainLoss(ctx, o, err); first && r.cleared {
		return r.attempt(ctx, turn)
	}
	return nil, err
}

// prepareNodes allows nodes that need a seal to be sealed. It also rereads foreign seals, since an operator may have
// replaced them since the last attempt. The first attempt waits here for the sentinels of failover clients.
func (l *Locker) prepareNodes(ctx context.Context) {
	sentinel.Prepare(ctx, l.nodes.Groups, len(l.nodes.Voters)-l.nodes.Majority)
	if foreign := l.nodes.Deployment.ForeignNodes(); len(foreign) > 0 {
		l.nodes.Recheck(ctx, foreign)
	}
	l.nodes.Deployment.EnableSealing()
	if l.settings.cacheMode {
		l.nodes.StartAll() // a bucket of a Cluster that nobody uses would lose its ledger first
	}
}

// newAttempt returns the owner of a new token, set up for the kind of call.
func (r *request) newAttempt(turn *token.Turn) *owner {
	r.attempts++
	o := r.l.newOwner(r.name, r.leaseSettings())
	o.state.Shared, o.state.Turn, o.hiddenFromHooks = r.kind == kindShared, turn, r.hasSteps()
	if r.opts.wait == 0 {
		r.last, o.noWait = o, true
	}
	if r.split != nil {
		o.splitVote = &splitVote{dead: r.split.dead, until: r.split.until}
	}
	if r.kind == kindMulti {
		o.state.JoinNames(r.l.settings.prefix, r.names)
	}
	if r.kind == kindRedeem {
		o.state.Redeem(r.ticket)
	}
	return o
}

// leaseSettings returns the settings that the lease keeps. Calls without options share the Locker's, which saves
// an allocation.
func (r *request) leaseSettings() *lockSettings {
	if r.defaults {
		return &r.l.settings.lock
	}
	opts := r.opts
	return &opts
}

// startLease starts renewing a lease that was won, and returns the Lease for the caller.
func (r *request) startLease(ctx context.Context, o *owner) (*Lease, error) {
	if r.opts.byValue == nil {
		r.l.lines.AddHolder(&o.inLine, r.waiter) // other callers of this Locker now wait for a release or a hand-over
	}
	o.startScheduling()
	var err error
	if r.takesOverKeys() {
		err = o.lengthenUnreported(ctx)
	}
	if err = o.confirmValid(err); err != nil {
		return nil, r.explainLoss(ctx, o, err)
	}
	return newLease(ctx, o), nil
}

// confirmValid checks the validity once more, just before Acquire returns, since the process may have been paused after
// the vote. If the lease has expired, the Locker is stopping or err is set, it undoes the attempt and returns an error.
func (o *owner) confirmValid(err error) error {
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
