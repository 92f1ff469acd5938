package config

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// This file parses the durations in flags and variables, where people also write days, weeks and systemd's units.

// unit is a multiple of a unit that time.ParseDuration knows.
type unit struct {
	factor int64
	base   string
}

// unitNamed returns the unit with the given name. It knows Go's units, days and weeks, and systemd's spellings of them.
// Months and years are not supported, because their length varies.
func unitNamed(name string) (u unit, known bool) {
	switch name {
	case "ns", "us", "µs", "μs", "ms":
		return unit{1, name}, true
	case "msec":
		return unit{1, "ms"}, true
	case "s", "sec", "second", "seconds":
		return unit{1, "s"}, true
	case "m", "min", "minute", "minutes":
		return unit{1, "m"}, true
	case "h", "hr", "hour", "hours":
		return unit{1, "h"}, true
	case "d", "day", "days":
		return unit{24, "h"}, true
	case "w", "week", "weeks":
		return unit{7 * 24, "h"}, true
	}
	return unit{}, false
}

// Duration parses a sequence of numbers with units, such as 300ms, 1.5d, 1d12h or "1h 30min". A day is always 24 hours.
// A number without a unit is an error, except for 0.
func Duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}

	// The whole text must match, since the search for terms below would skip anything between them.
	const term = `(\d+\.?\d*|\.\d+) *(\pL+) *`
	if !regexp.MustCompile(`^[-+]?(` + term + `)+$`).MatchString(text) {
		return 0, fmt.Errorf("%q is not a duration: write a number and its unit, as in 300ms, 5s, 1m30s or 1d", text)
	}

	var sum time.Duration
	for _, m := range regexp.MustCompile(term).FindAllStringSubmatch(text, -1) {
		u, known := unitNamed(m[2])
		if !known {
			return 0, fmt.Errorf("%q is not a duration: %q is not a unit; use ms, s, m, h, d (24h) or w (7d)", text, m[2])
		}

		// The number and the unit are valid, so an error is an overflow. The limit is divided by the factor, since the
		// product could wrap around.
		d, err := time.ParseDuration(m[1] + u.base)
		if err != nil || int64(d) > int64(math.MaxInt64-sum)/u.factor {
			return 0, fmt.Errorf("%q is too long: a duration has at most 106751d, which is 292 years", text)
		}
		sum += time.Duration(int64(d) * u.factor)
	}

	if strings.HasPrefix(text, "-") {
		return -sum, nil
	}
	return sum, nil
}
