package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file has the further waits of a long lease (lease_longttl.go). Its keys outlast an outage, and a process that
// exits at once, so some of its rounds wait for more than the verdict.

// sendLengthening begins the first renewal, and waits for as many writes of it as a quorum has nodes, so that it does not
// die with a process that exits at once. The lease is valid without the answers, and the scheduler repeats a round that fails.
func (ld *leaseDriver) sendLengthening(ctx context.Context, gen uint32) {
	l := ld.l
	written := make(chan struct{}, len(l.nodes.Voters))
	sent, round := ld.beginRound(ld.opts.ttl, gen, written)
	if !sent { // the lease has ended, or was handed over with a renewal in flight
		return
	}

	timeout := l.getTimer(l.settings.nodeTimeout)
	defer l.putTimer(timeout)
	for range l.nodes.Majority {
		select {
		case <-written:
			continue
		case <-round.decided:
		case <-timeout.C:
		case <-ctx.Done():
		}
		return
	}
}

// shouldRedial reports whether a caller's round is to dial the nodes that are down, instead of failing at once. Long
// keys outlast an outage, which may have ended since the last dial. ld.mu must not be held.
func (ld *leaseDriver) shouldRedial() bool {
	ld.mu.Lock()
	isLong := ld.state.Long != nil
	ld.mu.Unlock()
	return isLong && ld.l.nodes.Serving() < ld.l.nodes.Majority
}

// awaitAllNodes waits until the nodes outside the quorum have lengthened their keys too, for at most a twentieth of the
// TTL, as redsync does. The program may exit and leave the lock to its expiry, and then only those keys let it survive
// the restart of a node. awaitAllNodes must be called before any caller has the lease.
func (ld *leaseDriver) awaitAllNodes(ctx context.Context) {
	if ld.opts.byValue.FailsFast {
		return
	}

	ld.mu.Lock()
	ld.decided = ld.l.newSignal()
	done := ld.isDoneExtending()
	ld.mu.Unlock()

	if !done {
		ctx, cancel := context.WithTimeout(ctx, ld.opts.ttl/20)
		defer cancel()
		_ = ld.await(ctx) // the lease is valid without these answers
	}

	ld.mu.Lock()
	defer ld.mu.Unlock()
	ld.recycleSignal()
}

// unlockGrace is how long the release of a long mutex waits for the nodes outside its quorum.
const unlockGrace = 500 * time.Millisecond

// awaitsAllDeletes reports whether a release waits for more nodes than a quorum. A program of package redsync closes
// nothing before it exits, and no later holder deletes the long key that it leaves.
func (ld *leaseDriver) awaitsAllDeletes() bool {
	terms := ld.opts.byValue
	return terms != nil && !terms.FailsFast && ld.state.LongUntil.Load() != 0 //mutant:UnlockAtQuorum false
}

// awaitOtherDeletes waits until every connected node has answered the release, for at most unlockGrace.
func (ld *leaseDriver) awaitOtherDeletes() {
	grace := ld.l.getTimer(unlockGrace)
	defer ld.l.putTimer(grace)

	for ld.awaitsConnectedNode() {
		select {
		case <-ld.decided:
		case <-grace.C:
			return
		}
	}
}

// awaitsConnectedNode reports whether a quorum has answered the release, and a node that is connected has not.
func (ld *leaseDriver) awaitsConnectedNode() bool {
	ld.mu.Lock()
	defer ld.mu.Unlock()

	if ld.result == protocol.ReleaseOpen || ld.result == protocol.ReleaseNoQuorum {
		return false
	}

	for i, v := range ld.l.nodes.Voters {
		if ld.state.Awaits(i) && v.ForKey(ld.state.RoutingKey).Serves() {
			return true
		}
	}
	return false
}

// awaitUndo waits until a failed attempt for a long mutex is undone on the nodes that had set its key. The program may
// exit as soon as it gets the error, which would leave the keys behind.
func (a *attempt) awaitUndo(ctx context.Context) {
	if a.opts.byValue == nil || !a.l.settings.isLong(a.opts.ttl) {
		return
	}

	var set []int
	a.mu.Lock()
	for i := range a.state.Nodes {
		if a.state.Nodes[i].Code == backend.OK {
			set = append(set, i)
		}
	}
	a.mu.Unlock()

	// A node runs its calls in order, so the answer to this read shows that the undo has run.
	if set != nil {
		inspect.ReadHolders(ctx, a.l.nodes, &a.state.Token, set)
	}
}
