package fencing

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrClockSpread is that clocks or counters are too far apart for a fence.
var ErrClockSpread = errors.New("redlock: clocks of the nodes too far apart")

// TooFarAheadError is the error of a node that refused the write-back because of its clock.
func (f *Attempt) TooFarAheadError() error {
	return &spreadError{what: "fence", limit: micros(f.Limit), key: f.Key}
}

// medians of the clocks of those that told them, and of the blocks' ends of those
// whose clocks are near. The end of a block that we had before is as old as that.
func (f *Attempt) medians() (clock, end int64) {
	clocks, ends := make([]int64, 0, usualNodes), make([]int64, 0, usualNodes)
	for i := range f.nodes {
		if n := &f.nodes[i]; n.known {
			clocks = append(clocks, n.clock)
		}
	}
	clock = median(clocks)
	for i := range f.nodes {
		if n := &f.nodes[i]; n.end > 0 && f.isNear(n.clock-clock) {
			ends = append(ends, f.current(n))
		}
	}
	return clock, median(ends)
}

// current is the end that a node would have given by the script.
func (f *Attempt) current(n *answer) int64 {
	if f.left.end > 0 && n.end == f.left.end {
		return max(n.end, f.Propose)
	}
	return n.end
}

// isNear says whether something is as near to a median as a fence allows.
func (f *Attempt) isNear(by int64) bool { return max(by, -by) <= f.Limit }

// median of some numbers; the mean of the middle two of an even count. It sorts them.
func median(of []int64) int64 {
	if len(of) == 0 {
		return 0
	}
	slices.Sort(of)
	lower, upper := of[(len(of)-1)/2], of[len(of)/2]
	return lower + (upper-lower)/2
}

// checkSpread is why a node's vote does not count; nil when it does.
func (f *Attempt) checkSpread(n *answer, clock, end int64) error {
	for _, d := range [...]struct {
		by   int64
		what string
	}{{n.clock - clock, "clock"}, {f.current(n) - end, "counter"}} {
		if !f.isNear(d.by) {
			return &spreadError{what: d.what, by: micros(d.by), limit: micros(f.Limit), key: f.Key}
		}
	}
	return nil
}

func micros(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// spreadError is a node that is too far from the others. It Is [ErrClockSpread].
type spreadError struct {
	what      string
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
		advice = "fix its clock, wait for longer than the quarantine, then delete " + e.key + " on that node"
		if e.by < 0 {
			advice = "the other nodes' counters are ahead of the clocks, as after a move to servers whose clocks are behind; this node votes on the lock again when its clock has caught up"
		}
	}
	return fmt.Sprintf("its %s is %v %s the median of the nodes, and fencing allows %v; %s",
		e.what, e.by.Abs().Round(time.Millisecond), side, e.limit.Round(time.Millisecond), advice)
}

// Is is for errors.Is.
func (e *spreadError) Is(target error) bool { return target == ErrClockSpread }
