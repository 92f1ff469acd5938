package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// networkReport is what the network section measured.
type networkReport struct {
	RTT   float64 `json:"rtt_ms"`
	Rows  []*row  `json:"rows"`
	impls []string
	took  time.Duration
}

// row is one line of the network table.
type row struct {
	Scenario string   `json:"scenario"`
	Metric   string   `json:"metric"`
	Unit     string   `json:"unit,omitempty"`
	Target   *float64 `json:"target,omitempty"` // the most that this library may have
	// Figures lacks the implementations that cannot do what the row measures.
	Figures map[string]*figure `json:"figures"`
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
	case f.Value == nil:
		return "failed"
	case f.Error != "":
		return number(*f.Value) + "*"
	}
	return number(*f.Value)
}

func (n *networkReport) print(w io.Writer) {
	fmt.Fprintf(w, "Over a network: links with a round trip (RTT) of %g ms, %.0f s\n\n", n.RTT, n.took.Seconds())
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(tw, "\tmetric\tunit\t%s\ttarget\treached\n", strings.Join(n.impls, "\t"))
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
		fmt.Fprintln(tw, strings.Join(append(cells, target, r.verdict()), "\t"))
	}
	_ = tw.Flush()
	fmt.Fprintf(w, "\n%d targets missed over the network. * marks a figure with failed calls.\n", missed)
	n.printFailures(w)
	fmt.Fprintln(w)
}

// printFailures prints the beginning of this library's errors. The JSON file has them whole, and the peers' too.
func (n *networkReport) printFailures(w io.Writer) {
	last := ""
	for _, r := range n.Rows {
		f := r.Figures[nameRedlock]
		if f == nil || f.Error == "" || f.Error == last { // the rows of one measurement share its error
			continue
		}
		last = f.Error
		fmt.Fprintf(w, "%s %s: %.200s\n", r.Scenario, r.Metric, strings.Join(strings.Fields(f.Error), " "))
	}
}
