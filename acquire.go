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
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is how a name is won. A call (request) makes attempts until one wins or its wait is over.
// An attempt is one round of the algorithm: owner.acquire asks all nodes, quorum.go counts their
// votes, and clock.go says how long the lease is valid.

// Acquire waits for the lock on name and returns its lease. It waits until ctx ends or WithWait is up,
// whether the name is held, a majority is missing or nodes are in quarantine (promise P3). ctx bounds
// the call, not the lease, which lives until Release, loss, max hold or Close (promise P4); its values
// are in the lease's Context.
//
// Errors: a *[QuorumError] (Is ErrHeld or ErrNoQuorum) when WithWait was up;
// joined with ctx.Err() when ctx ended; Is [ErrConfig] at once for bad
// arguments and deployments; [ErrClosed].
func (l *Locker) Acquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := &request{l: l, name: name, opts: l.settings.lock, defaults: len(opts) == 0}
	if err := r.options(ctx, opts); err != nil {
		return nil, err
	}
	return r.acquire(ctx)
}

// TryAcquire locks name if it is free, and waits for no holder. Otherwise it is like [Locker.Acquire].
// Of callers who ask at the same moment exactly one gets a name that is free.
func (l *Locker) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := &request{l: l, name: name, opts: l.settings.lock, defaults: len(opts) == 0}
	if err := r.options(ctx, opts); err != nil {
		return nil, err
	}
	r.opts.wait = 0
	return r.acquire(ctx)
}

// options checks the arguments of a call, before any I/O.
func (r *request) options(ctx context.Context, opts []LockOption) error {
	if err := r.l.checkName(r.name); err != nil {
		return err
	}
	if len(opts) > 0 {
		for _, opt := range opts {
			if opt == nil {
				return &ConfigError{"option", "nil", "leave it out"}
			}
			opt.applyLock(&r.opts)
		}
		if err := r.opts.check(&r.l.settings); err != nil {
			return err
		}
	}
	r.outer = r.outerIn(ctx)
	if err := r.sharedIn(); err != nil {
		return err
	}
	if r.outer != nil && !r.opts.reentry {
		return &ConfigError{"name", `"` + r.name + `"`, "is held by the lease in this context, so acquiring it would wait for itself; " +
			"allow it (WithReentry), use that lease (FromContext), or a context without it"}
	}
	return nil
}

// acquire runs rounds until one wins.
func (r *request) acquire(ctx context.Context) (*Lease, error) {
	if r.opts.period > 0 { // first: who is turned away asks no holder
		return r.oncePer(ctx)
	}
	if r.opts.asking && r.opts.wait > 0 {
		return r.whileAsking(ctx)
	}
	if r.opts.crashPause > 0 {
		return r.afterPause(ctx)
	}
	l := r.l
	l.asking.Add(1)
	defer l.asking.Add(-1)
	if l.nodes.IsClosed() {
		return nil, ErrClosed
	}
	if r.outer != nil && ctx.Err() == nil {
		if lease, err := r.nest(ctx); lease != nil || err != nil {
			return lease, err
		}
	}
	if l.settings.hooks == nil {
		return r.run(ctx)
	}
	started := l.tellAcquire(ctx, r.name)
	start := clock.Quick(l.settings.clock).Mono
	lease, err := r.run(ctx)
	l.tellAcquired(started, AcquireEvent{
		Name: r.name, Names: r.names, Shared: r.shared, Attempts: r.attempts, Waited: clock.Quick(l.settings.clock).Mono - start, Err: err,
	})
	return lease, err
}

// request is one call's way to the lock.
type request struct {
	l         *Locker
	name      string
	opts      lockSettings
	defaults  bool          // they are the Locker's own, but for the wait
	outer     *Lease        // what the context carries of this name
	names     []string      // of AcquireAll; nil for one name
	shared    bool          // of AcquireShared
	claimed   string        // whose word keeps readers out; "" for none
	ticket    *token.Ticket // of Redeem
	attempts  int
	paused    int              // after which of them the caller's Backoff was asked…
	pause     time.Duration    // …and what it said
	verdict   error            // the last round's
	oneHolder bool             // …and one holder had the name
	beaten    *owner           // the last attempt that was lost before anybody looked who has the name
	waiter    *waiter          // the place in the local line; nil for one round, and for a fair call
	queued    *waiters.Queued  // a fair call's time in the queue
	last      *owner           // …and its last attempt, or that of a call that waits for nobody
	dead      []string         // tokens that stand on some nodes, and whose owners do not go on
	limit     <-chan time.Time // the end of WithWait; nil for Forever
	until     time.Time        // …the same as a time; zero for Forever
}

