package redlock

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file has the owner, which drives the protocol.State of one token.
//
//	request ──► attempt ──► owner ◄── hold ◄── Lease
//
// A call (request) waits, and makes attempts. An attempt runs one vote (redlock.go, attempt.go, split.go). The owner of an
// attempt that has won renews the lease and ends it (renewal.go, long.go, sweep.go, loss.go, release.go). A hold is the share of
// one Lease in it (hold.go, reentry.go). Only these files take owner.mu or read owner.state, which test/repo checks.

// owner drives the state of one token. It guards the state with a mutex, submits calls to the nodes, receives their
// answers, and wakes the goroutine that waits for a verdict. One allocation serves both an attempt and the lease that
// it becomes.
type owner struct {
	mu    sync.Mutex
	state protocol.State
	l     *Locker
	lost  *LostError // why the lease was lost; nil if it was not

	opts        *lockSettings // the call's options; read-only, and often shared with the Locker
	decided     chan struct{} // signaled when the acquire or release round is decided; nil between rounds
	extending   *extendResult // of the extend round in flight; created by the first to wait for it
	wanted      chan struct{} // closed when a waiter asks the holder to release; created on demand (hold.go)
	releaseDone chan struct{} // closed when the running Release ends; created by a concurrent Release
	left        time.Duration // the remaining validity when Release was first called

	cancel          context.CancelCauseFunc // cancels the Lease's Context; nil until Context is called
	handles         handles                 // the Leases that share this token
	maxHold         time.Duration           // the current holder's max hold; 0 if none
	lengthenedIn    uint32                  // the extend round that has lengthened the keys in the background; 0 if none
	renew           bool
	result          protocol.ReleaseOutcome
	abandoned       bool // the Lease has become unreachable
	outgrown        bool // Extend may have made the keys longer than both the TTL and the max TTL
	scheduled       bool // the lease has been added to the scheduler
	releaseReported bool // a Release has been reported to the hooks
	asked           bool // a waiter has asked the holder to release
	hasCrashMarker  bool // the token has a crash marker on the nodes
	undoesMarker    bool // the withdrawal of the crash marker may still be on its way
	hiddenFromHooks bool // no caller has received the lease yet, so the hooks are not told of its end

	sweeping atomic.Bool // sweepAt is inspecting another token's key that blocks the renewals on a node

	due    schedule.Entry[*owner]
	inLine waiters.Holder[*owner]

	inline inlineBuffers
}

// waiter is a call's place in its line.
type waiter = waiters.Waiter[*owner, *lockSettings]

// inlineNodes is the largest number of nodes for which an attempt needs no allocation besides its owner.
const inlineNodes = 5

type inlineBuffers struct {
	nodes [inlineNodes]protocol.Node
	votes [inlineNodes]vote.Vote
	sent  [inlineNodes]bool
}

// init prepares the owner of a new attempt. opts must not be modified afterwards.
func (o *owner) init(l *Locker, name string, opts *lockSettings) {
	n := len(l.nodes.Voters)
	o.l, o.opts, o.maxHold, o.renew, o.decided = l, opts, opts.maxHold, opts.renew, l.newSignal()
	s := &o.state
	o.due.Lease, o.inLine.Lease, o.inLine.Token = o, o, &s.Token
	s.SetKeys(l.settings.prefix, name)
	s.ID = l.token()
	s.RoutingKey = cmp.Or(opts.bucket, s.Key)
	s.TTL, s.Rules, s.MinHold = opts.ttl, l.rules, opts.minHold
	if opts.byValue != nil {
		s.TakeValue(opts.byValue)
	} else if l.settings.isLong(opts.ttl) {
		s.ID = token.MarkLong(s.ID)
	}
	if opts.label != "" {
		s.Label, s.LabelKey = opts.label, backend.LabelKey(s.Key)
	}
	if opts.fencing {
		s.AskForFence(n, l.nodes.Deployment.Quarantine)
		if opts.fair {
			s.Fence.Block = 1 // it is never handed over
		}
		//mutant:ShortCounter s.Fence.Keep = max(10*opts.ttl, time.Hour)
	}
	s.TTL = min(opts.ttl, l.settings.maxTTL) // after AskForFence, whose counter must outlast the keys
	o.prepareFor(opts.ttl)
	if n <= inlineNodes {
		s.Nodes, s.Sent = o.inline.nodes[:n], o.inline.sent[:n]
		s.Round = vote.NewRound(l.rules, n, o.inline.votes[:0])
	} else {
		s.Nodes, s.Sent = make([]protocol.Node, n), make([]bool, n)
		s.Round = vote.NewRound(l.rules, n, nil)
	}
}

