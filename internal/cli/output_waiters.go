package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

// This file formats the waiters of a lock, for ls, top and inspect. A waiter is one entry of the lock's queue, and
// stands for the callers of one process that wait in the same way. Of a very long queue only the start is read; the
// other waiters are "unlisted".

// waitersJSON holds the waiters of a lock, in queue order.
type waitersJSON struct {
	Waiting  []waitingJSON `json:"waiting"`
	Callers  int           `json:"callers"`
	Unlisted int           `json:"unlisted,omitempty"`
}

// waitingJSON is redlock.Waiting.
type waitingJSON struct {
	Process string    `json:"process"`
	ID      string    `json:"id"`
	Label   string    `json:"label,omitempty"`
	Since   time.Time `json:"since"`
	Callers int       `json:"callers"`
	Shared  bool      `json:"shared,omitempty"`
	Fair    bool      `json:"fair,omitempty"`
}

func waitersOf(s redlock.Status) waitersJSON {
	j := waitersJSON{Waiting: []waitingJSON{}, Callers: callers(s), Unlisted: s.Unlisted}
	for _, w := range s.Waiting {
		j.Waiting = append(j.Waiting, waitingJSON{w.Process, w.ID, w.Label, w.Since.UTC(), w.Callers, w.Shared, w.Fair})
	}
	return j
}

// callers returns the number of callers that wait for a lock. An unlisted waiter counts as one.
func callers(s redlock.Status) int {
	n := s.Unlisted
	for _, w := range s.Waiting {
		n += w.Callers
	}
	return n
}

// isSemaphore reports whether s is the queue of a semaphore. Its holders are listed under the permits' names.
func isSemaphore(s redlock.Status) bool { return !s.Held && strings.HasSuffix(s.Name, "#*") }

// waits formats the number of callers that wait for a lock, and the longest wait.
func waits(s redlock.Status, now time.Time) string {
	if len(s.Waiting) == 0 {
		return "-"
	}

	since := now
	for _, w := range s.Waiting {
		if w.Since.Before(since) {
			since = w.Since
		}
	}

	more := ""
	if s.Unlisted > 0 {
		more = "+"
	}
	return fmt.Sprintf("%d%s, for %s", callers(s), more, age(since, now))
}

// nextWaiter names the first waiter of a lock, and says how many follow.
func nextWaiter(s redlock.Status, b brevity) string {
	if len(s.Waiting) == 0 {
		return "-"
	}

	text := b.label(waiterName(s.Waiting[0]))
	if b == terse {
		return text
	}

	if n := s.Waiting[0].Callers; n > 1 {
		text += fmt.Sprintf(" (%d callers)", n)
	}
	if behind := len(s.Waiting) - 1 + s.Unlisted; behind > 0 {
		text += fmt.Sprintf(", then %d more", behind)
	}
	return text
}

// waiterName returns a waiter's label, or else enough of its process id to tell it from others.
func waiterName(w redlock.Waiting) string {
	if w.Label == "" {
		return fmt.Sprintf("no label, process %.8s", w.Process)
	}
	return w.Label
}

// printWaiters prints the table of inspect, with a row for each waiter.
func (a *app) printWaiters(s redlock.Status, now time.Time) {
	if len(s.Waiting) == 0 {
		return
	}

	fmt.Fprintln(a.stdout)
	a.printLines(fit(a.outputWidth(), func(b brevity) [][]string { return waiterRows(s, now, b) }))
	if s.Unlisted > 0 {
		fmt.Fprintf(a.stdout, "and %d more waiters\n", s.Unlisted)
	}
}

func waiterRows(s redlock.Status, now time.Time, b brevity) [][]string {
	rows := [][]string{{"PLACE", "CALLERS", "KIND", "FOR", "WAITER"}}
	for i, w := range s.Waiting {
		kind := "plain"
		switch {
		case w.Shared:
			kind = "reader"
		case w.Fair:
			kind = "fair"
		}

		rows = append(rows, []string{strconv.Itoa(i + 1), strconv.Itoa(w.Callers), kind, age(w.Since, now), b.label(waiterName(w))})
	}
	return rows
}
