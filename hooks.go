package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/node"
)

// Hooks are callbacks for metrics and traces. Every field may be nil. AcquireStart, AcquireDone and Released run
// in the caller's goroutine. The others run one at a time in a goroutine of the Locker, so a slow hook delays no
// renewal. That goroutine's queue holds 1 024 events; further events are dropped, and counted in the Dropped
// field of the next Lost or Renewed event. A panic in a hook is recovered and logged.
type Hooks struct {
	// AcquireStart is called when any of the Acquire and Do methods begins, unless its arguments are invalid, the Locker
	// is shutting down or the lease is nested. For a multi-lock, name is the first name. The returned context is passed
	// to AcquireDone; if it is nil, ctx is passed.
	AcquireStart func(ctx context.Context, name string) context.Context
	// AcquireDone is called when an acquire has succeeded or failed.
	AcquireDone func(ctx context.Context, e AcquireEvent)
	// Renewed is called after every renewal round that has succeeded or failed. It is also called, with an error,
	// while a round has been without a quorum for a sixth of the TTL, or of the max TTL if that is shorter. Such a round
	// may still succeed.
	Renewed func(e RenewEvent)
	// Lost is called once for every lease that ended before its release.
	Lost func(e LostEvent)
	// Released is called when Release has succeeded or failed, and when Ticket has turned a lease into a ticket.
	Released func(ctx context.Context, e ReleaseEvent)
	// NodeDown is called when a node stops answering or refuses requests, and not again until the node is back. A server refuses
	// them if it is full, cannot save, lacks replicas or is busy with a script. It is also called when the node loses its vote
	// because another server may grant the same locks, as beside a silent replica. A quarantine alone does not count.
	NodeDown func(e NodeEvent)
	// NodeUp is called when a node that was down is back. A Locker without calls and leases may notice that some seconds late.
	NodeUp func(e NodeEvent)
	// OtherServers is called when another client is found to use other servers. While that lasts, only the servers that
	// both use count; if those are no quorum, the list that came later stops. It is also called when an address leads to
	// several servers, or that of a Cluster or a Sentinel group to another deployment. It is called at most once a minute
	// while the mismatch lasts.
	OtherServers func(e OtherServersEvent)
}

// AcquireEvent reports the result of an acquire, by any of the Acquire and Do methods.
type AcquireEvent struct {
	Name     string
	Names    []string      // set by AcquireAll with several names; do not modify
	Shared   bool          // true for AcquireShared
	Attempts int           // the number of voting rounds
	Waited   time.Duration // from the call to its result
	Err      error         // nil when acquired
}

// RenewEvent reports the result of a renewal round.
type RenewEvent struct {
	Names   []string
	Took    time.Duration
	Until   time.Time // the end of the validity after this round
	Err     error     // nil when renewed; else a *QuorumError
	Dropped int       // events lost before this one because the queue was full
}

// LostEvent reports a lease that ended before its release.
type LostEvent struct {
	Names   []string
	Err     *LostError
	Held    time.Duration
	Dropped int // events lost before this one because the queue was full
}

// ReleaseEvent reports the result of a Release.
type ReleaseEvent struct {
	Names []string
	Held  time.Duration
	Left  time.Duration // the remaining validity; negative if the lease had expired
	Err   error
}

// NodeEvent reports a node that went down or came back.
type NodeEvent struct {
	Node string
	Err  error // NodeDown only
}

// OtherServersEvent reports another client that does not use the same servers as this Locker.
type OtherServersEvent struct {
	Nodes []string // this Locker's nodes that the other client does not use
	// Instead lists the servers that the other client uses instead, as it names them. It is empty if one of this
	// Locker's addresses leads to several servers, or to another deployment.
	Instead []string
}

// hookSets are the Hooks of all WithHooks options, in order. If a hook panics, those of the other sets are still called.
type hookSets []Hooks

// hasHook reports whether any set has the hook that pick selects.
func hasHook[E any](sets hookSets, pick func(*Hooks) func(E)) bool {
	for i := range sets {
		if pick(&sets[i]) != nil {
			return true
		}
	}
	return false
}

// callEach returns a function that calls the hook that pick selects with e, in every set.
func callEach[E any](l *Locker, pick func(*Hooks) func(E), e E) func() {
	return func() {
		for i := range l.settings.hooks {
			if hook := pick(&l.settings.hooks[i]); hook != nil {
				l.events.Guard(func() { hook(e) })
			}
		}
	}
}

func renewedHook(h *Hooks) func(RenewEvent)             { return h.Renewed }
func lostHook(h *Hooks) func(LostEvent)                 { return h.Lost }
func nodeDownHook(h *Hooks) func(NodeEvent)             { return h.NodeDown }
func nodeUpHook(h *Hooks) func(NodeEvent)               { return h.NodeUp }
func otherServersHook(h *Hooks) func(OtherServersEvent) { return h.OtherServers }

// hasRenewedHook reports whether any set has a Renewed hook.
func (l *Locker) hasRenewedHook() bool { return hasHook(l.settings.hooks, renewedHook) }

func (l *Locker) notifyRenewed(e RenewEvent) {
	l.events.PostWithDrops(func(dropped int) func() {
		e.Dropped = dropped
		return callEach(l, renewedHook, e)
	})
}

func (l *Locker) notifyLost(e LostEvent) {
	if !hasHook(l.settings.hooks, lostHook) {
		return
	}

	l.events.PostWithDrops(func(dropped int) func() {
		e.Dropped = dropped
		return callEach(l, lostHook, e)
	})
}

func (l *Locker) notifyOtherServers(nodes, instead []string) {
	if hasHook(l.settings.hooks, otherServersHook) {
		l.events.Post(callEach(l, otherServersHook, OtherServersEvent{Nodes: nodes, Instead: instead}))
	}
}

func (l *Locker) notifyReleased(ctx context.Context, e ReleaseEvent) {
	for i := range l.settings.hooks {
		if hook := l.settings.hooks[i].Released; hook != nil {
			l.events.Guard(func() { hook(ctx, e) })
		}
	}
}

// notifyAcquireStart calls AcquireStart of every set, and appends the contexts for their AcquireDone to started.
func (l *Locker) notifyAcquireStart(ctx context.Context, name string, started []context.Context) []context.Context {
	for i := range l.settings.hooks {
		var own context.Context
		if hook := l.settings.hooks[i].AcquireStart; hook != nil {
			l.events.Guard(func() { own = hook(ctx, name) }) //nolint:fatcontext // it runs once, now
		}
		if own == nil {
			own = ctx
		}
		started = append(started, own)
	}
	return started
}

// notifyAcquireDone calls AcquireDone of every set, with the context that its AcquireStart returned.
func (l *Locker) notifyAcquireDone(started []context.Context, e AcquireEvent) {
	for i, ctx := range started {
		if hook := l.settings.hooks[i].AcquireDone; hook != nil {
			l.events.Guard(func() { hook(ctx, e) })
		}
	}
}

func (l *Locker) notifyNode(v *node.Voter, up bool, e NodeEvent) {
	if l.settings.hooks == nil {
		return
	}

	post := l.events.PostNodeDown
	pick := nodeDownHook
	if up {
		post = l.events.PostNodeUp
		pick = nodeUpHook
	}

	if !hasHook(l.settings.hooks, pick) {
		post(v, nil) // record the change anyway: the opposite hook depends on it
		return
	}
	post(v, callEach(l, pick, e))
}
