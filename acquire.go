package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is how a lock is acquired. runRound is the Redlock algorithm: quorum.go counts its votes, and clock.go
// says how long its lease is valid. A call (request) makes attempts, of one round each, until one wins or the
// wait is over. wait.go has the time between two attempts, contend.go what follows one that lost, and admit.go
// what follows one that won.

// Acquire waits for the lock on name and returns its lease. It waits while the lock is held, no quorum answers or
// nodes are in quarantine, until ctx ends or the time of [WithWait] is up. ctx bounds the call, not the lease,
// which lasts until it is released or lost, its max hold is up or the Locker is closed. The lease's Context
// carries the values of ctx.
//
// Keep the Lease: one that the program has dropped is not renewed after the next garbage collection, and ends with
// its TTL. For a lock that lasts as long as the process, use [Locker.Do] or package election.
//
// Processes get the lock in the order of their arrival. The callers of one Locker stand in a line, which has one entry
// in the lock's queue on the nodes; a release reserves the lock for the first entry, and wakes that process. A poll
// every 667 ms covers a lost wake-up, and a waiter that died delays the others by 2 s at most. [Lease.Release]
// describes the hand-over between callers of one Locker, and [WithFair] a strict order of all callers.
//
// Errors:
//   - a *[QuorumError] that matches [ErrHeld] or [ErrNoQuorum] when the time of WithWait is up, and the same
//     joined with ctx.Err() when ctx has ended;
//   - [ErrConfig], at once, for a bad argument or deployment;
//   - [ErrClosed].
func (l *Locker) Acquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := &request{l: l, name: name, opts: l.settings.lock, defaults: len(opts) == 0}
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	return r.dispatch(ctx)
}

// TryAcquire acquires the lock on name if it is free, and does not wait for a holder. Otherwise it is like
// [Locker.Acquire]. Of several simultaneous callers exactly one acquires a free lock.
func (l *Locker) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := &request{l: l, name: name, opts: l.settings.lock, defaults: len(opts) == 0, noWait: true}
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	return r.dispatch(ctx)
}

