package clock

import (
	"math"
	"time"
)

// Longest is the longest TTL that a lease may have. As an age, it stands for "always".
const Longest = 10 * 365 * 24 * time.Hour

// Horizon is the limit of [Bound]. A Duration has room for 292 years, so it holds the sum of two bounded durations, or
// of one and a clock's reading. Horizon is far above Longest, so that Bound shortens no quarantine, and makes no TTL
// valid that was too long.
const Horizon = 10 * Longest

// Bound limits d to Horizon in both directions. A duration from a caller, a flag, a ticket or a server passes through
// it before it joins a sum, unless a narrower range is checked first.
func Bound(d time.Duration) time.Duration { return Of(int64(d), time.Nanosecond) }

// Of returns n times unit, within the limits of [Bound]. unit must be above zero.
func Of(n int64, unit time.Duration) time.Duration {
	// n is limited before the multiplication, which could overflow.
	most := int64(Horizon / unit)
	return time.Duration(max(-most, min(n, most)) * int64(unit))
}

// Scale returns d times factor, within the limits of [Bound]. A product that is not a number counts as too long.
func Scale(d time.Duration, factor float64) time.Duration {
	product := float64(d) * factor
	if math.IsNaN(product) {
		return Horizon
	}
	return time.Duration(max(-float64(Horizon), min(product, float64(Horizon))))
}

// CeilMillis rounds d up to whole milliseconds, the unit of Redis TTLs, if it is above 0 and at most [Longest].
func CeilMillis(d time.Duration) time.Duration {
	// A TTL out of range is rejected later, by an error that should show it unchanged. Rounding it might also overflow.
	if d <= 0 || d > Longest {
		return d
	}
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}
