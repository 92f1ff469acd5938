package hedge

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// RestAfter is for how long a Locker counts as in use after its last call.
const RestAfter = 5 * time.Second

// wakeAfter is the time without calls after which a call gets an attempt of its own. Calls that are so far apart also cost a
// healthy endpoint a connection each.
const wakeAfter = 2 * time.Second

// Need says what depends on a Locker's connections, and so how often it may try a server that is in trouble.
type Need uint8

// The needs, from the least to the most urgent.
const (
	Resting Need = iota // no lease, and no call for RestAfter
	InUse               // a later connection only delays a lock, or a vote that the leases can do without
	Holding             // a later connection may cost a lease
)

// Demand follows the Need of one Locker. It admits and refuses no dial: each activity reads it, and paces itself. It is
// safe for concurrent use. A nil Demand is always Holding.
type Demand struct {
	clock       clock.Source
	holdsLeases func() bool
	canSpare    atomic.Bool // see RecordSpare

	// Both times are monotonic. calledAt lags by up to callSlack.
	calledAt atomic.Int64
	wokenAt  atomic.Int64 // of the last call that came wakeAfter or more behind another

	hurried atomic.Pointer[chan struct{}] // closed and replaced by Hurry
}

// callSlack is how old Demand.calledAt may get before a call updates it. Stores of every call would contend.
const callSlack = 100 * time.Millisecond

// NewDemand returns the Demand of a Locker that is at rest. holdsLeases may be called with a node's mutex held. It is nil
// for a client that never holds any.
func NewDemand(source clock.Source, holdsLeases func() bool) *Demand {
	if holdsLeases == nil {
		holdsLeases = func() bool { return false }
	}

	d := &Demand{clock: source, holdsLeases: holdsLeases}
	longAgo := int64(clock.Quick(source).Mono - RestAfter)
	d.calledAt.Store(longAgo)
	d.wokenAt.Store(longAgo)
	d.hurried.Store(newSignal())
	return d
}

func newSignal() *chan struct{} {
	signal := make(chan struct{})
	return &signal
}

// Need returns the Locker's present need.
func (d *Demand) Need() Need {
	if d == nil {
		return Holding
	}

	switch holds := d.holdsLeases(); {
	case holds && !d.canSpare.Load():
		return Holding
	case holds, d.SinceCall(clock.Quick(d.clock).Mono) < RestAfter:
		return InUse
	}
	return Resting
}

// RecordSpare records whether a node is slow while the others are a quorum. When that ends, a lease may need a
// node at once.
func (d *Demand) RecordSpare(canSpare bool) {
	if d == nil {
		return
	}

	couldSpare := d.canSpare.Swap(canSpare)
	if couldSpare && !canSpare && d.holdsLeases() {
		d.Hurry()
	}
}

// SinceCall returns the time from the last call to the monotonic time now.
func (d *Demand) SinceCall(now time.Duration) time.Duration {
	if d == nil {
		return 0
	}
	return now - time.Duration(d.calledAt.Load())
}

// RecordCall records that the program uses the Locker at the monotonic time now. A call that follows a gap
// wakes the Locker: it ends the pauses between attempts.
func (d *Demand) RecordCall(now time.Duration) {
	gap := d.SinceCall(now)
	if gap < callSlack {
		return
	}

	// wokenAt comes first, so that a concurrent call that finds no gap also finds the Locker just woken.
	if gap >= wakeAfter {
		d.wokenAt.Store(int64(now))
		d.Hurry()
	}
	d.calledAt.Store(int64(now))
}

// HasWokenSince reports whether a call has woken the Locker at or after the monotonic time at.
func (d *Demand) HasWokenSince(at time.Duration) bool {
	return d != nil && time.Duration(d.wokenAt.Load()) >= at
}

// Hurry ends the pause that each [Do] of the Locker is in. It is for news that makes another attempt worth its cost, such
// as a new master.
func (d *Demand) Hurry() {
	if d != nil {
		close(*d.hurried.Swap(newSignal()))
	}
}

// nextHurry returns a channel that the next Hurry closes.
func (d *Demand) nextHurry() <-chan struct{} {
	if d == nil {
		return nil
	}
	return *d.hurried.Load()
}
