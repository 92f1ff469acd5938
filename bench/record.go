package main

import (
	"fmt"
	"slices"
)

// record is what one scenario gave at one number of nodes.
type record struct {
	Scenario string `json:"scenario"`
	N        int    `json:"n"`
	// Values has, per metric and implementation, one value per round.
	Values   map[string]map[string][]float64 `json:"values"`
	Problems []string                        `json:"problems,omitempty"`
}

func newRecord(scenario string, n int) *record {
	return &record{Scenario: scenario, N: n, Values: make(map[string]map[string][]float64)}
}

func (r *record) add(metric, impl string, v float64) {
	if r.Values[metric] == nil {
		r.Values[metric] = make(map[string][]float64)
	}
	r.Values[metric][impl] = append(r.Values[metric][impl], v)
}

func (r *record) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !slices.Contains(r.Problems, text) {
		r.Problems = append(r.Problems, text)
	}
}

// The metrics.
const (
	mP50      = "p50 µs"
	mP99      = "p99 µs"
	mAllocs   = "allocs/pair"
	mRate     = "pairs/s"
	mCPU      = "cpu µs/pair"
	mSuccess  = "success"
	mP50Fit   = "p50 µs, all well"
	mP99Fit   = "p99 µs, all well"
	mGap      = "hand-over p50 µs"
	mGap99    = "hand-over p99 µs"
	mCPUShare = "cpu % of a core"
	mScripts  = "scripts/s"
	mHeldGo   = "goroutines, all"
	mMemory   = "bytes/lease"
	mReleased = "released in ms"
	mLost     = "leases lost"
	mGrown    = "goroutines grown"
	mKeys     = "keys left"
)

// target is one bar of the project's.
type target struct {
	scenario string
	n        int
	metric   string
	of       string // the implementation whose value in the same round is the divisor; "" = taken as it is
	limit    float64
	atLeast  bool
}

// slack is how far the median may be off a target that counts as reached.
const slack = 0.05

// fullRounds is how many rounds it takes to call a target reached.
const fullRounds = 7

// targets are the bars. Those without a divisor are counts that no round may miss.
func targets() []target {
	return []target{
		{"S1", 1, mP50, nameRedsync, 0.75, false},
		{"S1", 3, mP50, nameRedsync, 0.75, false},
		{"S1", 5, mP50, nameRedsync, 0.75, false},
		{"S2", 1, mRate, nameRedsync, 5.5, true},
		{"S2", 3, mRate, nameRedsync, 10, true},
		{"S2", 5, mRate, nameRedsync, 11, true},
		{"S4", 5, mKeys, "", 0, false},
		{"S4", 5, mSuccess, "", 1, true},
		{"S8", 1, mLost, "", 0, false},
		{"S8", 5, mLost, "", 0, false},
	}
}

// result is a target held against what was measured.
type result struct {
	values           []float64 // of the rounds
	median, min, max float64
	reached          bool
}

// hold compares; ok is false where nothing was measured.
func (t target) hold(r *record) (out result, ok bool) {
	mine := r.Values[t.metric][nameRedlock]
	if t.of != "" {
		mine = ratios(mine, r.Values[t.metric][t.of])
	}
	if len(mine) == 0 {
		return out, false
	}
	out = result{values: mine, median: median(mine), min: slices.Min(mine), max: slices.Max(mine)}
	switch {
	case t.exact():
		// A count of what must not be: one bad round is one too many.
		out.reached = t.atLeast && out.min >= t.limit || !t.atLeast && out.max <= t.limit
	case t.atLeast:
		out.reached = out.median >= t.limit*(1-slack)
	default:
		out.reached = out.median <= t.limit*(1+slack)
	}
	return out, true
}

// exact says that the target is a count that no round may miss.
func (t target) exact() bool { return t.of == "" }

// ratios divides round by round.
func ratios(a, b []float64) []float64 {
	var out []float64
	for i := range min(len(a), len(b)) {
		if b[i] > 0 {
			out = append(out, a[i]/b[i])
		}
	}
	return out
}

func median(v []float64) float64 {
	if len(v) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(v))
	if len(s)%2 == 1 {
		return s[len(s)/2]
	}
	return (s[len(s)/2-1] + s[len(s)/2]) / 2
}
