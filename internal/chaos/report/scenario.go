package report

// scenarioRow is a Scenario as it can be shown. Sign repeats the class for a reader
// who sees no colours.
type scenarioRow struct {
	Scenario
	Sign string
}

// storyView is a Story as it can be shown.
type storyView struct {
	Story
	Cut  int // the index of the step before which some are left out
	More int // steps that are left out

	Sequence *sequence // nil without requests
	Notes    []string
}

// signs has the classes that the page knows.
var signs = map[string]string{"ok": "✓", "bad": "✗", "unsure": "?"}

func (v *view) scenarios(all []Scenario) {
	all, v.MoreScenarios = bounded(all, maxScenarios)
	for i := range all {
		s := &all[i]
		row := scenarioRow{Scenario{
			Name: orDash(clean(s.Name, 80)), Verdict: orDash(clean(s.Verdict, 120)), Note: clean(s.Note, 1500),
			WithoutHolder: orDash(clean(s.WithoutHolder, 40)), Breaks: orDash(clean(s.Breaks, 200)), Class: "aside",
		}, signs[s.Class]}

		// Only a known class reaches the page. Any other row is set aside.
		if row.Sign != "" {
			row.Class = s.Class
		}
		v.Scenarios = append(v.Scenarios, row)
	}
}

func (v *view) stories(all []Story) {
	all, v.MoreStories = bounded(all, maxStories)
	for _, s := range all {
		out := storyView{Story: Story{Title: orDash(clean(s.Title, 200)), Command: command(s.Command)}, Cut: -1}
		steps, more := bothEnds(s.Steps, maxSteps) // the cause is at the beginning, and the second holder at the end
		if more > 0 {
			out.Cut = maxSteps / 2
			out.More = more
		}

		for _, step := range steps {
			out.Steps = append(out.Steps, Step{clean(step.When, 40), clean(step.Text, 300), step.Fault})
		}
		v.Stories = append(v.Stories, out)
	}
}
