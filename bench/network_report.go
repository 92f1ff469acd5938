package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// networkReport is what the network section measured.
type networkReport struct {
	Title string `json:"title"`
	Rows  []*row `json:"rows"`
	impls []string
}

// report has a column for each implementation that took part in a row.
func (n *network) report(title string, start time.Time) *networkReport {
	impls := slices.DeleteFunc(slices.Clone(n.impls), func(impl string) bool {
		return !slices.ContainsFunc(n.rows, func(r *row) bool { return r.Figures[impl] != nil })
	})
	return &networkReport{fmt.Sprintf("%s; %.0f s", title, time.Since(start).Seconds()), n.rows, impls}
}

// row is one line of the network table.
type row struct {
	Scenario string   `json:"scenario"`
	Metric   string   `json:"metric"`
	Unit     string   `json:"unit,omitempty"`
	Target   *float64 `json:"target,omitempty"` // the most that this library may have
	// Figures lacks the implementations that cannot do what the row measures.
	Figures map[string]*figure `json:"figures"`

	more     bool // is better
	unranked bool // the row explains others, and has no best peer
}

// bestPeer returns the peer with the best figure, among those without failed calls.
func (r *row) bestPeer() string {
	values := make(map[string]float64)
	for impl, f := range r.Figures {
		if f.Value != nil && f.Error == "" && !r.unranked {
			values[impl] = *f.Value
		}
	}
	return best(values, r.more)
}

// figure is one implementation's result in a row.
type figure struct {
	Value *float64 `json:"value"`           // nil if the measurement failed altogether
	Error string   `json:"error,omitempty"` // the first failure
}

// verdict is the last column: empty without a target. Latency is of the calls
// that succeeded, so any failure misses the target, whatever the value.
func (r *row) verdict() string {
	f := r.Figures[nameRedlock]
	switch {
	case r.Target == nil || f == nil:
		return ""
	case f.Error != "" || f.Value == nil || *f.Value > *r.Target:
		return "no"
	}
	return "yes"
}

func (f *figure) cell() string {
	switch {
	case f == nil:
		return "–"
	case f.Error == errNoEtcd.Error():
		return f.Error
	case f.Value == nil:
		return "failed"
	case f.Error != "":
		return number(*f.Value) + "*"
	}
	return number(*f.Value)
}

func (n *networkReport) print(w io.Writer) {
	fmt.Fprintf(w, "%s\n\n", n.Title)
	lines := [][]string{slices.Concat([]string{"", "metric", "unit"}, n.impls, []string{"best peer", "target", "reached"})}
	missed := 0
	for _, r := range n.Rows {
		cells := []string{r.Scenario, r.Metric, r.Unit}
		for _, impl := range n.impls {
			cells = append(cells, r.Figures[impl].cell())
		}
		target := ""
		if r.Target != nil {
			target = fmt.Sprintf("≤ %g", *r.Target)
		}
		if r.verdict() == "no" {
			missed++
		}
		lines = append(lines, append(cells, r.bestPeer(), target, r.verdict()))
	}
	printTable(w, lines)
	fmt.Fprintf(w, "\n%d targets missed. * marks a figure with failed calls.\n", missed)
	for _, impl := range n.impls {
		n.printFailures(w, impl)
	}
	fmt.Fprintln(w)
}

// printFailures prints the beginning of an implementation's errors. The JSON file has them whole.
func (n *networkReport) printFailures(w io.Writer, impl string) {
	last := ""
	for _, r := range n.Rows {
		f := r.Figures[impl]
		if f == nil || f.Error == "" || f.Error == last { // the rows of one measurement share its error
			continue
		}
		last = f.Error
		fmt.Fprintf(w, "%s, %s %s: %.200s\n", impl, r.Scenario, r.Metric, strings.Join(strings.Fields(f.Error), " "))
	}
}
