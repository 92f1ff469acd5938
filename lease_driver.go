package redlock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file has the leaseDriver, which connects the state machine of one token (protocol.State) to the nodes, the
// scheduler and the callers. An arrow means "refers to or contains":
//
//	request ───► attempt ───► leaseDriver ◄─── hold ◄─── Lease
//	└─ while acquiring ┘                       └ while held ─┘
//
//   - A request is one call of Acquire or a variant. It waits, and makes attempts.
//   - An attempt asks the nodes for the lock, with a new token (redlock.go, acquire_attempt*.go, acquire_splitvote.go).
//   - The driver of an attempt that has won renews the lease and ends it (lease_*.go).
//   - A hold is one Lease's share of the driver, which hand-overs and reentry give to several (lease_hold.go,
//     lease_reentry.go).
//   - On a Cluster, a lease whose keys are in several buckets has a driver for each (lease_parts.go).
//
// Only these files take the driver's mutex or read its state, which test/repo checks.

// leaseDriver guards the state of one token with a mutex, submits calls to the nodes, receives their answers, and wakes
// the goroutine that waits for a verdict. One allocation serves both an attempt and the lease that it becomes.
type leaseDriver struct {
	mu    sync.Mutex
	state protocol.State
	l     *Locker
	lost  *LostError // why the lease was lost; nil if it was not
	part  *part      // nil unless the lease has several drivers (lease_parts.go); read-only

	opts        *lockSettings // the call's options; read-only, and often shared with the Locker
	decided     chan struct{} // signaled when the acquire or release round is decided; nil between rounds
	extending   *extendResult // of the extend round in flight; created by the first to wait for it
	wanted      chan struct{} // closed when a waiter asks the holder to release; created on demand (lease_wanted.go)
	releaseDone chan struct{} // closed when the running Release ends; created by a concurrent Release
	left        time.Duration // the remaining validity when Release was first called

	traces []node.DeleteTrace // by node: what the deletes of the release have found; the nodes' mutexes guard them once one is sent

	cancel          context.CancelCauseFunc // cancels the Lease's Context; nil until Context is called
	handles         handles                 // the Leases that share this token
	maxHold         time.Duration           // the current holder's max hold; 0 if none
	lengthenedIn    uint32                  // the extend round that has lengthened the keys in the background; 0 if none
	neededBy        time.Duration           // monotonic: by when the last round needed its answers (recordRenewal)
	renew           bool
	result          protocol.ReleaseOutcome
	abandoned       bool // every open Lease has become unreachable (lease_leak.go)
	extendedPastTTL bool // Extend may have made the keys longer than both the TTL and the max TTL
	scheduled       bool // the lease has been added to the scheduler
	releaseReported bool // a Release has been reported to the hooks
	asked           bool // a waiter has asked the holder to release
	hasCrashMarker  bool // the token has a crash marker on the nodes
	undoesMarker    bool // the withdrawal of the crash marker may still be on its way
	hiddenFromHooks bool // no caller has received the lease yet, so the hooks are not told of its end

	sweeping atomic.Bool // sweepAt is inspecting another token's key that blocks the renewals on a node

	due    schedule.Entry[*leaseDriver] // the lease's place in the scheduler
	inLine waiters.Holder[*leaseDriver] // the lease as this Locker's waiters see it

	inline inlineBuffers
}

// waiter is a call's place in its line.
type waiter = waiters.Waiter[*leaseDriver, *lockSettings]

// inlineNodes is the largest number of nodes for which an attempt needs no allocation besides its own.
const inlineNodes = 5

type inlineBuffers struct {
	nodes  [inlineNodes]protocol.Node
	traces [inlineNodes]node.DeleteTrace
	votes  [2*inlineNodes + 1]vote.Vote // longer, so that up to 11 nodes need no allocation for it; the padding has room
	sent   [inlineNodes]bool
}

// init prepares the driver of a new attempt. opts must not be modified afterwards.
func (ld *leaseDriver) init(l *Locker, name string, opts *lockSettings) {
	n := len(l.nodes.Voters)
	ld.l = l
	ld.opts = opts
	ld.maxHold = opts.maxHold
	ld.renew = opts.renew
	ld.decided = l.newSignal()

	s := &ld.state
	ld.due.Lease = ld
	ld.inLine.Lease = ld
	ld.inLine.Token = &s.Token

	s.SetKeys(l.settings.prefix, name)
	s.ID = l.token()
	s.RoutingKey = s.Key
	s.TTL = opts.ttl
	s.Rules = l.rules
	s.MinHold = opts.minHold

	if opts.byValue != nil {
		s.TakeValue(opts.byValue)
	} else if l.settings.isLong(opts.ttl) {
		s.ID = token.MarkLong(s.ID) // lets others tell its key from a ticket's, and delete it if it is left over
	}
	if opts.label != "" {
		s.Label = opts.label
		s.LabelKey = backend.LabelKey(s.Key)
	}

	// The fencing counter must outlast the keys and a quarantine, since a node without it falls back on its clock.
	if opts.fencing {
		s.AskForFence(n, l.nodes.Deployment.Quarantine)
		if !l.nodes.Deployment.HasQuarantine() {
			s.Fence.AllowSkips()
		}
		if opts.fair {
			s.Fence.Block = 1 // a fair lease is never handed over, so it needs only one fencing token
		}
		//mutant:ShortCounter s.Fence.Keep = max(10*opts.ttl, time.Hour)
	}

	// The attempt asks for at most the max TTL (lease_longttl.go). The TTL is cut only now, since AskForFence
	// needs all of it.
	s.TTL = min(opts.ttl, l.settings.maxTTL)
	ld.prepareFor(opts.ttl)

	if n <= inlineNodes {
		s.Nodes = ld.inline.nodes[:n]
		s.Sent = ld.inline.sent[:n]
		ld.traces = ld.inline.traces[:n]
	} else {
		s.Nodes = make([]protocol.Node, n)
		s.Sent = make([]bool, n)
		ld.traces = make([]node.DeleteTrace, n)
	}
	s.Round = vote.NewRound(l.rules, n, ld.inline.votes[:0])
}