// Answered receives a node's answer to any call of the token, and signals the waiting goroutine if the answer decides
// the round.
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
		if o.state.RepairAt != 0 {
			o.schedule() // the refusal may have come after the win
		}
	case backend.Extend:
		fx = o.handleExtendOutcome(o.state.RecordExtend(i, c.Seq, a, clock.Read(o.l.settings.clock)))
		if o.state.AwaitsRefill() || o.state.RepairAt != 0 {
			o.schedule() // the answer may have come after the verdict
		}
		if o.decided != nil && o.isDoneExtending() {
			o.signal() // only awaitAllNodes waits in these phases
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
		if o.state.Phase == protocol.Releasing && o.result != protocol.ReleaseOpen && o.awaitsAllDeletes() {
			o.signal()
		}
	}
	o.mu.Unlock()
	o.apply(&fx)
	metOtherToken := c.Op == backend.Extend && a.Code == backend.Other
	if metOtherToken && !o.state.Ended.Load() && !o.sweeping.Swap(true) {
		go func() { o.sweepAt(i) }()
	}
}

// isDoneExtending reports whether the lease was left, or is held and awaits no more answers. o.mu must be held.
func (o *owner) isDoneExtending() bool {
	if o.state.Phase == protocol.Held {
		return !o.state.AwaitsAny()
	}
	return o.state.Phase == protocol.Left
}

// newSignal returns an empty channel for owner.decided, from the pool if possible.
func (l *Locker) newSignal() chan struct{} {
	if s, ok := l.signals.Get().(chan struct{}); ok {
		return s
	}
	return make(chan struct{}, 1)
}

// recycleSignal returns o.decided to the pool. o.mu must be held, so that a concurrent signal cannot send on the
// channel once another owner has it.
func (o *owner) recycleSignal() {
	o.drainSignal()
	o.l.signals.Put(o.decided)
	o.decided = nil
}

// drainSignal discards a signal that was not received. o.mu must be held.
func (o *owner) drainSignal() {
	select {
	case <-o.decided:
	default:
	}
}

// signal wakes the goroutine that waits for a verdict. o.mu must be held.
func (o *owner) signal() { waiters.Signal(o.decided) }

// await waits until the round is decided or the nodes time out. It returns ctx.Err() if ctx ends first.
func (o *owner) await(ctx context.Context) error {
	_, err := o.awaitNodes(ctx, o.decided)
	return err
}

// awaitNodes waits for signal, which the nodes' answers trigger, for one node timeout. The wait is prolonged by
// extraTime while a node that has not answered is still making progress. It returns ctx.Err() if ctx ends first.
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

// extraTime returns how much longer to wait for missing answers from nodes that are connecting, are still answering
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

// getTimer returns a timer that fires after d, from the pool if possible.
func (l *Locker) getTimer(d time.Duration) *time.Timer {
	t, ok := l.timers.Get().(*time.Timer)
	if !ok {
		return time.NewTimer(d)
	}
	t.Reset(d)
	return t
}

// putTimer stops t and returns it to the pool. A timer that has fired is discarded, because with GODEBUG
// asynctimerchan=1 a stale value may remain in its channel.
func (l *Locker) putTimer(t *time.Timer) {
	if t.Stop() {
		l.timers.Put(t)
	}
}

// effects lists the actions that follow from a change to a lease. They are collected under o.mu, and applied after it
// is unlocked.
type effects struct {
	lost            *LostError    // why the lease was lost; nil if it was not
	held            time.Duration // how long the lost lease was held
	hiddenFromHooks bool          // do not report the loss to the hooks
	free            bool          // delete the lease's keys now
	wakeNext        bool          // let the next waiter of this Locker proceed
	renewed         *RenewEvent   // the result of an extend round, for the hooks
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

// setReported sets whether the end of the lease of generation gen is reported to the hooks, which must not see a lease
// that was never admitted. It returns whether the lease has a crash marker.
func (o *owner) setReported(gen uint32, reported bool) (marked bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if gen == o.state.Generation {
		o.hiddenFromHooks = !reported
	}
	return o.hasCrashMarker
}

// askToStop cancels the contexts of a held lease with ErrShutdown. The lease itself stays valid.
func (o *owner) askToStop() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.Phase == protocol.Held {
		o.cancelAll(ErrShutdown)
	}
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

// nodeErrors returns the errors of the nodes whose answers did not count in the latest round. o.mu must be held.
func (o *owner) nodeErrors(op string) (all *multierror.Error) {
	for i := range o.state.Nodes {
		err := o.state.Nodes[i].Err
		if err == diag.ErrSilent { //nolint:errorlint // only the bare one, which names no cause
			err = o.l.nodes.Voters[i].ForKey(o.state.RoutingKey).WhySilent()
		}
		if err != nil {
			all = appendNode(all, o.l.nodes.Names[i], op, err)
		}
	}
	return all
}

// countLeases counts the leases that this Locker holds.
func (l *Locker) countLeases() (n int) {
	for _, e := range l.sched.All() {
		o := e.Lease
		o.mu.Lock()
		if o.state.Phase == protocol.Held {
			n++
		}
		o.mu.Unlock()
	}
	return n
}
