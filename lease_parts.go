package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// This file makes one lease of the parts that an attempt has won on a Cluster (acquire_attempt_parts.go). Each part has a driver,
// which renews it. The Lease, its contexts and the hooks know only the first. Its methods pass their work along the
// chain of the others, and the loss of any part ends all.
//
// A part may lock the mutex of a later one while it holds its own.

// whole is what the parts of a lease share. It does not change once they are made.
type whole struct {
	names []string // of the call
	parts []*attempt
}

// part is a driver's place in a lease of several parts.
type part struct {
	place place
	whole *whole
	index int
}

// nextPart returns the driver of the following part, or nil.
func (ld *leaseDriver) nextPart() *leaseDriver {
	p := ld.part
	if p == nil || p.index+1 == len(p.whole.parts) {
		return nil
	}
	return p.whole.parts[p.index+1].asDriver()
}

// eachPart yields ld and the drivers of the parts after it.
func (ld *leaseDriver) eachPart(yield func(*leaseDriver) bool) {
	for at := ld; at != nil; at = at.nextPart() {
		if !yield(at) {
			return
		}
	}
}

// isLaterPart reports whether another driver stands for the lease.
func (ld *leaseDriver) isLaterPart() bool { return ld.part != nil && ld.part.index > 0 }

// bucket returns the bucket of the driver's place, which is "" for the locks' own keys.
func (ld *leaseDriver) bucket() string {
	if ld.part == nil {
		return ""
	}
	return ld.part.place.bucket
}

// isCopy reports whether the driver's keys are those in the bucket of WithBucket.
func (ld *leaseDriver) isCopy() bool { return ld.bucket() != "" }

// names returns the names of all locks of the lease.
func (ld *leaseDriver) names() []string {
	if ld.part == nil {
		return ld.state.Names()
	}
	return slices.Clone(ld.part.whole.names)
}

// validUntil returns the end of the validity of ld, or of a later part if that is sooner. ld.mu must be held.
func (ld *leaseDriver) validUntil() time.Time {
	until := ld.state.Validity.Until()
	next := ld.nextPart()
	if next == nil { //mutant:UntilOfOnePart true
		return until
	}

	next.mu.Lock()
	defer next.mu.Unlock()
	return earlier(until, next.validUntil())
}

// atOnce runs step for ld and all later parts at the same time, and returns the first error.
func (ld *leaseDriver) atOnce(step func(*leaseDriver) error) error {
	if ld.part == nil {
		return step(ld)
	}

	errs := make([]error, len(ld.part.whole.parts))
	var running sync.WaitGroup
	for part := range ld.eachPart {
		running.Go(func() { errs[part.part.index] = step(part) })
	}
	running.Wait()
	return cmp.Or(errs...)
}

// spreadLoss ends all parts of a lease of which one was lost. The first part, which has the holder's contexts, ends
// before any key is deleted. No mutex may be held.
func (w *whole) spreadLoss(lost *LostError) {
	for _, a := range w.parts {
		a.mu.Lock()
		fx := a.endWith(lost)
		a.mu.Unlock()
		a.apply(&fx)
	}
}

// releaseLaterParts releases the parts after ld, and returns their result. That is ErrReleased if none has anything to do.
func (ld *leaseDriver) releaseLaterParts(ctx context.Context, deadline time.Time) error {
	next := ld.nextPart()
	if next == nil {
		return ErrReleased
	}
	return next.release(ctx, &hold{driver: next}, deadline)
}

// joinReleases returns the result of a release from that of one part and that of the later ones.
func joinReleases(own, later error) error {
	switch {
	case errors.Is(later, ErrReleased):
		return own
	case errors.Is(later, ErrLost):
		return later
	}
	return cmp.Or(own, later)
}
