package cli

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/alecthomas/kong"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// duration is a time.Duration flag that requires a unit.
type duration time.Duration

// Decode reads a duration with a unit, as 300ms, 1m30s or 1d.
func (d *duration) Decode(ctx *kong.DecodeContext) error {
	text, err := popDuration(ctx.Scan)
	if err != nil {
		return err
	}
	return d.set(text)
}

func (d *duration) set(text string) error {
	v, err := config.Duration(text)
	// The value is bounded, so that sums of durations cannot overflow.
	*d = duration(clock.Bound(v))
	return err
}

// seconds is a duration whose unit may be left out, as for flock -w.
type seconds duration

// Decode reads 5, 0.5, 1e3 or 1m.
func (s *seconds) Decode(ctx *kong.DecodeContext) error {
	text, err := popDuration(ctx.Scan)
	if err != nil {
		return err
	}

	// A bare number gets its unit. It is formatted anew, since a duration cannot have an exponent, as 1e3 has.
	if n, err := strconv.ParseFloat(text, 64); err == nil && !math.IsInf(n, 0) && !math.IsNaN(n) {
		text = strconv.FormatFloat(n, 'f', -1, 64) + "s"
	}
	return (*duration)(s).set(text)
}

// negative matches the start of a negative number.
var negative = regexp.MustCompile(`^-\.?\d`)

// popDuration takes a flag's value from the command line. kong alone would mistake -1s for a flag, and advise quoting it.
func popDuration(scan *kong.Scanner) (text string, err error) {
	if next := scan.Peek(); !next.IsValue() && negative.MatchString(next.String()) {
		return "", fmt.Errorf("%q is negative; durations must be 0s or more", next)
	}

	err = scan.PopValueInto("duration", &text)
	return text, err
}
