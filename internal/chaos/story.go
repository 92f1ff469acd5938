package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// Step is a hold or a fault in the story of a violation.
type Step struct {
	When  string `json:"when"`
	Text  string `json:"text"`
	Fault bool   `json:"fault"`

	from time.Duration
}

const (
	// MaxStories is how many violations of a run get a story, since one bug can cause thousands.
	MaxStories = 10
	// maxStoryFaults is how many faults a story has: the last ones before the violation.
	maxStoryFaults = 6
)

// accuse sets the violations of a verdict, and tells who held what and which faults came before. An overlap makes its
// lock's history not linearizable, too, which needs no story of its own.
func (r *Result) accuse(v judge.Verdict, span worklog.Span) {
	r.Violations = []Violation{}
	holds, stories := Holds(r.History), 0
	for i := range v.Violations {
		w := &v.Violations[i]
		out := Violation{Rule: w.Rule, Name: w.Name, AtMillis: w.At.Milliseconds(), Text: w.Text}
		if stories < MaxStories && w.Rule != judge.RulePorcupine {
			out.Story = r.story(w, holds, span)
			stories++
		}
		r.Violations = append(r.Violations, out)
	}
}

func (r *Result) story(v *judge.Violation, holds []Hold, span worklog.Span) (steps []Step) {
	since := v.At - time.Duration(r.TTLMillis)*time.Millisecond
	for _, h := range holds {
		i := slices.IndexFunc(v.Ops, func(o judge.Op) bool { return o.Name == h.Name && o.Token == h.Token })
		if i < 0 {
			continue
		}
		text := fmt.Sprintf("%s holds %q", h.Client, h.Name)
		if v.Rule == judge.RuleFence {
			text += fmt.Sprintf(" with the fencing token %d", v.Ops[i].Fence)
		}
		if len(steps) == 0 {
			since = h.Asked // what was over before cannot have taken this hold's keys
		}
		steps = append(steps, Step{When: span(h.From, h.To), Text: text, from: h.From})
	}
	var faults []Step
	for _, f := range r.Faults {
		from, to := time.Duration(f.AtMillis)*time.Millisecond, time.Duration(f.AtMillis+f.Millis+1)*time.Millisecond
		if from > v.At || to < since {
			continue
		}
		text := f.Target() + ": " + f.Kind.Says()
		if f.Error != "" {
			text += " (this failed)"
		}
		faults = append(faults, Step{When: span(from, to), Text: text, Fault: true, from: from})
	}
	steps = append(steps, faults[max(0, len(faults)-maxStoryFaults):]...)
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.from, b.from) })
	return steps
}
