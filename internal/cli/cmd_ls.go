package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// lsCmd lists the locks that are held or have waiters.
type lsCmd struct {
	Pattern string `arg:"" optional:"" help:"The lock names to list: * matches any text, ? one character. Quote it, so that the shell does not expand it. With --prefix '', every key counts as a lock, so give a pattern." default:"*"`
	Jobs    bool   `help:"List jobs (run --schedule or --once-per) instead of locks, each with its last run."`
	quoting
}

// heldJSON is a lock that is held or has waiters, with each duration as text and in milliseconds.
type heldJSON struct {
	Name    string     `json:"name"`
	Quoted  string     `json:"name_quoted,omitempty"`
	Token   string     `json:"token,omitempty"`
	Label   string     `json:"label,omitempty"`
	Shared  []string   `json:"shared,omitempty"`  // the readers' tokens
	Foreign string     `json:"foreign,omitempty"` // the type of a foreign client's key that has no token
	Since   *time.Time `json:"since,omitempty"`
	For     string     `json:"for,omitempty"`
	ForMS   *int64     `json:"for_ms,omitempty"`
	Left    string     `json:"left,omitempty"`
	LeftMS  *int64     `json:"left_ms,omitempty"`
	waitersJSON
}

// locksJSON holds the locks of ls and top. Scripts assume that every lock in Held is held, so the others are separate.
type locksJSON struct {
	Held    []heldJSON `json:"held"`
	Awaited []heldJSON `json:"awaited"` // locks with waiters but no holder
}

func locksAt(all []redlock.Status, now time.Time) locksJSON {
	j := locksJSON{[]heldJSON{}, []heldJSON{}} // JSON shows [] for an empty list, not null
	for _, s := range all {
		if s.Held {
			j.Held = append(j.Held, heldAt(s, now))
		} else {
			j.Awaited = append(j.Awaited, heldJSON{Name: s.Name, Quoted: quotedName(s.Name), waitersJSON: waitersOf(s)})
		}
	}
	return j
}

// Run is called by kong to execute the command.
func (c *lsCmd) Run(a *app) error {
	if err := c.unquote(&c.Pattern); err != nil {
		return err
	}

	l, err := a.observer()
	if err != nil {
		return err
	}
	defer l.Close()

	if c.Jobs {
		return c.listJobs(a, l)
	}

	all, inDoubt, err := nodeset.CommandAPIOf(l).Busy(c.verbatim(a.ctx), c.Pattern)
	if err != nil {
		return err
	}
	unknown, err := a.unlessQuorumVotes(l, tooFewVote)
	if err != nil {
		return err
	}

	switch now := time.Now(); {
	case a.flags.JSON:
		err = a.printJSON(struct {
			locksJSON
			Error *failure `json:"error,omitempty"`
		}{locksAt(all, now), unknown})
	case len(all) > 0:
		a.printLines(lockLines(all, now, a.outputWidth()))
	case unknown == nil: // without a quorum, an empty list proves nothing
		fmt.Fprintf(a.stdout, "no lock%s is held\n", c.like())
	}

	a.noteDoubt(inDoubt...)
	return a.endList(unknown, err)
}

// maxDoubtsNamed keeps the text of doubtAbout short.
const maxDoubtsNamed = 5

// noteDoubt names the locks that show no holder, although the silent nodes may complete a holder's quorum.
func (a *app) noteDoubt(names ...string) {
	if len(names) > 0 {
		fmt.Fprintln(a.stderr, "redlock: notice:", doubtAbout(names...))
	}
}

// doubtAbout returns the words of ls, top and break for locks that are in doubt.
func doubtAbout(names ...string) string {
	var shown []string
	for _, name := range names[:min(len(names), maxDoubtsNamed)] {
		shown = append(shown, strconv.Quote(name))
	}
	list := strings.Join(shown, ", ")
	if more := len(names) - len(shown); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}

	return list + " may be held: that depends on nodes that are silent or in quarantine; redlock inspect NAME shows them"
}

