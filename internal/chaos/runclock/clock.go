package runclock

import (
	"context"
	"errors"
	"time"
)

// Clock is CLOCK_MONOTONIC since the origin of a run. It is one clock for all
// processes of a machine, so no step of the wall clock makes or hides an overlap.
type Clock struct {
	origin time.Duration
	at     time.Time     // a moment as Go's clock shows it…
	mono   time.Duration // …and as this one does
}

// AnchorSlack bounds the error of [Clock.Of]: how far apart the two clocks were read.
const AnchorSlack = 100 * time.Microsecond

// New ties Go's clock, in which a lease states its expiry, to CLOCK_MONOTONIC. The remaining error makes a
// validity look longer, never shorter, so no client seems to rely on an expired lease. It is far below the drift
// margin, so it makes no overlap either.
func New(origin time.Duration) (Clock, error) {
	c := Clock{origin: origin}
	for range 10_000 {
		before, err := Monotonic()
		if err != nil {
			return c, err
		}
		c.at = time.Now()
		c.mono, err = Monotonic()
		if err != nil {
			return c, err
		}

		// If the process was interrupted between the readings, they are taken again.
		if c.mono-before < AnchorSlack {
			return c, nil
		}
	}
	return c, errors.New("the machine is too busy to read two clocks at once")
}

// Now returns the time since the origin. It ignores the error, since New has shown that the clock can be read.
func (c Clock) Now() time.Duration {
	now, _ := Monotonic()
	return now - c.origin
}

// Of converts a time of Go's clock to this one.
func (c Clock) Of(t time.Time) time.Duration { return c.mono - c.origin + t.Sub(c.at) }

// Origin returns the reading of [Monotonic] at which the clock is zero.
func (c Clock) Origin() time.Duration { return c.origin }

// Zero returns the moment of Go's clock at which this one is zero.
func (c Clock) Zero() time.Time { return c.at.Add(-c.Of(c.at)) }

// Sleep waits, or ends with the context.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}

	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
