package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file tells the story of a violation: the holds and the faults that led to it, in order of time.
// result_requests.go adds the clients' requests.

// Step is a hold or a fault in the story of a violation.
type Step struct {
	When  string `json:"when"`
	Text  string `json:"text"`
	Fault bool   `json:"fault"`

	From, To time.Duration `json:"-"`
	Client   string        `json:"-"` // the copy that holds, or that the fault affects; may be ""
	Nodes    []int         `json:"-"` // the nodes that the fault affects
}

const (
	// MaxStories is how many violations of a run get a story, since one bug can cause thousands.
	MaxStories = 10
	// maxStoryFaults is how many random faults a story has: the last ones before the violation.
	maxStoryFaults = 6
	// maxStoryHolds bounds the story of a program whose holds are very short.
	maxStoryHolds = 30
)

// setViolations copies the violations of a verdict into the result, and gives the first ones their stories.
func (r *Result) setViolations(v judge.Verdict, span worklog.Span) {
	r.Violations = []Violation{}
	holds := Holds(r.History)
	stories := 0
	for i := range v.Violations {
		w := &v.Violations[i]
		out := Violation{Rule: w.Rule, Name: w.Name, AtMillis: w.At.Milliseconds(), Text: w.Text}

		// An overlap also fails porcupine's check for linearizability, which needs no story of its own.
		if stories < MaxStories && w.Rule != judge.RulePorcupine {
			out.Story = r.story(w, holds, span)
			stories++
		}
		r.Violations = append(r.Violations, out)
	}
}

// story tells what led to a violation. That of a scenario has all holds of the lock and all faults up to its end. Under random
// faults these are too many, so it has the holds that break the rule, and the last faults since the first of them.
func (r *Result) story(v *judge.Violation, holds []Hold, span worklog.Span) []Step {
	isScenario := r.Scenario != ""
	holds = slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool {
		isEarlier := isScenario && h.Name == v.Name && h.From <= v.At
		return !isEarlier && operationOf(v, h) == nil
	})

	faults := r.faultSteps(0, endOfStory(v, holds), span)
	if !isScenario {
		since := v.At - time.Duration(r.TTLMillis)*time.Millisecond
		if len(holds) > 0 {
			since = holds[0].Asked // what was over before cannot have taken this hold's keys
		}
		faults = lastOf(r.faultSteps(since, v.At, span), maxStoryFaults)
	}

	steps := slices.Concat(lastOf(holdSteps(v, holds, span), maxStoryHolds), faults)
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.From, b.From) })
	return steps
}

// endOfStory returns when a violation has become evident. An overlap does so only when the earlier holder works on,
// which after a pause is long after the later hold began. A scenario ends soon after that.
func endOfStory(v *judge.Violation, holds []Hold) time.Duration {
	end := v.At
	for _, h := range holds {
		if v.Rule == judge.RuleOverlap && h.From < v.At && operationOf(v, h) != nil {
			end = max(end, h.To)
		}
	}
	return end
}

func lastOf(steps []Step, most int) []Step { return steps[max(0, len(steps)-most):] }

// operationOf returns the first operation by which a hold takes part in a violation, or nil.
func operationOf(v *judge.Violation, h Hold) *judge.Op {
	if i := slices.IndexFunc(v.Ops, func(o judge.Op) bool { return o.Name == h.Name && o.Token == h.Token }); i >= 0 {
		return &v.Ops[i]
	}
	return nil
}

// holdSteps numbers the holds if a client has several, so that a new hold is not taken for an old one.
func holdSteps(v *judge.Violation, holds []Hold, span worklog.Span) (steps []Step) {
	clients := make(map[string]bool)
	for _, h := range holds {
		clients[h.Client] = true
	}

	for i, h := range holds {
		text := fmt.Sprintf("%s holds %q", h.Client, h.Name)
		if op := operationOf(v, h); op != nil && v.Rule == judge.RuleFence {
			text += fmt.Sprintf(" with the fencing token %d", op.Fence)
		}
		if len(clients) < len(holds) {
			text += fmt.Sprintf(" (hold %d)", i+1)
		}
		steps = append(steps, Step{When: span(h.From, h.To), Text: text, From: h.From, To: h.To, Client: h.Client})
	}
	return steps
}

// faultSteps returns the faults that were on between since and until.
func (r *Result) faultSteps(since, until time.Duration, span worklog.Span) (steps []Step) {
	for _, f := range r.Faults {
		// The record's times are rounded down, so the end gets one more millisecond.
		from := time.Duration(f.AtMillis) * time.Millisecond
		to := time.Duration(f.AtMillis+f.Millis+1) * time.Millisecond
		if from > until || to < since {
			continue
		}

		text := f.Target() + ": " + f.Kind.Says()
		if f.Error != "" {
			text += " (this failed)"
		}
		steps = append(steps, Step{When: span(from, to), Text: text, Fault: true, From: from, To: to, Client: f.Client, Nodes: f.Hit})
	}
	return steps
}
