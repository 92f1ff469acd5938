package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// printTable prints a Markdown table with aligned columns. The first line is its head.
func printTable(w io.Writer, lines [][]string) {
	tw := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	for _, cells := range slices.Insert(lines, 1, slices.Repeat([]string{"---"}, len(lines[0]))) {
		_, _ = fmt.Fprintf(tw, "| %s\t|\n", strings.Join(cells, "\t| "))
	}
	_ = tw.Flush()
}

// printRecords prints the loopback table, with a line for each metric.
func printRecords(w io.Writer, p *plan, records []*record) (missed int) {
	head := []string{"", "N", "metric"}
	for _, m := range p.makers {
		head = append(head, m.name)
	}
	lines := [][]string{append(head, "best peer", "× best peer", "measured", "target", "reached")}
	for _, r := range records {
		for _, metric := range shown {
			if r.Values[metric] == nil {
				continue
			}
			cells := []string{r.Scenario, strconv.Itoa(r.N), metric}
			for _, m := range p.makers {
				cells = append(cells, absolute(metric, r.Values[metric][m.name]))
			}
			verdict := r.verdict(metric)
			if verdict[2] == "no" {
				missed++
			}
			lines = append(lines, slices.Concat(cells, r.bestPeer(metric), verdict))
		}
	}
	printTable(w, lines)
	return missed
}

// shown are the metrics in the order of the table.
var shown = []string{
	mP50, mP50Fit, mP99, mP99Fit, mAllocs, mRate, mCPU, mGap, mGap99, mScripts, mCPUShare, mHeldGo, mMemory, mReleased, mLost, mSuccess, mGrown, mKeys,
}

// best returns the peer with the lowest value, or with the highest if more is better; "" if no peer has one.
func best(values map[string]float64, more bool) (name string) {
	for _, impl := range slices.Sorted(maps.Keys(values)) {
		better := values[impl] < values[name]
		if more {
			better = values[impl] > values[name]
		}
		if impl != nameRedlock && (name == "" || better) {
			name = impl
		}
	}
	return name
}

// bestPeer returns two cells: the peer with the best median, and this library's value divided by that peer's.
func (r *record) bestPeer(metric string) []string {
	if slices.Contains([]string{mSuccess, mKeys, mLost, mGrown}, metric) {
		return []string{"", ""}
	}
	medians := make(map[string]float64)
	for impl, v := range r.Values[metric] {
		medians[impl] = median(v)
	}
	name := best(medians, metric == mRate)
	return []string{name, spread(ratios(r.Values[metric][nameRedlock], r.Values[metric][name]))}
}

// spread is the median and the range of the rounds.
func spread(v []float64) string {
	if len(v) == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%s–%s)", number(median(v)), number(slices.Min(v)), number(slices.Max(v)))
}

// absolute is the median over the rounds of one implementation, or, of what
// must not be, the worst of them.
func absolute(metric string, v []float64) string {
	switch {
	case len(v) == 0:
		return "–"
	case metric == mKeys, metric == mGrown, metric == mLost:
		return number(slices.Max(v))
	case metric == mSuccess:
		return percent(slices.Min(v))
	}
	return number(median(v))
}

// verdict returns the cells "measured", "target" and "reached", which are empty without a target.
func (r *record) verdict(metric string) []string {
	for _, t := range targets() {
		got, ok := t.hold(r)
		if !ok || t.scenario != r.Scenario || t.n != r.N || t.metric != metric {
			continue
		}
		measured, limit, reached := "", "≤ ", "no"
		if t.atLeast {
			limit = "≥ "
		}
		limit += absolute(metric, []float64{t.limit})
		if !t.exact() {
			measured, limit = spread(got.values), limit+" × "+t.of
		}
		if got.reached {
			reached = "yes"
		}
		if got.reached && len(got.values) < fullRounds && !t.exact() {
			reached = fmt.Sprintf("yes (%d rounds)", len(got.values))
		}
		return []string{measured, limit, reached}
	}
	return []string{"", "", ""}
}

func percent(v float64) string { return strconv.FormatFloat(v*100, 'g', 4, 64) + " %" }

// number has three digits, and all those before the point.
func number(v float64) string {
	switch {
	case v == float64(int64(v)), v >= 100:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case v >= 10:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return strconv.FormatFloat(v, 'f', 2, 64)
}

// problems prints what was not as it must be, whoever did it, and counts what
// concerns this library.
func problems(w io.Writer, records []*record) (ours int) {
	for _, r := range records {
		for _, text := range r.Problems {
			_, _ = fmt.Fprintf(w, "%s N=%d: %s\n", r.Scenario, r.N, text)
			if strings.HasPrefix(text, nameRedlock) {
				ours++
			}
		}
	}
	return ours
}

// output is the JSON file.
type output struct {
	Go      string         `json:"go"`
	CPUs    int            `json:"cpus"`
	Rounds  int            `json:"rounds"`
	Network *networkReport `json:"network,omitempty"`
	Records []*record      `json:"records"`
}

func writeJSON(path string, p *plan, network *networkReport, records []*record) error {
	text, err := json.MarshalIndent(output{runtime.Version(), runtime.NumCPU(), p.rounds, network, records}, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o600)
}
