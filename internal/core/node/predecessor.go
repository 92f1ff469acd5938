package node

import (
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file is what a vote knows of the master that its own has replaced. While the
// successor is in quarantine the old one may go on granting (hazard H12): our key there
// expires, whatever is extended here, and another may have the name from it. But one
// that says itself that it is no master any more has given away nothing that stood on it
// until it said so. Such a lease goes on with its copy: a failover by hand, or a slot
// that is moved, ends none that lasts until then.

// OldMaster is one that was replaced.
type OldMaster struct {
	Addr string
	ID   string // its run_id, or its id in the Cluster
}

// Predecessors are the masters that were replaced since the last quarantine ended. It is
// a state machine without connection or clock.
type Predecessors struct {
	seen       bool          // one was replaced; of what was replaced unseen nothing can be said
	Active     []OldMaster   // those that may go on granting
	overflowed bool          // …more than MaxOld
	pending    int           // of how many an answer is awaited
	Next       clock.Instant // when they may be asked again
}

// MaxOld bounds those that are asked. With more than that, nothing counts before the
// quarantine is over.
const MaxOld = 8

// ErrOldMaster is why an extend does not count on a master that has replaced another.
var ErrOldMaster = errors.New("its master was replaced, or may have been after a restart, and the old master may still grant locks; " +
	"renewals count here again once the old master reports that it is no longer a master, or the quarantine ends")

// Add records that a master is one no more, and who is instead, where that is known.
func (p *Predecessors) Add(old OldMaster, newMaster string) {
	p.seen = true
	p.Active = slices.DeleteFunc(p.Active, func(o OldMaster) bool { return o.ID == newMaster || o == old })
	if p.overflowed = p.overflowed || len(p.Active) == MaxOld; !p.overflowed {
		p.Active = append(p.Active, old)
	}
}

// AllRetired says that every one of them has said that it is no master any more.
func (p *Predecessors) AllRetired() bool { return p.seen && !p.overflowed && len(p.Active) == 0 }

// BeginQueries is whom to ask now, and records that it is done.
func (p *Predecessors) BeginQueries(now clock.Instant) []OldMaster {
	if p.pending > 0 || now.Mono < p.Next.Mono {
		return nil
	}
	p.pending, p.Next = len(p.Active), now
	p.Next.Mono += SentinelEvery
	return slices.Clone(p.Active)
}

// EndQuery takes what became of a question.
func (p *Predecessors) EndQuery(of OldMaster, retired bool) {
	p.pending = max(p.pending-1, 0)
	if retired {
		p.Active = slices.DeleteFunc(p.Active, func(o OldMaster) bool { return o == of })
	}
}