// unlessQuorumVotes returns a failure with the given text if fewer than a quorum of the nodes vote. It needs its own
// request, since Busy and Jobs do not say whether the nodes that answered vote.
func (a *app) unlessQuorumVotes(l *redlock.Locker, text string) (unknown *failure, err error) {
	nodes, err := l.Inspect(a.ctx, "redlock ls") // any name shows the state of the nodes
	if err == nil && !hasQuorumAnswered(nodes) {
		unknown = pointerTo(failureOf(&rewordedError{text + "; redlock check says why", redlock.ErrNoQuorum}))
	}
	return unknown, err
}

// endList returns the result of ls after the list is printed. unknown, if set, says why the list may be incomplete, and
// err is the error from printing.
func (a *app) endList(unknown *failure, err error) error {
	if err != nil || unknown == nil {
		return err
	}

	// With --json, the printed object has the failure already.
	if !a.flags.JSON {
		a.fail(*unknown)
	}
	return exitError(unknown.Status)
}

// tooFewVote is printed while no quorum votes: a node in quarantine may have lost the keys of locks that are still held.
const tooFewVote = "too few nodes vote to tell which locks are held"

// like returns a phrase that names the pattern, or "" if the pattern matches everything.
func (c *lsCmd) like() string {
	if c.Pattern == "*" {
		return ""
	}
	return fmt.Sprintf(" matching %q", c.Pattern)
}

func heldAt(s redlock.Status, now time.Time) heldJSON {
	j := heldJSON{
		Name: s.Name, Quoted: quotedName(s.Name), Token: s.Token, Label: s.Label, Shared: s.Shared, Foreign: s.Foreign,
		Left: left(s), LeftMS: millis(s.TTL), waitersJSON: waitersOf(s),
	}
	if !s.Since.IsZero() {
		since := s.Since.UTC()
		j.Since = &since
		j.For = heldFor(s, now)
		j.ForMS = millis(max(now.Sub(since), 0))
	}
	return j
}

// lockLines formats the table of ls and top.
func lockLines(all []redlock.Status, now time.Time, room int) []string {
	return fit(room, func(b brevity) [][]string { return lockRows(all, now, b) })
}

// lockRows returns a row for each lock. If any lock has waiters, an extra column names the next one.
func lockRows(all []redlock.Status, now time.Time, b brevity) [][]string {
	rows := [][]string{{"NAME", "SINCE", "FOR", "LEFT", "WAITING", "HOLDER"}}
	contended := slices.ContainsFunc(all, func(s redlock.Status) bool { return len(s.Waiting) > 0 })
	if contended {
		rows[0] = append(rows[0], "NEXT")
	}

	for _, s := range all {
		s.Label = b.label(s.Label)
		row := heldRow(s, now)
		if contended {
			row = append(row, nextWaiter(s, b))
		}
		rows = append(rows, row)
	}

	// SINCE is the first column to go, since FOR says the same.
	if b > whole {
		return without("SINCE", rows)
	}
	return rows
}

// heldRow returns the table row of a lock.
func heldRow(s redlock.Status, now time.Time) []string {
	since := "-"
	ttl := left(s)
	holder := s.Label
	if !s.Since.IsZero() {
		since = s.Since.Local().Format(time.DateTime)
	}

	switch {
	case isSemaphore(s):
		ttl = "-"
		holder = "semaphore: see its permits"
	case !s.Held:
		ttl = "-"
		holder = "-"
	case s.Foreign != "":
		holder = foreignHolder(s.Foreign)
	case len(s.Shared) == 1:
		holder = "a reader, " + s.Shared[0]
	case len(s.Shared) > 1:
		holder = fmt.Sprint(len(s.Shared), " readers")
	case holder == "":
		holder = "no label, token " + s.Token
	}

	return []string{diag.AsText(s.Name), since, heldFor(s, now), ttl, waits(s, now), holder}
}

// heldFor formats how long a lock has been held.
func heldFor(s redlock.Status, now time.Time) string {
	if s.Since.IsZero() {
		return "-"
	}
	return age(s.Since, now)
}

// age formats the time from since to now. It is never negative, although since may come from a clock that is ahead.
func age(since, now time.Time) string { return max(now.Sub(since), 0).Round(time.Second).String() }

// left formats the time until the lock expires, unless its holder renews it.
func left(s redlock.Status) string {
	if s.TTL < 0 {
		return "for ever"
	}
	return s.TTL.Round(100 * time.Millisecond).String()
}