// runRound is the Redlock algorithm: one attempt, with a token of its own. It returns nil if the lease was won. settleBy is the
// end of the caller's wait, or zero.
func (o *owner) runRound(ctx context.Context, settleBy time.Time) error {
	// 1. Take the time. The validity counts from here, before the first byte is sent.
	o.state.RoundStart = clock.Read(o.l.settings.clock)

	// 2. Ask all nodes at once: SET key token NX PX ttl.
	o.askNodes(ctx)

	// 3. Count the votes until a quorum has granted the lock, or cannot any more (quorum.go).
	ctxErr := o.awaitVerdict(ctx)
	for ctxErr == nil && o.retrySplitVote(ctx, settleBy) {
		ctxErr = o.awaitVerdict(ctx)
	}
	if ctxErr == nil {
		ctxErr = o.commitFence(ctx) // WithFencing: a second round, if the nodes' numbers differ
	}

	// 4. Check the validity: the TTL, less the drift and the time since step 1, must be above zero (clock.go).
	err := o.decide(ctx, ctxErr)

	// 5. Undo a failure on every node that may have set the key, also where no answer came.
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
	// With one node the caller's goroutine does the I/O, unless it has to mind a deadline.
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

// decide makes a lease of a round that has a quorum and is still valid. Otherwise it ends the attempt and returns
// the reason. ctxErr is set if ctx ended during the round.
func (o *owner) decide(ctx context.Context, ctxErr error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.recycleSignal()
	s := &o.state
	hasQuorum := s.Round.Verdict == vote.Won
	if hasQuorum && ctxErr == nil {
		ctxErr = ctx.Err() // a caller that did the I/O itself has not looked at ctx yet
	}
	if hasQuorum && ctxErr == nil && s.IsFenced() && s.Win(clock.Read(o.l.settings.clock)) {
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
		o.mu.Lock() // answers may still come
		undoes := o.state.ShouldUndo(i)
		o.mu.Unlock()
		if !undoes {
			continue
		}
		v.Submit(&node.Call{Op: backend.Release, Node: int32(i), Token: &o.state.Token, Undo: true}, clock.Quick(o.l.settings.clock), false)
	}
}

// proposeFence chooses the fencing token that the attempt asks the nodes for, if it wants one.
func (o *owner) proposeFence() {
	if s := &o.state; s.Fence != nil {
		s.Fence.Propose = fencing.ProposeAt(o.l.nodes.Voters, s.RoutingKey, s.RoundStart.Mono)
		if s.Redeems == nil { // a take always draws new numbers
			s.Fence.LoadLeftover(&o.l.leftovers, o.l.nodes.Deployment, s.RoundStart.Instant)
		}
	}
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
	o.drainSignal() // a signal of the acquire is none of the write-back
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

// applyOptions applies the options of a call and checks its arguments, before any I/O.
func (r *request) applyOptions(ctx context.Context, opts []LockOption) error {
	if err := r.l.checkName(r.name); err != nil {
		return err
	}
	if err := r.opts.apply(opts, &r.l.settings); err != nil {
		return err
	}
	if r.noWait || r.opts.wait == 0 {
		_ = r.l.fitOptions(callTry, &r.opts, &noOptions) // this column refuses nothing
	}
	r.outer = r.l.leaseIn(ctx, r.name)
	if err := r.checkSharedNesting(); err != nil {
		return err
	}
	if r.outer != nil && !r.opts.reentry {
		return &ConfigError{"name", `"` + r.name + `"`, "is held by the lease in this context, so acquiring it would wait for itself; " +
			"allow it (WithReentry), use that lease (FromContext), or a context without it"}
	}
	return nil
}

// request is one call that wants a lock, over all its attempts.
type request struct {
	l        *Locker
	name     string
	opts     lockSettings
	defaults bool // opts are the Locker's own, except for the wait
	noWait   bool // of TryAcquire

	// The kind of call.
	outer     *Lease        // the lease of this lock that the context carries; nil for none
	names     []string      // the locks of AcquireAll, or the permits of a semaphore; nil for one lock
	semaphore bool          // it wants one of names
	turn      *node.Turn    // by which a semaphore's caller tries this permit; nil for none
	shared    bool          // of AcquireShared
	ticket    *token.Ticket // of Redeem

	// What admits a lease that was won (admit.go).
	job   *marker.Job   // nil without a period or tick
	crash *marker.Crash // nil without WithCrashPause

	// The attempts so far.
	attempts  int
	verdict   error      // the error of the last round
	oneHolder bool       // the last round lost to a holder, and not to a split vote
	cleared   bool       // what stood in the way of one is gone: the keys of a dead ticket, or a quarantine
	last      *owner     // the last attempt of a call that does not wait
	split     *splitVote // of such a call; nil unless it has given way in a split vote
	settleBy  time.Time  // the end of WithWait, which shortens a split vote; zero for none

	// The wait.
	waiter *waiter       // the call in its line; nil while it stands in none
	joined chan struct{} // gets a signal once it stands in the queue; nil if nobody cares
	pauses int           // how often Backoff was called
	until  time.Time     // the end of WithWait; zero for Forever, and for a call that does not wait
}

// dispatch runs a call whose options are checked, and tells the hooks.
func (r *request) dispatch(ctx context.Context) (*Lease, error) {
	l := r.l
	if l.isStopping() {
		return nil, ErrClosed // and is not counted: a flood of new calls must not hold up Shutdown
	}
	l.waiting.enter()
	defer l.waiting.leave()
	if r.outer != nil && ctx.Err() == nil {
		if lease, err := r.nest(ctx); lease != nil || err != nil {
			return lease, err
		}
	}
	if l.settings.hooks == nil {
		return r.acquireAndAdmit(ctx)
	}
	var few [4]context.Context // spares an allocation
	started := l.notifyAcquireStart(ctx, r.name, few[:0])
	start := clock.Quick(l.settings.clock).Mono
	lease, err := r.acquireAndAdmit(ctx)
	e := AcquireEvent{Name: r.name, Shared: r.shared, Attempts: r.attempts, Waited: clock.Quick(l.settings.clock).Mono - start, Err: err}
	switch {
	case !r.semaphore:
		e.Names = r.names
	case lease != nil:
		e.Name = lease.owner.state.Name
	}
	l.notifyAcquireDone(started, e)
	return lease, err
}

// wait makes attempts until one wins or the wait is over.
func (r *request) wait(ctx context.Context) (*Lease, error) {
	switch {
	case ctx.Err() != nil:
		return nil, r.contextError(ctx) // before anything is sent
	case r.ticket != nil:
		return r.redeem(ctx)
	case r.opts.byValue != nil && r.opts.byValue.Adopts:
		return r.adopt(ctx)
	case r.opts.wait == 0 && r.semaphore:
		return r.waitInLine(ctx)
	case r.opts.wait == 0:
		return r.acquireNoWait(ctx)
	}
	r.until = r.opts.deadline()
	r.settleBy = r.until
	if kind := r.want().Kind; kind == waiters.Shared || kind == waiters.Multi { // these need no line until they are refused
		if lease, err := r.attempt(ctx, r.firstTurn()); err == nil || isFinal(err) {
			return lease, err
		}
		if err := r.checkWaitOver(ctx); err != nil {
			return nil, err
		}
	}
	lease, err := r.waitInLine(ctx)
	if errors.Is(err, errNoVerdict) { // the caller is owed a verdict
		r.opts.wait, r.until = 0, time.Time{}
		return r.wait(ctx)
	}
	return lease, err
}

// firstTurn returns the turn of an attempt outside a line: nil for a plain SET NX, else one that gives way to waiters.
func (r *request) firstTurn() *node.Turn {
	if r.opts.fair || r.shared || r.names != nil && r.l.lines.HasYielded(r.name) {
		return &node.Turn{}
	}
	return r.turn
}

// attempt runs one round, and returns its lease or why it gave none.
func (r *request) attempt(ctx context.Context, turn *node.Turn) (*Lease, error) {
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

// prepareNodes lets the nodes be sealed where they need it, and reads foreign seals again: an operator may have
// replaced them since the last attempt.
func (l *Locker) prepareNodes(ctx context.Context) {
	if foreign := l.nodes.Deployment.ForeignNodes(); len(foreign) > 0 {
		l.nodes.Recheck(ctx, foreign)
	}
	l.nodes.Deployment.EnableSealing()
}

// newAttempt returns the owner of a new token, set up for the kind of call.
func (r *request) newAttempt(turn *node.Turn) *owner {
	r.attempts++
	o := r.l.newOwner(r.name, r.leaseSettings())
	o.state.Shared, o.state.Turn, o.hiddenFromHooks = r.shared, turn, r.hasSteps()
	if r.opts.wait == 0 {
		r.last, o.noWait = o, true
	}
	if r.split != nil {
		o.splitVote = &splitVote{dead: r.split.dead, until: r.split.until}
	}
	if r.names != nil {
		o.state.JoinNames(r.l.settings.prefix, r.names)
	}
	if r.ticket != nil {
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

// startLease begins the renewal of a lease that was won, and returns the caller's handle on it.
func (r *request) startLease(ctx context.Context, o *owner) (*Lease, error) {
	if r.opts.byValue == nil {
		r.l.lines.AddHolder(&o.inLine, r.waiter) // callers of this process wait behind it, and may be handed it
	}
	o.startScheduling()
	o.extendToAllNodes(ctx)
	if err := o.confirmValid(); err != nil {
		return nil, r.explainLoss(ctx, o, err)
	}
	return newLease(ctx, o), nil
}

// confirmValid checks the validity once more, just before Acquire returns, since the process may have been paused
// after the vote. If the lease has expired it undoes the attempt and returns an error.
func (o *owner) confirmValid() error {
	o.mu.Lock()
	s := &o.state
	if s.IsAlive(clock.Read(o.l.settings.clock).Instant) && !o.l.isStopping() {
		o.mu.Unlock()
		return nil
	}
	err := o.roundError(errLate)
	s.Fail()
	o.l.sched.Drop(&o.due)
	o.mu.Unlock()
	o.undo()
	o.l.lines.RemoveHolder(&o.inLine)
	return err
}
