package redlock

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is what drives a leaseState: one owner for each token, and the handles by which nested
// leases share it.

// owner drives the leaseState of one token: it keeps the state under a mutex, sends its calls through
// the pipelines, gets the answers, and wakes whoever waits for a verdict. One allocation serves an
// attempt and the lease that it becomes.
type owner struct {
	mu    sync.Mutex
	state leaseState
	l     *Locker

	opts    *lockSettings // what the call asked for; never written, and often the Locker's own
	decided chan struct{} // has a signal once the acquire, or the release, is decided; nil while neither is out
	ended   chan struct{} // closed once the extend round is decided; made by whoever waits for it
	wanted  chan struct{} // closed once somebody asked for the name; made by whoever listens
	freed   chan struct{} // closed once a Release is over; made by whoever waits for another's
	left    time.Duration // validity that was left when Release was first called

	cancel     context.CancelCauseFunc // of the Context, once somebody asked for it
	handles    handles                 // by which callers have it
	maxHold    time.Duration           // of whoever holds it now; 0 = none
	renew      bool
	result     releaseOutcome
	watched    bool // renewed by the scheduler
	told       bool // the hooks were told of a Release
	gated      bool // the acquire asked one node first
	wokeNobody bool // the release woke nobody, as the designated node said
	noWait     bool // its caller waits for nobody
	asked      bool // somebody asked its holder for the name

	settling *settling // of a vote that callers split; nil where they did not

	due    schedule.Entry[*owner]
	inLine waiters.Holder[*owner]

	inline inlineBuffers
}

// inlineNodes is up to how many nodes an attempt needs no further allocation.
const inlineNodes = 5

type inlineBuffers struct {
	nodes    [inlineNodes]nodeLease
	votes    [inlineNodes]vote.Vote
	pipeline [inlineNodes]uint8
	sent     [inlineNodes]bool
}

// newOwner begins an attempt. opts is not to be written any more.
func (l *Locker) newOwner(name string, opts *lockSettings) *owner {
	n := len(l.nodes.Voters)
	o := &owner{l: l, opts: opts, maxHold: opts.maxHold, renew: opts.renew, decided: l.newSignal()}
	s := &o.state
	o.due.Lease, o.inLine.Lease, o.inLine.Token = o, o, &s.Token
	s.Keys(l.settings.prefix, name)
	s.ID = l.token()
	s.Spot = cmp.Or(opts.bucket, s.Key)
	s.ttl, s.drift, s.MinHold = opts.ttl, l.settings.drift, opts.minHold
	if opts.label != "" {
		s.Label, s.LabelKey = opts.label, backend.LabelKey(s.Key)
	}
	if opts.fencing {
		s.fences(n, l.nodes.Deployment.Quarantine)
		if opts.fair {
			s.fence.Block = 1 // it is never handed over
		}
	}
	if n <= inlineNodes {
		s.nodes, s.Pipeline, s.Sent = o.inline.nodes[:n], o.inline.pipeline[:n], o.inline.sent[:n]
		s.round = newRound(n, o.inline.votes[:0])
	} else {
		s.nodes, s.Pipeline, s.Sent = make([]nodeLease, n), make([]uint8, n), make([]bool, n)
		s.round = newRound(n, nil)
	}
	return o
}

// Answered takes the answers to all calls of the token.
func (o *owner) Answered(c *node.Call, a *node.Answer) {
	i := int(c.Node)
	var n news
	o.mu.Lock()
	switch c.Op {
	case backend.Acquire:
		open := o.state.round.outcome == undecided
		if outcome := o.state.voted(i, a); open && (outcome != undecided || o.gated) {
			o.signal()
		}
	case backend.Extend:
		n = o.extendDecided(o.state.extended(i, c.Seq, a, clock.Read(o.l.settings.clock)))
	case backend.Raise:
		if o.state.phase == phaseAcquiring && o.state.fence.back.outcome == undecided && o.state.raised(i, a) != undecided {
			o.signal()
		}
	case backend.Release, node.OpRecheck:
		if a.Reply != nil && a.Reply.Woken {
			o.l.lines.Woke(o.state.Name)
		} else if o.state.lastHandOver() && a.Code == backend.Deleted && i == o.l.subscriptions.Designated(o.state.Name, o.opts.bucket) {
			o.wokeNobody = true
		}
		if f := o.state.released(i, c.Seq, a); f != freeOpen && o.result == freeOpen {
			o.result = f
			o.signal()
		}
	}
	o.mu.Unlock()
	o.tell(&n)
	if c.Op == backend.Extend && a.Code == backend.Other && o.state.From != "" {
		o.sweep(i)
	}
}

// newSignal gives a channel for a verdict.
func (l *Locker) newSignal() chan struct{} {
	if s, ok := l.signals.Get().(chan struct{}); ok {
		return s
	}
	return make(chan struct{}, 1)
}

// dropSignal leaves the channel of the verdict to the next round, whosever it is. The
// mutex is held, and signal looks under it.
func (o *owner) dropSignal() {
	o.unsignal()
	o.l.signals.Put(o.decided)
	o.decided = nil
}

