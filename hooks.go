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
	// AcquireStart is called when any of the Acquire and Do methods begins; for a multi-lock, name is the first name.
	// The context that it returns is passed to AcquireDone; nil stands for ctx.
	AcquireStart func(ctx context.Context, name string) context.Context
	// AcquireDone is called when an acquire has succeeded or failed.
	AcquireDone func(ctx context.Context, e AcquireEvent)
	// Renewed is called after every renewal round that was decided.
	Renewed func(e RenewEvent)
	// Lost is called once for every lease that ended before its release.
	Lost func(e LostEvent)
	// Released is called when Release has its result.
	Released func(ctx context.Context, e ReleaseEvent)
	// NodeDown is called when a node stops answering or refuses requests, and not again until the node is back.
	NodeDown func(e NodeEvent)
	// NodeUp is called when a node that was down is back.
	NodeUp func(e NodeEvent)
	// OtherServers is called when another client is found to use other servers, so that both clients may hold the
	// same lock. It is called at most once a minute while that lasts.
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

// ReleaseEvent is the result of a Release.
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
	// Locker's addresses leads to several servers.
	Instead []string
}

// hearsRenewed says whether anybody wants to know of renewals.
func (l *Locker) hearsRenewed() bool {
	return l.settings.hooks != nil && l.settings.hooks.Renewed != nil
}

func (l *Locker) tellRenewed(e RenewEvent) {
	l.events.Post(func(dropped int) func() {
		e.Dropped = dropped
		return func() { l.settings.hooks.Renewed(e) }
	})
}

func (l *Locker) tellLost(e LostEvent) {
	if l.settings.hooks == nil || l.settings.hooks.Lost == nil {
		return
	}
	l.events.Post(func(dropped int) func() {
		e.Dropped = dropped
		return func() { l.settings.hooks.Lost(e) }
	})
}

func (l *Locker) tellOtherServers(nodes, instead []string) {
	e := OtherServersEvent{Nodes: nodes, Instead: instead}
	if l.settings.hooks == nil || l.settings.hooks.OtherServers == nil {
		return
	}
	l.events.Post(func(int) func() { return func() { l.settings.hooks.OtherServers(e) } })
}

func (l *Locker) tellReleased(ctx context.Context, e ReleaseEvent) {
	if h := l.settings.hooks; h != nil && h.Released != nil {
		l.events.Guard(func() { h.Released(ctx, e) })
	}
}

// tellAcquire calls AcquireStart and returns the context for AcquireDone.
func (l *Locker) tellAcquire(ctx context.Context, name string) context.Context {
	h := l.settings.hooks
	if h == nil || h.AcquireStart == nil {
		return ctx
	}
	var started context.Context
	l.events.Guard(func() { started = h.AcquireStart(ctx, name) }) //nolint:fatcontext // it runs once, now
	if started == nil {
		return ctx
	}
	return started
}

func (l *Locker) tellAcquired(ctx context.Context, e AcquireEvent) {
	if h := l.settings.hooks; h != nil && h.AcquireDone != nil {
		l.events.Guard(func() { h.AcquireDone(ctx, e) })
	}
}

// noted tells the log and the hooks of a node that went down or came back.
func (l *Locker) noted(v *node.Voter, n node.Note) {
	if !n.Up && !n.Replaceable {
		l.subscriptions.Lost(v.Config().Index)
	}
	if n.Moved {
		return
	}
	if n.Replaceable {
		what, do := "redlock: a master has replicas, or was one, and nobody said what happens when one is promoted", node.Declare
		if v.Config().IsGroup() {
			what, do = "redlock: an old master of this group, cut off from its replicas, may go on granting", node.MinReplicas
		}
		l.log.Warn(l.nodes.Names[v.Config().Index]+" replicas", what, "node", v.Config().Name, "do", do)
		return
	}
	if n.Seal {
		l.log.Warn(l.nodes.Names[v.Config().Index]+" seal", "redlock: a node refuses its seal, and does not vote without one", "node", v.Config().Name, "error", n.Err)
		return
	}
	name := v.Config().Name // a Cluster's buckets are many, and one line for a vote is enough
	if n.Up {
		l.renewFailed()
		l.tellNode(v, true, NodeEvent{Node: name})
		return
	}
	l.log.Warn(l.nodes.Names[v.Config().Index], "redlock: a node does not vote", "node", name, "error", n.Err)
	l.tellNode(v, false, NodeEvent{Node: name, Err: n.Err})
}

func (l *Locker) tellNode(v *node.Voter, up bool, e NodeEvent) {
	h := l.settings.hooks
	if h == nil {
		return
	}
	tell, hook := l.events.NodeDown, h.NodeDown
	if up {
		tell, hook = l.events.NodeUp, h.NodeUp
	}
	if hook == nil {
		tell(v, nil) // the other hook needs to know
		return
	}
	tell(v, func() { hook(e) })
}
