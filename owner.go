package redlock

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is what drives a protocol.State: one owner for each token, and the handles by which nested
// leases share it.

// owner drives the state of one token: it keeps the state under a mutex, sends its calls through
// the pipelines, gets the answers, and wakes whoever waits for a verdict. One allocation serves an
// attempt and the lease that it becomes.
type owner struct {
	mu    sync.Mutex
	state protocol.State
	l     *Locker
	lost  *LostError // why the lease ended by itself; nil if it did not

	opts        *lockSettings // what the call asked for; never written, and often the Locker's own
	decided     chan struct{} // has a signal once the acquire, or the release, is decided; nil while neither is out
	extendDone  chan struct{} // closed once the extend round is decided; made by whoever waits for it
	wanted      chan struct{} // closed once somebody asked for the name; made by whoever listens
	releaseDone chan struct{} // closed once a Release is over; made by whoever waits for another's
	left        time.Duration // validity that was left when Release was first called

	cancel          context.CancelCauseFunc // of the Context, once somebody asked for it
	handles         handles                 // by which callers have it
	maxHold         time.Duration           // of whoever holds it now; 0 = none
	renew           bool
	result          protocol.ReleaseOutcome
	scheduled       bool // renewed by the scheduler
	releaseReported bool // the hooks were told of a Release
	noWait          bool // its caller waits for nobody
	asked           bool // somebody asked its holder for the name
	hasCrashMarker  bool // the token has a crash marker on the nodes
	hiddenFromHooks bool // no caller was given the lease yet, so the hooks hear nothing of its end

	sweeping atomic.Bool // a key that refuses the renewals is being looked at

	splitVote *splitVote // nil unless the vote was split

	due    schedule.Entry[*owner]
	inLine waiters.Holder[*owner]

	inline inlineBuffers
}

// inlineNodes is up to how many nodes an attempt needs no further allocation.
const inlineNodes = 5

type inlineBuffers struct {
	nodes [inlineNodes]protocol.Node
	votes [inlineNodes]vote.Vote
	sent  [inlineNodes]bool
}

// newOwner begins an attempt. opts is not to be written any more.
func (l *Locker) newOwner(name string, opts *lockSettings) *owner {
	n := len(l.nodes.Voters)
	o := &owner{l: l, opts: opts, maxHold: opts.maxHold, renew: opts.renew, decided: l.newSignal()}
	s := &o.state
	o.due.Lease, o.inLine.Lease, o.inLine.Token = o, o, &s.Token
	s.SetKeys(l.settings.prefix, name)
	s.ID = l.token()
	s.RoutingKey = cmp.Or(opts.bucket, s.Key)
	s.TTL, s.Rules, s.MinHold = opts.ttl, l.rules, opts.minHold
	if opts.byValue != nil {
		s.TakeValue(opts.byValue)
	}
	if opts.label != "" {
		s.Label, s.LabelKey = opts.label, backend.LabelKey(s.Key)
	}
	if opts.fencing {
		s.AskForFence(n, l.nodes.Deployment.Quarantine)
		if opts.fair {
			s.Fence.Block = 1 // it is never handed over
		}
	}
	if n <= inlineNodes {
		s.Nodes, s.Sent = o.inline.nodes[:n], o.inline.sent[:n]
		s.Round = vote.NewRound(l.rules, n, o.inline.votes[:0])
	} else {
		s.Nodes, s.Sent = make([]protocol.Node, n), make([]bool, n)
		s.Round = vote.NewRound(l.rules, n, nil)
	}
	return o
}

// Answered takes the answers to all calls of the token.
func (o *owner) Answered(c *node.Call, a *node.Answer) {
	i := int(c.Node)
	var fx effects
	o.mu.Lock()
	switch c.Op {
	case backend.Acquire:
		open := o.state.Round.Verdict == vote.Undecided
		if outcome := o.state.RecordVote(i, a); open && outcome != vote.Undecided {
			o.signal()
		}
	case backend.Extend:
		fx = o.handleExtendOutcome(o.state.RecordExtend(i, c.Seq, a, clock.Read(o.l.settings.clock)))
		if s := &o.state; o.decided != nil && (s.Phase == protocol.Left || s.Phase == protocol.Held && !s.AwaitsAny()) {
			o.signal() // only spread waits in these phases
		}
	case backend.Raise:
		if o.state.Phase == protocol.Acquiring && o.state.Fence.WriteBack.Verdict == vote.Undecided && o.state.RecordWriteBack(i, a) != vote.Undecided {
			o.signal()
		}
	case backend.Release, node.OpRecheck:
		if a.Reply != nil && a.Reply.Woken {
			o.l.lines.RecordLegacyWakeUp(&o.inLine)
		}
		if f := o.state.RecordRelease(i, c.Seq, a); f != protocol.ReleaseOpen && o.result == protocol.ReleaseOpen {
			o.result = f
			o.signal()
		}
	}
	o.mu.Unlock()
	o.apply(&fx)
	if c.Op == backend.Extend && a.Code == backend.Other && !o.state.Ended.Load() && !o.sweeping.Swap(true) {
		go func() { o.sweepAt(i) }()
	}
}

