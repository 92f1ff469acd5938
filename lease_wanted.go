package redlock

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file lets a holder notice a request to release its lock (wait_askfor.go).

// wanted implements Lease.Wanted.
func (h *hold) wanted() <-chan struct{} {
	ld := h.driver
	ld.mu.Lock()
	defer ld.mu.Unlock()

	if h.gen != ld.state.Generation {
		return nil // the lease has ended, so it is never wanted; a nil channel blocks forever
	}

	if ld.wanted == nil {
		ld.wanted = make(chan struct{})
		gen := h.gen // the goroutine must not keep h reachable, or a leaked Lease would go unnoticed
		go func() { ld.pollWanted(gen) }()
	}
	return ld.wanted
}

// pollWanted checks for a request to release the lease of generation gen, and closes ld.wanted if there is one.
// Otherwise it schedules the next check, until the lease ends.
func (ld *leaseDriver) pollWanted(gen uint32) {
	l := ld.l
	if ld.check(gen) != nil || l.nodes.IsClosed() {
		return
	}

	for _, name := range ld.names() {
		if marker.NewReleaseRequest(l.nodes, name, ld.opts.bucket).IsFor(context.Background(), ld.state.ID) {
			ld.markWanted(gen)
			return
		}
	}

	// The checks are as frequent as renewals. More would notice a request sooner, but each reads the nodes.
	l.settings.clock.AfterFunc(ld.state.TTL/3, func() { ld.pollWanted(gen) })
}

// markWanted records that the holder of generation gen is asked to release.
func (ld *leaseDriver) markWanted(gen uint32) {
	ld.mu.Lock()
	defer ld.mu.Unlock()
	if ld.state.Generation != gen {
		return // after a hand-over, ld.wanted is the next holder's
	}

	ld.asked = true
	if next := ld.nextPart(); next != nil {
		next.markWanted(gen)
	}
	if ld.wanted != nil { // only the first part has one
		close(ld.wanted)
	}
}
