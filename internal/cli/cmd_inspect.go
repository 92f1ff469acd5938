package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// inspectCmd shows the holder and the waiters of a lock.
type inspectCmd struct {
	Name string `arg:"" help:"The lock's name."`
	quoting
}

// statusJSON is redlock.Status, with each duration as text and in milliseconds.
type statusJSON struct {
	Name    string     `json:"name"`
	Quoted  string     `json:"name_quoted,omitempty"`
	Verdict string     `json:"verdict"`
	Token   string     `json:"token,omitempty"`
	Label   string     `json:"label,omitempty"`
	Foreign string     `json:"foreign,omitempty"` // the type of a foreign client's key that has no token
	Left    string     `json:"left,omitempty"`
	LeftMS  *int64     `json:"left_ms,omitempty"`
	Run     *runJSON   `json:"last_run,omitempty"` // set by run --once-per
	Job     *jobJSON   `json:"job,omitempty"`      // with the newest run only
	Nodes   []nodeJSON `json:"nodes"`
	waitersJSON
}

type runJSON struct {
	Since  string `json:"since,omitempty"`
	Label  string `json:"label,omitempty"`
	Left   string `json:"left"` // the rest of the run's period
	LeftMS *int64 `json:"left_ms,omitempty"`
}

type nodeJSON struct {
	Node        string `json:"node"`
	Token       string `json:"token,omitempty"`
	Label       string `json:"label,omitempty"`
	Left        string `json:"left,omitempty"`
	LeftMS      *int64 `json:"left_ms,omitempty"`
	Type        string `json:"type,omitempty"`
	Reserved    string `json:"reserved,omitempty"` // the id of the waiter for which the lock is reserved
	Quarantined bool   `json:"quarantined,omitempty"`
	Error       string `json:"error,omitempty"`

	readers []string // the readers' tokens, which Token joins with spaces
}

// Run is called by kong to execute the command.
func (c *inspectCmd) Run(a *app) error {
	if err := c.unquote(&c.Name); err != nil {
		return err
	}

	l, err := a.observer()
	if err != nil {
		return err
	}
	defer l.Close()

	// The holder is worth showing even if the job's records cannot be read. A name that has records is meant, whatever its bytes.
	ctx := c.verbatim(a.ctx)
	job, err := l.Job(ctx, c.Name)
	hasRecords := len(job.Runs) > 0 || job.PauseLeft > 0 || job.Crashed
	showsJob := err == nil && hasRecords
	if showsJob {
		ctx = diag.Verbatim(ctx)
	}

	s, err := l.Inspect(ctx, c.Name)
	if err != nil {
		return err
	}

	out := describe(s)
	if run, err := l.LastRun(a.ctx, c.Name); err == nil && run != nil {
		out.Run = &runJSON{Label: run.Label, Left: run.Left.Round(time.Second).String(), LeftMS: millis(run.Left)}
		if !run.Since.IsZero() {
			out.Run.Since = run.Since.UTC().Format(time.RFC3339)
		}
	}
	if showsJob {
		out.Job = pointerTo(jobOf(job, 1))
	}

	// If nothing was found, the name may have been pasted wrongly.
	isFree := s.Known && !s.Held
	if isFree && out.Run == nil && out.Job == nil {
		c.hintAtQuoting(a, c.Name)
	}

	if a.flags.JSON {
		err = a.printJSON(out)
	} else {
		a.printStatus(out, isSemaphore(s))
		a.printWaiters(s, time.Now())
		err = a.out.err
	}
	// A failed write must not get the usual exit code 1, which here means that the lock is free.
	if err != nil {
		a.sayLast((&outputError{err}).Error())
		return exitError(exitNoQuorum)
	}

	switch out.Verdict {
	case "held", "shared":
		return nil
	case "free", "split":
		return exitError(exitFailed)
	}
	return exitError(exitNoQuorum)
}

// noExpiry is shown as the time left of a key without a TTL, which no redlock client writes.
const noExpiry = "for ever: no TTL, so no lease"

// noLocks is the verdict for a lock that nobody holds, and that nobody can acquire because of keys without a TTL.
const noLocks = "taken by keys that are no locks"

// foreignHolder describes the holder of a key that has the given type and no token.
func foreignHolder(keyType string) string { return "a foreign client (a " + keyType + ")" }

// foreignAdvice says how to free a lock whose key has no token.
func foreignAdvice(endless bool) string {
	if endless {
		return "the key has no TTL: if it is a lock whose holder has stopped, delete it on every node (DEL)"
	}
	return "stop that client, and the key expires"
}