// newSignal gives a channel for a verdict.
func (l *Locker) newSignal() chan struct{} {
	if s, ok := l.signals.Get().(chan struct{}); ok {
		return s
	}
	return make(chan struct{}, 1)
}

// recycleSignal leaves the channel of the verdict to the next round, whosever it is. The
// mutex is held, and signal looks under it.
func (o *owner) recycleSignal() {
	o.drainSignal()
	o.l.signals.Put(o.decided)
	o.decided = nil
}

// drainSignal forgets a verdict that nobody waited for any more. The mutex is held.
func (o *owner) drainSignal() {
	select {
	case <-o.decided:
	default:
	}
}

// signal wakes the one who waits for a verdict. The mutex is held.
func (o *owner) signal() { waiters.Notify(o.decided) }

// await waits for the verdict, and returns ctx.Err() if ctx ends first.
func (o *owner) await(ctx context.Context) error {
	_, err := o.awaitNodes(ctx, o.decided)
	return err
}

// awaitNodes waits for a signal that the nodes' answers bring about, for one node timeout. A node that has not
// answered, and is not silent either, gets its extraTime on top. It returns ctx.Err() if ctx ends first.
func (o *owner) awaitNodes(ctx context.Context, signal <-chan struct{}) (signalled bool, err error) {
	select {
	case <-signal:
		return true, nil
	default:
	}
	t := o.l.getTimer(o.l.settings.nodeTimeout)
	defer o.l.putTimer(t)
	for {
		select {
		case <-signal:
			return true, nil
		case <-t.C:
			more := o.extraTime()
			if more == 0 {
				return false, nil
			}
			t.Reset(more)
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// extraTime returns how much longer the nodes need whose answers are missing, since they are connecting, answer
// earlier calls, or have to be asked again.
func (o *owner) extraTime() (d time.Duration) {
	for i, v := range o.l.nodes.Voters {
		o.mu.Lock()
		awaited := o.state.Awaits(i)
		o.mu.Unlock()
		if awaited {
			d = max(d, v.ForKey(o.state.RoutingKey).Patience())
		}
	}
	return d
}

// getTimer gives a waiting caller a timer that another one may have used.
func (l *Locker) getTimer(d time.Duration) *time.Timer {
	t, ok := l.timers.Get().(*time.Timer)
	if !ok {
		return time.NewTimer(d)
	}
	t.Reset(d)
	return t
}

// putTimer leaves a timer to the next one. Not where it has fired: with GODEBUG
// asynctimerchan=1 its time may still be in the channel.
func (l *Locker) putTimer(t *time.Timer) {
	if t.Stop() {
		l.timers.Put(t)
	}
}

// startScheduling puts the lease under the scheduler's eye, which ends it in time.
func (o *owner) startScheduling() {
	o.l.lists.RecordVote()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.scheduled = true
	o.schedule()
}

// abandon stops the renewal of a lease that nobody can release any more.
func (o *owner) abandon() {
	o.mu.Lock()
	if o.handles.openCount() > 1 { // nested ones go on
		o.handles.firstClosed = true
		o.mu.Unlock()
		return
	}
	held := o.state.Phase == protocol.Held
	o.renew = false
	if held && o.opts.byValue != nil { // it is meant to stand until it expires, and needs no memory for that
		o.state.End(protocol.Stopped)
		o.l.sched.Drop(&o.due)
		held = false
	}
	o.mu.Unlock()
	if held {
		o.l.log.Warn("abandoned", "redlock: a lease became unreachable without Release; it is no longer renewed, and expires with its TTL",
			"name", o.state.Name)
	}
}

// effects are what follows from a change to a lease. They are noted under o.mu, and applied once it is free.
type effects struct {
	lost            *LostError    // why the lease ended by itself; nil if it did not
	held            time.Duration // how long the lost lease was held
	hiddenFromHooks bool          // the hooks do not know the lost lease
	free            bool          // its keys are to be deleted now
	wakeNext        bool          // the next waiter of this process may go on
	renewed         *RenewEvent   // an extend round that was decided
}

// apply carries out effects. o.mu must not be held.
func (o *owner) apply(fx *effects) {
	if fx.free {
		o.undo()
	}
	if fx.free || fx.wakeNext {
		o.l.lines.RemoveHolder(&o.inLine)
	}
	if fx.lost != nil && !fx.hiddenFromHooks {
		o.l.notifyLost(LostEvent{Names: fx.lost.Names, Err: fx.lost, Held: fx.held})
	}
	if fx.renewed != nil {
		o.l.notifyRenewed(*fx.renewed)
	}
}

// expiryReason is why a lease ends whose validity is over.
func (o *owner) expiryReason() LostReason {
	if o.state.FailedExtends > 0 || o.state.InFlight {
		return LostNoQuorum
	}
	return LostExpired
}

// end ends the lease, once, and its Contexts. The mutex is held. Except after max hold
// and Close, where the holder may still work under the key, what it left on the nodes is
// freed: at once where the nodes said that it is gone, and by the scheduler's look at the
// end of the validity where its time ran out.
func (o *owner) end(reason LostReason) (fx effects) {
	s := &o.state
	if s.Phase != protocol.Held {
		return fx
	}
	now := clock.Quick(o.l.settings.clock)
	if o.lost = o.lostError(reason, "extend"); reason == LostNoQuorum {
		o.lost.Nodes = o.whyUnrenewed()
	}
	s.End(o.endingFor(reason))
	fx.lost, fx.held, fx.hiddenFromHooks = o.lost, now.Mono-s.HeldSince.Mono, o.hiddenFromHooks
	o.cancelAll(fx.lost)
	o.wakeExtenders()
	if s.KeepUntilExpiry.Load() {
		o.l.sched.Set(&o.due, s.Validity.End(), s.Validity.End())
		return fx
	}
	o.l.sched.Drop(&o.due)
	fx.free, fx.wakeNext = s.Phase == protocol.Lost, s.Phase == protocol.Left
	return fx
}

// lostError returns the error of a lease that was lost in a round of op. o.mu must be held.
func (o *owner) lostError(reason LostReason, op string) *LostError {
	return &LostError{Names: o.state.Names(), Reason: reason, Until: o.state.Validity.Until(), Nodes: o.nodeErrors(op), Stalled: reason == LostExpired && o.renew}
}

// endingFor returns what becomes of the keys of a lease that is lost for this reason.
func (o *owner) endingFor(reason LostReason) protocol.Ending {
	if o.opts.byValue != nil {
		return protocol.Stopped
	}
	switch reason {
	case LostExpired, LostNoQuorum:
		return protocol.RanOut
	case LostMaxHold, LostClosed:
		return protocol.Stopped
	}
	return protocol.Taken
}

// Expire ends the lease if its time is up, and says whether it did.
func (o *owner) Expire(now clock.Moment) bool {
	var fx effects
	o.mu.Lock()
	switch s := &o.state; {
	case s.Phase != protocol.Held:
	case s.Validity.Left(now.Instant) <= s.Margin():
		fx = o.end(o.expiryReason())
	case o.maxHold > 0 && now.Since(s.HeldSince) >= o.maxHold:
		fx = o.end(LostMaxHold)
	}
	o.mu.Unlock()
	o.apply(&fx)
	return fx.lost != nil
}

// takeExpiredKeys reports, once, that the keys of a lost lease may be deleted. They stay until Lease.Until, on
// which the holder may rely; before that it schedules another call. o.mu must be held.
func (o *owner) takeExpiredKeys(now clock.Moment) (free bool) {
	s := &o.state
	if s.KeepUntilExpiry.Load() && s.Validity.Left(now.Instant) > 0 {
		o.l.sched.Set(&o.due, s.Validity.End(), s.Validity.End())
		return false
	}
	o.l.sched.Drop(&o.due)
	return s.KeepUntilExpiry.Swap(false)
}

// check finds out, from the clock, whether the lease still stands: timers may
// be late, the clock is not.
func (o *owner) check(gen uint32) error {
	o.mu.Lock()
	fx, err := o.checkLocked(gen)
	o.mu.Unlock()
	o.apply(&fx)
	return err
}

// checkLocked is check under the mutex.
func (o *owner) checkLocked(gen uint32) (fx effects, err error) {
	s := &o.state
	if gen != s.Generation {
		return fx, ErrReleased
	}
	if s.Phase == protocol.Held {
		if s.IsAlive(clock.Read(o.l.settings.clock).Instant) {
			return fx, nil
		}
		fx = o.end(o.expiryReason())
	}
	if o.lost != nil {
		return fx, o.lost
	}
	return fx, ErrReleased
}

// handle is a nested Lease's hold on the owner of its token. The owner must not lead back
// to the Lease, or the loss of the last reference to that would never be noticed.
type handle struct {
	owner  *owner
	closed bool // released, or unreachable; guarded by owner.mu
	cancel context.CancelCauseFunc
}

// handles are those on one owner, beside that of the Lease that was acquired.
type handles struct {
	firstClosed bool      // the acquired one is gone, and nested ones were left
	nested      []*handle // those that are not gone
}

// openCount is how many handles are not gone.
func (g *handles) openCount() int {
	if g.firstClosed {
		return len(g.nested)
	}
	return 1 + len(g.nested)
}

// drop takes a nested handle away.
func (g *handles) drop(one *handle) {
	for i, other := range g.nested {
		if other == one {
			g.nested = append(g.nested[:i], g.nested[i+1:]...)
			return
		}
	}
}

// leaseIn returns the lease on name that ctx carries, which a call would wait for; nil for none.
func (l *Locker) leaseIn(ctx context.Context, name string) *Lease {
	if _, under := FromContext(ctx); !under {
		return nil
	}
	le, _ := ctx.Value(heldKey{l, name}).(*Lease)
	return le
}

// nest makes a nested lease of the one that the context carries. Nil: that one
// ended in this moment, and the call is like any other.
func (r *request) nest(ctx context.Context) (*Lease, error) {
	outer, opts := r.outer, r.opts
	o := outer.owner
	o.mu.Lock()
	origin := lockSettings{leaseOptions: o.opts.leaseOptions, holdOptions: holdOptions{o.maxHold, o.state.MinHold}}
	if o.hasCrashMarker && origin.crashPause == 0 { // a ticket has brought the crash marker
		origin.crashPause = opts.crashPause
	}
	o.mu.Unlock()
	optionErr := r.l.fitOptions(callNested, &opts, &origin) // it may log, so under no mutex
	o.mu.Lock()
	defer o.mu.Unlock()
	now := clock.Read(r.l.settings.clock).Instant
	if outer.gen != o.state.Generation || outer.isHandleClosedLocked() || !o.state.IsAlive(now) {
		return nil, nil //nolint:nilnil // neither a lease nor an error: go on
	}
	if optionErr != nil {
		return nil, optionErr
	}
	g := &handle{owner: o}
	o.handles.nested = append(o.handles.nested, g)
	le := &Lease{owner: o, gen: o.state.Generation, base: ctx, handle: g, fence: outer.fence, job: outer.job, rerun: outer.rerun}
	le.cleanup = runtime.AddCleanup(le, (*handle).abandon, g)
	return le, nil
}

// isHandleClosedLocked says whether this handle was released while others were left. The mutex
// is held.
func (le *Lease) isHandleClosedLocked() bool {
	if le.handle != nil {
		return le.handle.closed
	}
	return le.owner.handles.firstClosed
}

// isHandleClosed calls gone for a caller that does not hold the mutex.
func (le *Lease) isHandleClosed() bool {
	le.owner.mu.Lock()
	defer le.owner.mu.Unlock()
	return le.gen == le.owner.state.Generation && le.isHandleClosedLocked()
}

// closeHandle ends one of several handles, and says whether it did: the last one is
// not let go of but frees the name. The mutex is held.
func (o *owner) closeHandle(le *Lease) bool {
	if o.handles.openCount() <= 1 {
		return false
	}
	le.end = o.state.Validity.Until()
	cancel := o.cancel
	if g := le.handle; g != nil {
		g.closed, cancel = true, g.cancel
		o.handles.drop(g)
	} else {
		o.handles.firstClosed, o.cancel = true, nil
	}
	if cancel != nil {
		cancel(ErrReleased)
	}
	return true
}

// cancelAll ends the Contexts of all handles. The mutex is held: no code of the caller's
// runs in here, and nobody else has the lease while one of them is open.
func (o *owner) cancelAll(cause error) {
	if o.cancel != nil {
		o.cancel(cause)
	}
	for _, g := range o.handles.nested {
		if g.cancel != nil {
			g.cancel(cause)
		}
	}
}

// abandon gives up a nested handle that nobody can release any more. The lease
// is given up with the last handle on it.
func (g *handle) abandon() {
	o := g.owner
	o.mu.Lock()
	last := o.handles.openCount() <= 1
	if !last {
		g.closed = true
		o.handles.drop(g)
	}
	o.mu.Unlock()
	if last {
		o.abandon()
	}
}
