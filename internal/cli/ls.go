package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

// lsCmd lists the names that are held.
type lsCmd struct {
	Pattern string `arg:"" optional:"" help:"Which names. * stands for any text, ? for one character. Put it in quotes, or the shell reads it first." default:"*"`
	Jobs    bool   `help:"List the jobs of run --schedule and --once-per instead, each with its last run."`
}

// heldJSON is a name that somebody holds, with times that people and programs read.
type heldJSON struct {
	Name    string        `json:"name"`
	Token   string        `json:"token,omitempty"`
	Label   string        `json:"label,omitempty"`
	Shared  []string      `json:"shared,omitempty"` // the tokens of who reads
	Since   *time.Time    `json:"since,omitempty"`
	For     string        `json:"for,omitempty"`
	Left    string        `json:"left"`
	Waiting []waitingJSON `json:"waiting"`
}

// waitingJSON is who waits. Of those who queue the label is known, of the others since when.
type waitingJSON struct {
	Process string     `json:"process"`
	Label   string     `json:"label,omitempty"`
	Since   *time.Time `json:"since,omitempty"`
}

// Run is for kong.
func (c *lsCmd) Run(a *app) error {
	l, err := a.locker()
	if err != nil {
		return err
	}
	defer l.Close()
	if c.Jobs {
		return c.listJobs(a, l)
	}
	all, err := l.Held(a.ctx, c.Pattern)
	if err != nil {
		return err
	}
	now := time.Now()
	if a.flags.JSON {
		held := make([]heldJSON, 0, len(all))
		for _, s := range all {
			held = append(held, heldAt(s, now))
		}
		return a.printJSON(struct {
			Held []heldJSON `json:"held"`
		}{held})
	}
	if len(all) == 0 {
		fmt.Fprintf(a.stdout, "no name%s is held\n", c.like())
		return nil
	}
	rows := [][]string{heldColumns}
	for _, s := range all {
		rows = append(rows, heldRow(s, now))
	}
	a.table(rows)
	return nil
}

// like names the pattern in a sentence, unless it matches everything.
func (c *lsCmd) like() string {
	if c.Pattern == "*" {
		return ""
	}
	return fmt.Sprintf(" like %q", c.Pattern)
}

func heldAt(s redlock.Status, now time.Time) heldJSON {
	j := heldJSON{Name: s.Name, Token: s.Token, Label: s.Label, Shared: s.Shared, Left: left(s), Waiting: []waitingJSON{}}
	if !s.Since.IsZero() {
		since := s.Since.UTC()
		j.Since, j.For = &since, heldFor(s, now)
	}
	for _, w := range s.Waiting {
		since := w.Since.UTC()
		j.Waiting = append(j.Waiting, waitingJSON{Process: w.Process, Since: &since})
	}
	for _, who := range s.Queue {
		who, label, _ := strings.Cut(who, " ")
		process, _, _ := strings.Cut(who, ".") // it may queue several times
		j.Waiting = append(j.Waiting, waitingJSON{Process: process, Label: label})
	}
	return j
}

var heldColumns = []string{"NAME", "SINCE", "FOR", "LEFT", "WAITING", "HOLDER"}

// heldRow is a name as a line of a table.
func heldRow(s redlock.Status, now time.Time) []string {
	since, holder := "-", clean(s.Label, 512)
	if !s.Since.IsZero() {
		since = s.Since.Local().Format(time.DateTime)
	}
	switch {
	case len(s.Shared) == 1:
		holder = "a reader, " + s.Shared[0]
	case len(s.Shared) > 1:
		holder = fmt.Sprint(len(s.Shared), " readers")
	case holder == "":
		holder = "no label, token " + clean(s.Token, 64)
	}
	return []string{clean(s.Name, 512), since, heldFor(s, now), left(s), waits(s, now), holder}
}

// heldFor is for how long a name has been held. The holder's clock may be ahead of ours.
func heldFor(s redlock.Status, now time.Time) string {
	if s.Since.IsZero() {
		return "-"
	}
	return max(now.Sub(s.Since), 0).Round(time.Second).String()
}

// left is when a name is free at the latest, if its holder does not renew it.
func left(s redlock.Status) string {
	if s.TTL < 0 {
		return "for ever"
	}
	return s.TTL.Round(100 * time.Millisecond).String()
}

// waits is how many wait for a name, and for how long the first of them.
func waits(s redlock.Status, now time.Time) string {
	n := len(s.Waiting) + len(s.Queue)
	switch {
	case n == 0:
		return "-"
	case len(s.Waiting) == 0:
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%d, for %v", n, max(now.Sub(s.Waiting[0].Since), 0).Round(time.Second))
}
