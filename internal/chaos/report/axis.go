package report

import (
	"strconv"
	"strings"
	"time"
)

// axis is the time range of the timeline. Positions on it are percentages, so that the reader can widen the drawing
// without stretching its texts.
type axis struct {
	from, to time.Duration
	lines    bool // a second stands for a line of a log
}

// newAxis returns the range that the run asks for. Without an end, it reaches to the last event.
func newAxis(r *Run) axis {
	a := axis{max(r.From, 0), r.To, r.Untimed}
	if a.lines {
		a.from = max(a.from, time.Second) // there is no line 0
	}

	if r.To <= 0 {
		for i := range r.Ops {
			a.to = max(a.to, r.Ops[i].End)
		}
		for i := range r.Faults {
			a.to = max(a.to, r.Faults[i].From, r.Faults[i].To)
		}
	}

	// The axis must not be empty, since part divides by its length.
	if a.to <= a.from {
		a.from = min(a.from, time.Duration(1<<62)) // so that the sum cannot overflow
		a.to = a.from + time.Second
	}
	return a
}

// moment writes a place on the axis, exactly enough to find it in a log.
func (a axis) moment(t time.Duration) string {
	if a.lines {
		return "line " + line(t)
	}
	return exact(t)
}

// part returns the position of t on the axis, from 0 to 1.
func (a axis) part(t time.Duration) float64 {
	t = min(max(t, a.from), a.to)
	return float64(t-a.from) / float64(a.to-a.from)
}

// shows reports whether some of an interval is drawn.
func (a axis) shows(from, to time.Duration) bool { return from <= a.to && to >= a.from }

// pct formats a position as an SVG percentage, exact to about a hundredth of a pixel.
func pct(part float64) string {
	return strings.TrimRight(strings.TrimRight(strconv.FormatFloat(part*100, 'f', 3, 64), "0"), ".") + "%"
}

// steps yields round durations in ascending order, as candidates for the distance between ticks.
func steps(yield func(time.Duration) bool) {
	for d := time.Duration(1); d < 10*time.Second; d *= 10 {
		if !yield(d) || !yield(2*d) || !yield(5*d) {
			return
		}
	}

	const s, m = time.Second, time.Minute
	for _, d := range []time.Duration{10 * s, 20 * s, 30 * s, m, 2 * m, 5 * m, 10 * m, 20 * m, 30 * m} {
		if !yield(d) {
			return
		}
	}

	for d := time.Hour; d > 0; d *= 2 { // until it overflows
		if !yield(d) {
			return
		}
	}
}

// step returns the smallest round duration of least or more that cuts the axis into at most so many parts.
func (a axis) step(parts int, least time.Duration) time.Duration {
	last := time.Duration(1)
	all := steps
	if a.lines {
		all = lineSteps
	}

	for d := range all {
		last = d
		if d >= least && (a.to-a.from)/d < time.Duration(parts) {
			break
		}
	}
	return last
}

// tick is a labelled moment. A Fine one appears only when the reader zooms in.
type tick struct {
	X, Anchor, Text string
	Fine            bool
}

func (a axis) ticks() []tick {
	coarse := a.step(9, 1)
	fine := max(coarse/5, 1)
	text := tidy
	if a.lines {
		text = a.moment
		if fine%time.Second != 0 { // there is nothing between two lines
			fine = time.Second
		}
	}

	var ts []tick
	first := a.from
	if rest := first % fine; rest > 0 {
		first += fine - rest
	}

	for t := first; t >= a.from && t <= a.to; t += fine { // the first test ends the loop if t overflows
		p := a.part(t)
		k := tick{X: pct(p), Anchor: "middle", Text: text(t), Fine: t%coarse != 0}

		// A centred label at either end would be cut off.
		switch {
		case p < 0.02:
			k.Anchor = "start"
		case p > 0.97:
			k.Anchor = "end"
		}
		ts = append(ts, k)
	}
	return ts
}