func (r *request) run(ctx context.Context) (*Lease, error) {
	if ctx.Err() != nil {
		return nil, r.gaveUp(ctx) // before anything is sent
	}
	if r.opts.wait == 0 && !r.opts.fair {
		return r.withoutWait(ctx)
	}
	if r.names != nil || r.shared {
		return r.byBackoff(ctx)
	}
	if r.opts.wait != 0 && r.opts.wait != Forever {
		t := time.NewTimer(r.opts.wait)
		defer t.Stop()
		r.limit, r.until = t.C, time.Now().Add(r.opts.wait)
	}
	if r.opts.fair {
		return r.queue(ctx)
	}
	r.waiter = r.l.lines.Enter(r.name, r.opts.bucket, &r.opts)
	defer r.leave()
	defer r.unclaim()
	lease, err := r.inLine(ctx)
	if errors.Is(err, errUnheard) {
		return r.try(ctx, -1)
	}
	return lease, err
}

// try runs one round. gate is the node to ask before the others; -1 asks all at once.
func (r *request) try(ctx context.Context, gate int) (*Lease, error) {
	l := r.l
	if l.nodes.IsClosed() {
		return nil, ErrClosed
	}
	if nodes := l.nodes.Deployment.ForeignNodes(); len(nodes) > 0 {
		l.nodes.Recheck(ctx, nodes)
	}
	l.nodes.Deployment.Want()
	r.attempts++
	o := l.newOwner(r.name, r.leaseOptions())
	if r.opts.wait == 0 {
		r.ready(o)
	}
	if r.names != nil {
		o.state.JoinNames(l.settings.prefix, r.names)
	}
	if r.queued != nil {
		o.state.EnterQueue(r.queued)
		r.last = o
	}
	if r.shared {
		o.state.Shared = true
	}
	if r.ticket != nil {
		o.state.Redeem(r.ticket)
	}
	err := o.acquire(ctx, gate)
	if err == nil {
		if r.names == nil && r.queued == nil && !r.shared {
			l.lines.Won(&o.inLine, r.opts.bucket)
		}
		o.watch()
		if err = o.lastLook(); err == nil {
			return newLease(ctx, o), nil
		}
	}
	if errors.Is(err, errGated) {
		return nil, err
	}
	if ended, ok := errors.AsType[*diag.Ended](err); ok {
		if ended.Verdict == nil {
			ended.Verdict = r.verdict
		}
		return nil, err
	}
	r.oneHolder = false
	if q, ok := asQuorum(err); ok {
		if r.beaten = nil; q.held() && r.registersNext() {
			r.beaten = o
		} else if q.held() && (r.opts.wait == 0 || r.names == nil && !r.queued.Hasty()) {
			r.probe(ctx, o, q)
		}
		if r.queued != nil {
			o.queueWait(q)
		}
		if errors.Is(err, ErrQuarantined) {
			r.quarantined(ctx, q)
		}
	}
	if l.nodes.IsClosed() {
		return nil, ErrClosed
	}
	r.verdict = err
	return nil, err
}

// leaseOptions is what the lease is to be like. A call without options shares what all such
// calls ask for; how long it waits is in there, too, and no lease's concern.
func (r *request) leaseOptions() *lockSettings {
	if r.defaults {
		return &r.l.settings.lock
	}
	opts := r.opts
	return &opts
}

