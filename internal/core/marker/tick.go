package marker

import "time"

// This file maps the start of a job to a tick of its schedule. Hosts start at slightly different times, and have to
// arrive at the same tick, or each of them would run the job.

// Tolerance is how early a host may start for a tick. Half the interval applies instead if that is shorter.
const Tolerance = time.Minute

// Schedule is a sequence of ticks. Next returns the first tick after a time, or the zero Time if there is none.
type Schedule interface{ Next(time.Time) time.Time }

// TickAt returns the tick that a start at now belongs to: the next tick if it is within the tolerance, and otherwise the
// latest one. The result is zero if the schedule had no tick within MaxPeriod.
func TickAt(s Schedule, now time.Time) time.Time {
	last := latestTick(s, now)
	next := s.Next(now)

	early := next.Sub(now)
	withinTolerance := next.After(now) && early <= Tolerance
	nearerThanLast := last.IsZero() || early <= next.Sub(last)/2
	if withinTolerance && nearerThanLast {
		return next
	}
	return last
}

// latestTick returns the latest tick at or before now. A Schedule can only search forward, so latestTick bisects for the
// last time whose next tick is not after now.
func latestTick(s Schedule, now time.Time) (tick time.Time) {
	from, to := now.Add(-MaxPeriod), now
	for at := from; to.Sub(from) > time.Millisecond; at = from.Add(to.Sub(from) / 2) {
		if next := s.Next(at); next.After(at) && !next.After(now) {
			tick = next
			from = next
		} else {
			to = at
		}
	}

	// The bisection stops at a span of a millisecond, which may hide one more tick.
	if next := s.Next(from); next.After(from) && !next.After(now) {
		return next
	}
	return tick
}

// IntervalOf returns the interval of a schedule that counts from whatever time it is asked about, such as "@every 1h",
// and 0 for a schedule with fixed ticks. tick is one of its ticks. The first kind gives hosts no ticks in common, so
// its job needs a period.
func IntervalOf(s Schedule, tick time.Time) time.Duration {
	next := s.Next(tick)
	interval := next.Sub(tick)

	// Asked halfway to next, a schedule with fixed ticks still answers next. An interval answers with a later time.
	if interval <= 0 || interval > MaxPeriod || !s.Next(tick.Add(interval/2)).After(next) {
		return 0
	}
	return interval
}

// maxMissed caps the count of missed ticks, since each costs a call of Next while the lock is held.
const maxMissed = 10_000

// ticksBetween counts the ticks after from and before to.
func ticksBetween(s Schedule, from, to time.Time) (n int) {
	// A schedule may count in the zone of its argument, and a stored tick has lost its zone.
	for at := from.In(to.Location()); n < maxMissed; n++ {
		next := s.Next(at)
		if !next.After(at) || !next.Before(to) {
			break
		}
		at = next
	}
	return n
}
