package marker

import "time"

// Tolerance is how early a host may start for a tick, unless that is more than half the interval.
const Tolerance = time.Minute

// Schedule returns its first tick after a time, and the zero Time if there is none.
type Schedule interface{ Next(time.Time) time.Time }

// TickAt returns the tick that a start at now belongs to: the next one if that is within the tolerance, and else the
// latest. It is zero if the schedule had none within the longest period.
func TickAt(s Schedule, now time.Time) time.Time {
	last, next := latestTick(s, now), s.Next(now)
	early := next.Sub(now)
	if next.After(now) && early <= Tolerance && (last.IsZero() || early <= next.Sub(last)/2) {
		return next
	}
	return last
}

// latestTick returns the latest tick at or before now. A schedule only looks ahead, so this bisects the time after which
// the next tick is still due.
func latestTick(s Schedule, now time.Time) (tick time.Time) {
	from, to := now.Add(-MaxPeriod), now
	for at := from; to.Sub(from) > time.Millisecond; at = from.Add(to.Sub(from) / 2) {
		if next := s.Next(at); next.After(at) && !next.After(now) {
			tick, from = next, next
		} else {
			to = at
		}
	}
	if next := s.Next(from); next.After(from) && !next.After(now) {
		return next
	}
	return tick
}

// maxMissed is where the count of missed ticks stops.
const maxMissed = 10_000

// ticksBetween counts the ticks after from and before to.
func ticksBetween(s Schedule, from, to time.Time) (n int) {
	for at := from.In(to.Location()); n < maxMissed; n++ {
		next := s.Next(at)
		if !next.After(at) || !next.Before(to) {
			break
		}
		at = next
	}
	return n
}
