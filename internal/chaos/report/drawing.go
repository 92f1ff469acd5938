package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// colours is how many the page has for clients; with more clients they repeat.
const colours = 10

// drawing has what the timeline, its legend and the list of violations share, and chooses what they show.
type drawing struct {
	axis
	run     *Run
	named   map[string][]*hold // the holds, by lock
	clients []string           // the processes that got a grant, in natural order
	index   map[string]int     // of a client in clients
	grants  map[string]int     // of a client
	list    []violation
	bad     map[token][]int // for each token, the numbers of the listed violations that involve it
	notes   []string        // tell the reader what was left out
}

func newDrawing(r *Run) *drawing {
	d := &drawing{
		axis: newAxis(r), run: r, named: holds(r.Ops),
		index: make(map[string]int), grants: make(map[string]int), bad: make(map[token][]int),
	}

	for _, hs := range d.named {
		for _, h := range hs {
			d.grants[h.process]++
		}
	}
	for c := range d.grants {
		d.clients = append(d.clients, c)
	}
	slices.SortFunc(d.clients, compareNatural)
	for i, c := range d.clients {
		d.index[c] = i
	}

	d.violations()
	return d
}

func (d *drawing) notef(format string, args ...any) {
	d.notes = append(d.notes, fmt.Sprintf(format, args...))
}

// legend returns the clients of the legend. If there are too many, it keeps those with the most grants.
func (d *drawing) legend() (shown []legend, more int) {
	names := slices.Clone(d.clients)
	if len(names) > maxLegend {
		slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(d.grants[b], d.grants[a]) })
		names = names[:maxLegend]
		slices.SortFunc(names, compareNatural)
	}

	for _, c := range names {
		shown = append(shown, legend{d.index[c], d.index[c] % colours, clean(c, 40), d.run.grants(d.grants[c])})
	}
	return shown, len(d.clients) - len(names)
}

// lanes returns the locks that are drawn. If there are too many, it prefers those in a listed violation, and then those
// with the most grants.
func (d *drawing) lanes() []string {
	var names []string
	seen := make(map[string]bool)
	see := func(name string) {
		if name != "" && !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
	}

	for i := range d.list {
		see(d.list[i].name)
	}
	withViolation := len(names)
	for i := range d.run.Ops {
		see(d.run.Ops[i].Name)
	}

	if len(names) > maxLanes {
		d.notef("Of %s locks %d are drawn: those with a listed violation, then those with the most grants.", number(len(names)), maxLanes)
		slices.SortFunc(names[withViolation:], func(a, b string) int {
			return cmp.Or(cmp.Compare(len(d.named[b]), len(d.named[a])), compareNatural(a, b))
		})
		names = names[:maxLanes]
	}

	slices.SortFunc(names, compareNatural)
	return names
}

// pick returns the holds that are drawn, by lock.
func (d *drawing) pick(names []string) map[string][]*hold {
	picked := make(map[string][]*hold, len(names))
	var all, empty int
	for _, name := range names {
		for _, h := range d.named[name] {
			switch {
			case h.to <= h.from:
				empty++
			case d.shows(h.from, h.to):
				picked[name] = append(picked[name], h)
				all++
			}
		}
	}

	if empty > 0 && d.run.FromLog {
		d.notef("%s not drawn: a hold needs three lines to show anything.", count(empty, "hold is", "holds are"))
	} else if empty > 0 {
		d.notef("%s not drawn: the lease had expired before the client got the reply.", count(empty, "grant is", "grants are"))
	}

	if all <= maxBars {
		return picked
	}

	// Each lock gets a share of maxBars in proportion to its holds.
	drawn := 0
	for name, hs := range picked {
		keep := max(1, len(hs)*maxBars/all)
		picked[name] = thin(hs, keep, d.axis, func(h *hold) bool { return d.bad[h.token] != nil })
		drawn += len(picked[name])
	}
	d.notef("Thinned out: of %s intervals %s are drawn, in each short slice of the axis the longest, and all of a listed violation.",
		number(all), number(drawn))
	return picked
}

// violation is an entry of the page's list of violations.
type violation struct {
	N              int
	Rule, At, Lock string
	Text           string
	Ops            []string
	More           int // operations that are left out
	Marked         bool
	name           string
	at             time.Duration
}

// listed returns the violations without those of linearizability that an overlap
// on the same lock explains.
func listed(all []judge.Violation) []judge.Violation {
	overlaps := make(map[string]bool)
	for i := range all {
		if all[i].Rule == judge.RuleOverlap {
			overlaps[all[i].Name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(v judge.Violation) bool {
		return v.Rule == judge.RulePorcupine && overlaps[v.Name]
	})
}

// ruleName names a rule by what it finds, not by the library that checks it.
func ruleName(rule string) string {
	switch rule {
	case judge.RulePorcupine:
		return "not linearizable"
	case judge.RuleTimeout:
		return "linearizability not checked"
	}
	return clean(rule, 80)
}

// violations makes the list, and finds the tokens that are in it.
func (d *drawing) violations() {
	for i := range d.run.Verdict.Violations {
		if i == maxViolations {
			d.notef("Of %s violations the first %d are listed and marked.", number(len(d.run.Verdict.Violations)), i)
			return
		}

		v := &d.run.Verdict.Violations[i]
		out := violation{
			N: i + 1, Rule: ruleName(v.Rule), At: d.moment(v.At), Lock: orDash(clean(v.Name, 120)),
			Text: clean(v.Text, 1500), name: v.Name, at: v.At,
		}

		// The operations of one holder come first and those of the other last, so the middle is left out.
		var ops []judge.Op
		ops, out.More = bothEnds(v.Ops, maxOps)
		for j := range ops {
			if !d.run.FromLog { // a program did not make these operations: they are derived from its lines
				out.Ops = append(out.Ops, opText(&ops[j]))
			}
			if k := (token{ops[j].Name, ops[j].Token}); k.token != "" && !slices.Contains(d.bad[k], i+1) {
				d.bad[k] = append(d.bad[k], i+1)
			}
		}
		d.list = append(d.list, out)
	}
}

// opText is the operation as judge writes it, which may have three long texts.
func opText(o *judge.Op) string { return clean(o.String(), 300) }

// numbers formats the numbers of violations, as in "#1, #2".
func numbers(ns []int) string {
	s := ""
	for i, n := range ns {
		if i == 5 {
			return s + " and more"
		}
		if i > 0 {
			s += ", "
		}
		s += "#" + strconv.Itoa(n)
	}
	return s
}