// acquire runs one round: it reads the clock, sends the SETs and waits for the verdict. What it
// returns is nil for a lease that was won. A round that did not win is undone behind it, on every node
// that was sent anything. With a gate that node is asked first, and the others once it granted or was
// silent.
func (o *owner) acquire(ctx context.Context, gate int) error {
	l := o.l
	calls := l.nodes.CallSet()
	patient := l.nodes.Serving() < l.nodes.Majority
	alone := len(l.nodes.Voters) == 1
	o.state.RoundStart = clock.Read(l.settings.clock)
	if f := o.state.Fence; f != nil {
		f.Propose = fencing.ProposeAt(l.nodes.Voters, o.state.Spot, o.state.RoundStart.Mono)
		f.Recall(&l.leftovers, l.nodes.Deployment, o.state.RoundStart.Instant)
	}
	ask := node.Call{Op: backend.Acquire, Token: &o.state.Token, TTL: o.state.TTL, Sink: o, Patient: patient}
	if gate >= 0 && !alone {
		if !o.passesGate(ctx, gate, calls.Put(gate, ask)) {
			calls.Done(len(l.nodes.Voters) - 1)
			return errGated
		}
	}
	for i, v := range l.nodes.Voters {
		if i == gate && !alone {
			continue
		}
		v.Submit(calls.Put(i, ask), o.state.RoundStart, alone && !endsSoon(ctx, l.settings.nodeTimeout))
	}
	ctxErr := o.await(ctx)
	for ctxErr == nil && o.persists(ctx) {
		ctxErr = o.await(ctx)
	}
	if o.raises(ctxErr) {
		ctxErr = o.writeBack(ctx)
	}
	err := o.decide(ctx, ctxErr)
	if err != nil {
		o.undo()
	}
	return err
}

// endsSoon says that a context may end while a node is waited for.
func endsSoon(ctx context.Context, wait time.Duration) bool {
	end, ok := ctx.Deadline()
	return ok && time.Until(end) < wait
}

// decide makes a lease of a round that won, or says why it did not. Who asked a single node
// by itself may come back after the end of its context: it gets no lease then.
func (o *owner) decide(ctx context.Context, ctxErr error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.dropSignal()
	v := o.state.Round.Verdict
	var late error
	if v == vote.Won {
		if ctxErr == nil {
			ctxErr = ctx.Err()
		}
		if late = errNoFence; ctxErr == nil && o.state.IsFenced() {
			if o.state.Win(clock.Read(o.l.settings.clock)) {
				return nil
			}
			late = errLate
		}
	}
	o.state.Fail()
	if ctxErr == nil {
		return o.roundError(late)
	}
	e := &diag.Ended{Ctx: ctxErr, Cause: context.Cause(ctx)}
	if v != vote.Won {
		e.Verdict = o.roundError(nil)
	}
	return e
}

// lastLook looks again, after all waits and last of all, whether what was won still stands.
// Not to look was a bug of etcd's.
func (o *owner) lastLook() error {
	o.mu.Lock()
	s := &o.state
	if s.IsAlive(clock.Read(o.l.settings.clock).Instant) && !o.l.nodes.IsClosed() {
		o.mu.Unlock()
		return nil
	}
	err := o.roundError(errLate)
	s.Fail()
	o.l.sched.Drop(&o.due)
	o.mu.Unlock()
	o.undo()
	o.l.lines.Ended(&o.inLine, false)
	return err
}

// undo releases a failed attempt on every node that may have set it, also where
// the answer never came. It does not wait.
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

// raises says whether a round that is over won a fence that has to be written back.
func (o *owner) raises(ctxErr error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.Round.Verdict != vote.Won || ctxErr != nil || o.state.SettleFence() {
		return false
	}
	o.unsignal() // the acquire
	return o.state.Fence.WriteBack.Verdict == vote.Undecided
}

// writeBack is the second round of a fence.
func (o *owner) writeBack(ctx context.Context) error {
	now := clock.Quick(o.l.settings.clock)
	calls := make([]node.Call, len(o.l.nodes.Voters))
	for i, v := range o.l.nodes.Voters {
		if o.state.Fence.WriteTo[i] {
			calls[i] = node.Call{Op: backend.Raise, Node: int32(i), Token: &o.state.Token, Sink: o}
			v.Submit(&calls[i], now, false)
		}
	}
	return o.await(ctx)
}