// unsignal forgets a verdict that nobody waited for any more. The mutex is held.
func (o *owner) unsignal() {
	select {
	case <-o.decided:
	default:
	}
}

// signal wakes the one who waits for a verdict. The mutex is held.
func (o *owner) signal() { waiters.Nudge(o.decided) }

// await waits for the verdict, at most for the node timeout, and says whether
// the context ended first.
func (o *owner) await(ctx context.Context) error {
	select {
	case <-o.decided:
		return nil
	default:
	}
	t := o.l.getTimer(o.l.settings.nodeTimeout)
	defer o.l.putTimer(t)
	select {
	case <-o.decided:
		return nil
	case <-t.C:
		return nil
	case <-ctx.Done():
	}
	return ctx.Err()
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

// watch puts the lease under the scheduler's eye, which ends it in time.
func (o *owner) watch() {
	o.l.lists.Votes()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.watched = true
	o.schedule()
}

// abandon stops the renewal of a lease that nobody can release any more.
func (o *owner) abandon() {
	o.mu.Lock()
	if o.handles.open() > 1 { // nested ones go on
		o.handles.first = true
		o.mu.Unlock()
		return
	}
	held := o.state.phase == phaseHeld
	o.renew = false
	o.mu.Unlock()
	if held {
		o.l.log.Warn("abandoned", "redlock: a lease became unreachable without Release; it is not renewed any more and ends with its TTL",
			"name", o.state.Name)
	}
}

// handle is a nested Lease's hold on the owner of its token. The owner must not lead back
// to the Lease, or the loss of the last reference to that would never be noticed.
type handle struct {
	owner  *owner
	gone   bool // released, or unreachable; guarded by owner.mu
	cancel context.CancelCauseFunc
}

// handles are those on one owner, beside that of the Lease that was acquired.
type handles struct {
	first  bool      // the acquired one is gone, and nested ones were left
	nested []*handle // those that are not gone
}

// open is how many handles are not gone.
func (g *handles) open() int {
	if g.first {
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

// outerIn is the lease in ctx that the call would wait for; nil for none.
func (r *request) outerIn(ctx context.Context) *Lease {
	if _, under := FromContext(ctx); !under {
		return nil
	}
	le, _ := ctx.Value(heldKey{r.l, r.name}).(*Lease)
	return le
}

// nest makes a nested lease of the one that the context carries. Nil: that one
// ended in this moment, and the call is like any other.
func (r *request) nest(ctx context.Context) (*Lease, error) {
	outer := r.outer
	o := outer.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	now := clock.Read(r.l.settings.clock).Instant
	if outer.gen != o.state.gen || outer.gone() || !o.state.alive(now) {
		return nil, nil //nolint:nilnil // neither a lease nor an error: go on
	}
	if r.opts.fencing && outer.fence == 0 {
		return nil, &ConfigError{"fencing", "", "was asked for, and the outer lease was acquired without: a nested lease has the outer one's number; " +
			"give WithFencing to the outer call"}
	}
	own := &r.l.settings.lock
	if err := differs("max hold", r.opts.maxHold, own.maxHold, o.maxHold); err != nil {
		return nil, err
	}
	if err := differs("min hold", r.opts.minHold, own.minHold, o.state.MinHold); err != nil {
		return nil, err
	}
	g := &handle{owner: o}
	o.handles.nested = append(o.handles.nested, g)
	le := &Lease{owner: o, gen: o.state.gen, base: ctx, handle: g, fence: outer.fence}
	le.cleanup = runtime.AddCleanup(le, (*handle).abandon, g)
	return le, nil
}

// differs refuses what a nested call asks for and the outer lease does not have.
func differs(what string, asked, usual, outer time.Duration) error {
	if asked == usual || asked == outer {
		return nil
	}
	return &ConfigError{what, asked.String(), "is not the outer lease's, " + outer.String() +
		", and a nested lease changes nothing of it; leave the option out, or give it to the outer call"}
}

// gone says whether this handle was released while others were left. The mutex
// is held.
func (le *Lease) gone() bool {
	if le.handle != nil {
		return le.handle.gone
	}
	return le.owner.handles.first
}

// over calls gone for a caller that does not hold the mutex.
func (le *Lease) over() bool {
	le.owner.mu.Lock()
	defer le.owner.mu.Unlock()
	return le.gen == le.owner.state.gen && le.gone()
}

// letGo ends one of several handles, and says whether it did: the last one is
// not let go of but frees the name. The mutex is held.
func (o *owner) letGo(le *Lease) bool {
	if o.handles.open() <= 1 {
		return false
	}
	le.end = o.state.valid.until()
	cancel := o.cancel
	if g := le.handle; g != nil {
		g.gone, cancel = true, g.cancel
		o.handles.drop(g)
	} else {
		o.handles.first, o.cancel = true, nil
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
	last := o.handles.open() <= 1
	if !last {
		g.gone = true
		o.handles.drop(g)
	}
	o.mu.Unlock()
	if last {
		o.abandon()
	}
}
