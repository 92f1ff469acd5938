package hedge

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// RestAfter is for how long a Locker counts as in use after its last call.
const RestAfter = 5 * time.Second

// wakeAfter is the time without calls after which a call gets an attempt of its own. Calls that are so far apart also cost a
// healthy address a connection each.
const wakeAfter = 2 * time.Second

// Need says what depends on a Locker's connections, and so how often it may try a server that is in trouble.
type Need uint8

// The needs, from the least to the most urgent.
const (
	Resting Need = iota // no lease or debt, and no call for RestAfter
	InUse               // a later connection only delays a lock
	Holding             // the Locker has a lease, or owes the delete of something that blocks a lock for long
)

// Demand follows the Need of one Locker. It admits and refuses no dial: each activity reads it, and paces itself. It is
// safe for concurrent use. A nil Demand is always Holding.
type Demand struct {
	clock       clock.Source
	holdsLeases func() bool

	// The times are monotonic.
	calledAt atomic.Int64 // lags by up to callSlack
	wokenAt  atomic.Int64 // of the last call that came wakeAfter or more behind another
	owedAt   atomic.Int64 // of the last RecordDebt

	woken    signal // raised with each change of wokenAt
	deadline deadline
}

// callSlack is how old a time of Demand may get before a call updates it. Stores of every call would contend.
const callSlack = 100 * time.Millisecond

// NewDemand returns the Demand of a Locker that is at rest. holdsLeases may be called with a node's mutex held. It is nil
// for a client that never holds any.
func NewDemand(source clock.Source, holdsLeases func() bool) *Demand {
	if holdsLeases == nil {
		holdsLeases = func() bool { return false }
	}

	d := &Demand{clock: source, holdsLeases: holdsLeases}
	for _, at := range []*atomic.Int64{&d.calledAt, &d.wokenAt, &d.owedAt} {
		at.Store(int64(clock.Quick(source).Mono - time.Hour))
	}
	return d
}

// Need returns the Locker's present need.
func (d *Demand) Need() Need {
	if d == nil {
		return Holding
	}

	now := clock.Quick(d.clock).Mono
	switch {
	case d.holdsLeases() || since(&d.owedAt, now) < RestAfter:
		return Holding
	case since(&d.calledAt, now) < RestAfter:
		return InUse
	}
	return Resting
}

func since(at *atomic.Int64, now time.Duration) time.Duration { return now - time.Duration(at.Load()) }

// RecordDebt records that a node is owed the delete of something that would block other clients for long. That counts like
// a lease for RestAfter, since the process may exit at any time, and nobody else would send the delete.
func (d *Demand) RecordDebt(now time.Duration) {
	if d != nil {
		d.owedAt.Store(int64(now))
	}
}

// SinceCall returns the time from the last call to the monotonic time now.
func (d *Demand) SinceCall(now time.Duration) time.Duration {
	if d == nil {
		return 0
	}
	return since(&d.calledAt, now)
}

// RecordCall records that the program uses the Locker at the monotonic time now. A call that follows a gap
// wakes the Locker: on a quiet server it ends the waits for a second connection.
func (d *Demand) RecordCall(now time.Duration) {
	gap := d.SinceCall(now)
	if gap < callSlack {
		return
	}

	// wokenAt comes first, so that a concurrent call that finds no gap also finds the Locker just woken.
	if gap >= wakeAfter {
		d.wokenAt.Store(int64(now))
		d.woken.raise()
	}
	d.calledAt.Store(int64(now))
}

// HasWokenSince reports whether a call has woken the Locker at or after the monotonic time at.
func (d *Demand) HasWokenSince(at time.Duration) bool {
	return d != nil && time.Duration(d.wokenAt.Load()) >= at
}

// nextWaking returns a channel that is closed when a call next wakes the Locker.
func (d *Demand) nextWaking() <-chan struct{} {
	if d == nil {
		return nil
	}
	return d.woken.next()
}