// hasOneNode reports whether all calls of the lease go to one server, so that no other waits for their I/O.
func (ld *leaseDriver) hasOneNode() bool { return len(ld.l.nodes.Voters) == 1 && ld.part == nil }

// Answered receives a node's answer to any call of the token, and signals the waiting goroutine if the answer decides
// the round.
func (ld *leaseDriver) Answered(c *node.Call, a *node.Answer) {
	i := int(c.Node)
	var fx effects

	ld.mu.Lock()
	switch c.Op {
	case backend.Acquire:
		open := ld.state.Round.Verdict == vote.Undecided
		if outcome := ld.state.RecordVote(i, a); open && outcome != vote.Undecided {
			ld.signal()
		}
		if ld.state.RepairAt != 0 {
			ld.schedule() // a refusal that comes after the win brings the first renewal forward
		}

	case backend.Extend:
		fx = ld.handleExtendOutcome(ld.state.RecordExtend(i, c.Seq, a, clock.Read(ld.l.settings.clock)))
		if ld.state.AwaitsRefill() || ld.state.RepairAt != 0 {
			ld.schedule() // even an answer after the verdict may bring the next round forward
		}
		if ld.decided != nil && ld.isDoneExtending() {
			ld.signal() // only awaitAllNodes waits in these phases
		}

	case backend.Raise: // the write-back of a fencing token
		if ld.state.Phase != protocol.Acquiring || ld.state.Fence.WriteBack.Verdict != vote.Undecided {
			break
		}
		if verdict := ld.state.RecordWriteBack(i, a); verdict != vote.Undecided {
			ld.signal()
		}

	case backend.Release, node.OpRecheck:
		if outcome := ld.state.RecordRelease(i, c.Seq, a); outcome != protocol.ReleaseOpen && ld.result == protocol.ReleaseOpen {
			ld.result = outcome
			ld.signal()
		}
		if ld.state.Phase == protocol.Releasing && ld.result != protocol.ReleaseOpen && ld.awaitsAllDeletes() {
			ld.signal() // awaitOtherDeletes checks after each answer that follows the verdict
		}
	}
	ld.mu.Unlock()

	ld.apply(&fx)

	// The other token may be a leftover that costs the lease this node's vote. Answered must not block, so the node is
	// read in the background.
	metOtherToken := c.Op == backend.Extend && a.Code == backend.Other
	if metOtherToken && !ld.state.Ended.Load() {
		ld.startSweep(i)
	}
}

// effects lists the actions that follow from a change to a lease. They are collected under ld.mu, and applied after it
// is unlocked.
type effects struct {
	lost            *LostError    // why the lease was lost; nil if it was not
	held            time.Duration // how long the lost lease was held
	hiddenFromHooks bool          // do not report the loss to the hooks
	free            bool          // delete the lease's keys now
	wakeNext        bool          // let the next waiter of this Locker proceed
	renewed         *RenewEvent   // the result of an extend round, for the hooks
}

// apply carries out effects. ld.mu must not be held.
func (ld *leaseDriver) apply(fx *effects) {
	if fx.lost != nil && ld.part != nil { //mutant:PartLostAlone false
		ld.part.whole.spreadLoss(fx.lost)
	}

	// The deletes are submitted before the next waiter is woken, so that they precede its acquire on each node.
	if fx.free {
		ld.undo()
	}
	if fx.free || fx.wakeNext {
		ld.l.lines.RemoveHolder(&ld.inLine)
	}
	if fx.lost != nil && !fx.hiddenFromHooks {
		ld.l.notifyLost(LostEvent{Names: fx.lost.Names, Err: fx.lost, Held: fx.held})
	}
	if fx.renewed != nil {
		ld.l.notifyRenewed(*fx.renewed)
	}
}

// undo deletes the key of a failed attempt or a lost lease on every node that may have set it. It does not wait.
func (ld *leaseDriver) undo() {
	for i, v := range ld.l.nodes.Voters {
		ld.mu.Lock() // answers may still arrive
		undoes := ld.state.ShouldUndo(i)
		ld.mu.Unlock()
		if !undoes {
			continue
		}

		v.Submit(&node.Call{Op: backend.Release, Node: int32(i), Token: &ld.state.Token, Undo: true}, clock.Quick(ld.l.settings.clock), false)
	}
}
