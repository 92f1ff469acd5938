package fencing

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file finds the nodes whose clock or counter is too far from the others', for Attempt.Votes. A node that has lost
// its counter continues from its clock, so fencing tokens rise only while the clocks and the counters are close
// together. Both count in µs, and may differ from their medians by a quarter of the quarantine; with best effort a counter
// may differ by a skip more. A node's counter is the end of the block that it has granted, and end is 0 if it has
// granted none.

// ErrClockSpread means that the nodes' clocks or counters are too far apart for fencing.
var ErrClockSpread = errors.New("redlock: clocks of the nodes too far apart")

// TooFarAheadError returns the error for a node that refused the write-back because the fencing token is too far ahead
// of the node's clock.
func (f *Attempt) TooFarAheadError() error {
	return &spreadError{what: "fence", limit: micros(f.Limit), key: f.Key}
}

// medians returns the median of the clocks that the nodes reported, and the median of the block ends of the nodes whose
// clocks are near that median.
func (f *Attempt) medians() (clock, end int64) {
	clocks := make([]int64, 0, usualNodes)
	for i := range f.nodes {
		if n := &f.nodes[i]; n.known {
			clocks = append(clocks, n.clock)
		}
	}
	clock = median(clocks)

	// A block follows its node's clock. So one clock that is far ahead would shift this median too, and a healthy node
	// could lose its vote.
	ends := make([]int64, 0, usualNodes)
	for i := range f.nodes {
		if n := &f.nodes[i]; n.end > 0 && isWithin(n.clock-clock, f.clockLimit) {
			ends = append(ends, n.end)
		}
	}
	return clock, median(ends)
}

// isWithin reports whether a distance from a median, to either side, is at most limit.
func isWithin(by, limit int64) bool { return max(by, -by) <= limit }

// median sorts the numbers and returns their median, which for an even count is the mean of the middle two.
func median(of []int64) int64 {
	if len(of) == 0 {
		return 0
	}

	slices.Sort(of)
	lower, upper := of[(len(of)-1)/2], of[len(of)/2]
	return lower + (upper-lower)/2
}

// checkSpread returns why the vote of n does not count, given the two medians, or nil if it counts.
func (f *Attempt) checkSpread(n *answer, clock, end int64) error {
	for _, d := range [...]struct {
		by, limit int64
		what      string
	}{{n.clock - clock, f.clockLimit, "clock"}, {n.end - end, f.Limit, "counter"}} {
		if !isWithin(d.by, d.limit) {
			return &spreadError{what: d.what, by: micros(d.by), limit: micros(d.limit), key: f.Key}
		}
	}
	return nil
}

func micros(n int64) time.Duration { return clock.Of(n, time.Microsecond) }

// spreadError describes a node whose clock or counter is too far from the others'. It matches [ErrClockSpread].
type spreadError struct {
	what      string // "clock", "counter", or "fence" for a refused write-back
	by, limit time.Duration
	key       string
}

func (e *spreadError) Error() string {
	side := "ahead of"
	if e.by < 0 {
		side = "behind"
	}

	advice := "set its clock (NTP)"
	if e.what == "fence" {
		return fmt.Sprintf("the fencing token would be more than %v ahead of its clock; %s", e.limit.Round(time.Millisecond), advice)
	}
	if e.what == "counter" {
		advice = "fix its clock, wait for longer than the quarantine, then delete " + diag.AsText(e.key) + " on that node"
		if e.by < 0 {
			advice = "the other nodes' counters are ahead of the clocks, as after a move to servers whose clocks are behind; this node votes on the lock again when its clock has caught up"
		}
	}

	return fmt.Sprintf("its %s is %v %s the median of the nodes, and fencing allows %v; %s",
		e.what, e.by.Abs().Round(time.Millisecond), side, e.limit.Round(time.Millisecond), advice)
}

// Is reports whether target is ErrClockSpread.
func (e *spreadError) Is(target error) bool { return target == ErrClockSpread }