// describe converts s for printing, and determines the verdict.
func describe(s redlock.Status) statusJSON {
	out := statusJSON{Name: s.Name, Quoted: quotedName(s.Name), Token: s.Token, Label: s.Label, Foreign: s.Foreign, Verdict: "free", waitersJSON: waitersOf(s)}

	var keysWithoutTTL, keysWithTTL int
	for _, n := range s.Nodes {
		j := nodeJSON{Node: n.Node, Token: n.Token, Label: n.Label, Quarantined: n.Quarantined}
		j.Reserved, _, _ = strings.Cut(n.Reserved, " ") // the waiter's label follows its id
		switch {
		case n.Err != nil:
			j.Error = n.Err.Error()
		case len(n.Shared) > 0:
			j.readers = n.Shared
			j.Token = strings.Join(n.Shared, " ")
			j.Left = n.TTL.Round(time.Millisecond).String()
		case n.Type == "none" || n.Reserved != "": // no holder, so no time is left to show
		case n.TTL < 0:
			j.Left = noExpiry
			keysWithoutTTL++
		default:
			j.Left = n.TTL.Round(time.Millisecond).String()
			keysWithTTL++
		}

		if j.Left != "" && j.Token == "" {
			j.Type = n.Type
		}
		if j.Left != "" {
			j.LeftMS = millis(n.TTL)
		}
		out.Nodes = append(out.Nodes, j)
	}

	// Without a holder, a quorum is free only if at most a minority of the nodes has a key. More keys block the lock:
	// for good if they have no TTL, and otherwise until they expire.
	minority := (len(s.Nodes) - 1) / 2
	switch {
	case s.Held:
		out.Verdict = "held"
		out.Left = s.TTL.Round(time.Millisecond).String()
		out.LeftMS = millis(s.TTL)
		if s.TTL < 0 {
			out.Left = noExpiry
		}
		if len(s.Shared) > 0 {
			out.Verdict = "shared"
			out.Token = strings.Join(s.Shared, " ")
		}
	case !s.Known:
		out.Verdict = "unknown"
	case keysWithoutTTL > minority:
		out.Verdict = noLocks
	case keysWithoutTTL+keysWithTTL > minority:
		out.Verdict = "split"
	}
	return out
}

// printStatus prints a lock's state, its job and its nodes. It prints each label only once.
func (a *app) printStatus(s statusJSON, semaphore bool) {
	name := diag.AsText(s.Name)
	line := name + ": " + s.Verdict
	switch {
	case s.Verdict == "split":
		line += ": nobody holds the lock, and nobody can acquire it until some of these keys expire"
	case semaphore && s.Verdict == "free":
		line = name + ": the queue of a semaphore; redlock ls shows the holders of its permits"
	case s.Verdict == "free" && len(s.Waiting) > 0:
		line += ", but its waiters come first"
	case s.Foreign != "" && s.Left == noExpiry:
		line += fmt.Sprintf(" by %s; %s", foreignHolder(s.Foreign), foreignAdvice(true))
	case s.Foreign != "":
		line += fmt.Sprintf(" by %s, %s left", foreignHolder(s.Foreign), s.Left)
	case s.Token == "": // there is no holder to name
	case s.Verdict == "shared" && strings.Contains(s.Token, " "):
		line += fmt.Sprintf(" by %d readers, %s left", len(strings.Fields(s.Token)), s.Left)
	case s.Left == noExpiry:
		line += fmt.Sprintf(" by %s %s; release it with redlock break if that foreign client has stopped", printed(s.Token), s.Left)
	default:
		line += fmt.Sprintf(" by %s, %s left", printed(s.Token), s.Left)
	}

	switch label := "(" + printed(s.Label) + ")"; {
	case s.Label == "":
		fmt.Fprintln(a.stdout, line)
	case textWidth(line+" "+label) <= a.outputWidth():
		fmt.Fprintln(a.stdout, line, label)
	default:
		a.printLines([]string{line, label})
	}

	named := []string{s.Label}
	if s.Run != nil {
		by := cmp.Or(s.Run.Label, "somebody")
		if s.Label != "" && s.Run.Label == s.Label {
			by = "the holder"
		}
		// The default label has the start time already.
		if s.Run.Since != "" && !strings.Contains(by, " since ") {
			by += " since " + s.Run.Since
		}
		fmt.Fprintf(a.stdout, "last run: by %s; the next may begin in %s\n", by, s.Run.Left)
		named = append(named, s.Run.Label)
	}

	if s.Job != nil {
		a.printJob(s.Job, named)
	}
	a.printLines(nodeLines(nodeRows(s), a.outputWidth()))
}

// nodeLines formats the table of nodes. If the table is wider than room, the notes move below it. Nothing is shortened,
// since break needs the whole token.
func nodeLines(rows [][]string, room int) []string {
	if lineWidth(widthsOf(rows)) <= room {
		return columns(rows)
	}

	var notes []diag.Report
	for _, row := range rows[1:] {
		if note := row[len(row)-1]; note != "" {
			notes = append(notes, diag.Report{Of: row[0], Text: note})
		}
	}

	lines := columns(without("NOTE", rows))
	for _, g := range diag.GroupByCause(notes) {
		lines = append(lines, g.Names()+": "+g.Text)
	}
	return lines
}

// nodeRows returns a row with the lock's state for each node, and an extra row for each further reader.
func nodeRows(s statusJSON) [][]string {
	rows := [][]string{{"NODE", "HOLDER", "LEFT", "NOTE"}}
	for _, n := range s.Nodes {
		holder := n.Token
		if holder == "" && n.Error == "" {
			holder = "-"
		}

		note := n.Error
		if n.Type != "" {
			note = foreignHolder(n.Type)
		}
		if n.Reserved != "" {
			note = "reserved for a waiter"
			if i := slices.IndexFunc(s.Waiting, func(w waitingJSON) bool { return w.ID == n.Reserved }); i >= 0 {
				note = fmt.Sprint("reserved for the waiter in place ", i+1)
			}
		}
		if n.Quarantined {
			note = "quarantined " + note
		}

		var more []string
		if len(n.readers) > 0 {
			holder = n.readers[0]
			more = n.readers[1:]
		}
		rows = append(rows, []string{n.Node, holder, n.Left, note})
		for _, reader := range more {
			rows = append(rows, []string{n.Node, reader, "", ""})
		}
	}
	return rows
}

// shortDuration formats d with about three significant digits.
func shortDuration(d time.Duration) string {
	unit := time.Microsecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit).String()
}
