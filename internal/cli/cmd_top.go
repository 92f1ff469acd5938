package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// topCmd repeatedly shows the locks that are held or have waiters.
type topCmd struct {
	Pattern string   `arg:"" optional:"" help:"The lock names to show: * matches any text, ? one character. Quote it, so that the shell does not expand it." default:"*"`
	Every   duration `help:"The interval between polls. It is longer if the servers have many keys." default:"2s" placeholder:"2s"`
	Count   int      `help:"Exit after this many polls. 0 is no limit." default:"0" placeholder:"0"`
	quoting
}

// snapshot is the result of one poll.
type snapshot struct {
	at         time.Time
	locks      []redlock.Status // most callers first
	inDoubt    []string         // the names of the locks that may be held
	nodes      votes
	isReadable bool     // a quorum answers reads, even if it refuses writes
	untested   []string // the nodes on which this user may not write
	newHolders int      // the number of holders that the previous poll did not show; -1 for the first poll, or if err is set
	err        error
}

// snapshotJSON is a snapshot as one line of --json.
type snapshotJSON struct {
	Time    time.Time `json:"time"`
	Voting  int       `json:"voting"` // how many nodes vote
	Nodes   int       `json:"nodes"`
	Waiting int       `json:"waiting"`
	Callers int       `json:"callers"`
	locksJSON
	Error string `json:"error,omitempty"`

	NotVoting       []noVoteJSON `json:"not_voting,omitempty"`
	WritesNotTested []string     `json:"writes_not_tested,omitempty"` // nodes that count as voting if they answer reads
	InDoubt         []string     `json:"in_doubt,omitempty"`          // locks that may be held, although Held lacks them
}

// noVoteJSON says why a node does not vote.
type noVoteJSON struct {
	Node  string `json:"node"`
	Error string `json:"error"`
}

// Run is called by kong to execute the command.
func (c *topCmd) Run(a *app) error {
	if err := c.unquote(&c.Pattern); err != nil {
		return err
	}

	if c.Every < duration(100*time.Millisecond) {
		return &usageError{fmt.Sprintf("--every %v would put too much load on the servers; use 100ms or more", time.Duration(c.Every))}
	}
	if c.Count < 0 {
		return &usageError{fmt.Sprintf("--count %d must be 1 or more, or 0 for no limit", c.Count)}
	}

	ctx, stop := untilSignal(a.ctx)
	defer stop()
	screen, ctx := a.openScreen(ctx)
	defer screen.close()

	var opts []redlock.Option
	drawn := []string{"redlock top  (q quits)"}
	// A log or progress line would corrupt the screen. So the log is dropped, and the progress joins the title.
	if screen != nil {
		opts = append(opts, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		ctx = withProgress(ctx, func(text string) { screen.draw(slices.Concat([]string{drawn[0] + "  " + text}, drawn[1:])) })
	}

	l, err := config.AwaitFiles(ctx, func() (*redlock.Locker, error) { return a.observer(opts...) })
	if errors.Is(err, errQuit) {
		return nil
	}
	if err != nil {
		return err
	}
	defer l.Close()

	var seen holderCounter
	var prefixNote []string
	reading := c.verbatim(ctx)
	for i := 1; ; i++ {
		now := c.poll(reading, l, &seen)

		// Wrong settings end top. An outage does not, since the user wants to watch it.
		if errors.Is(now.err, redlock.ErrConfig) && !errors.Is(now.err, redlock.ErrNoQuorum) {
			return now.err
		}
		if ctx.Err() != nil {
			return endOfTop(ctx)
		}

		// Only the first poll may refuse the pattern: the locks that it matches come and go.
		reading = diag.Verbatim(ctx) //nolint:fatcontext // it wraps ctx, and so does not grow

		if screen != nil {
			a.tellPrefixes(func(text string) { prefixNote = wrap("warning: ", text, a.proseWidth()) })
			drawn = slices.Insert(now.lines(c.Pattern, a.outputWidth()), 1, prefixNote...)
			screen.draw(drawn)
		} else if err := a.printSnapshot(now); err != nil {
			return err
		}

		if i == c.Count {
			return nil
		}

		// A poll may scan all keys. Pause for at least as long as it took, so that top loads the servers at most half
		// of the time.
		took := time.Since(now.at)
		select {
		case <-time.After(max(time.Duration(c.Every)-took, took)):
		case <-ctx.Done():
			return endOfTop(ctx)
		}
	}
}

// errQuit means that the user pressed q or Ctrl-C in full-screen mode.
var errQuit = errors.New("quit")

// endOfTop returns nil if the user quit, and otherwise the reason why ctx ended.
func endOfTop(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), errQuit) {
		return nil
	}
	return orInterrupted(ctx, ctx.Err())
}

// poll reads the nodes. A failure is stored in the snapshot, since top should keep running and show an outage.
func (c *topCmd) poll(ctx context.Context, l *redlock.Locker, seen *holderCounter) snapshot {
	now := snapshot{at: time.Now(), newHolders: -1}
	s, err := l.Inspect(ctx, "redlock top") // shows which nodes answer, even if no lock is held
	if err == nil {
		now.isReadable = hasQuorumAnswered(s)
		set := nodeset.Of(l)
		now.nodes, now.untested = askVotes(ctx, set, set.SealSites, s.Nodes)
		now.locks, now.inDoubt, err = nodeset.CommandAPIOf(l).Busy(ctx, c.Pattern)
	}

	now.err = err
	if err == nil {
		now.newHolders = seen.next(now.locks)
	}

	slices.SortStableFunc(now.locks, func(a, b redlock.Status) int { return cmp.Compare(callers(b), callers(a)) })
	return now
}

// holderCounter remembers the tokens of the previous poll.
type holderCounter struct{ seen map[string]bool }

// next returns the number of tokens that are new since the previous poll, or -1 at the first poll.
func (c *holderCounter) next(held []redlock.Status) (newHolders int) {
	last := c.seen
	c.seen = make(map[string]bool)

	for _, s := range held {
		for _, token := range slices.Concat(s.Shared, []string{s.Token}) {
			// A lease of several locks has one token, and counts once.
			if token != "" && !c.seen[token] {
				c.seen[token] = true
				if !last[token] {
					newHolders++
				}
			}
		}
	}

	if last == nil {
		return -1
	}
	return newHolders
}

// untestedNote returns the words for snap.untested.
func (snap snapshot) untestedNote() string {
	return "writes were not tested, since this user may not write on " + strings.Join(snap.untested, ", ")
}

// totals counts the held locks, the waiters and their callers. A waiter for several locks counts once.
func (snap snapshot) totals() (held, waiting, callers int) {
	seen := make(map[string]bool)
	for _, s := range snap.locks {
		if s.Held {
			held++
		}

		waiting += s.Unlisted
		callers += s.Unlisted
		for _, w := range s.Waiting {
			if !seen[w.ID] {
				seen[w.ID] = true
				waiting++
				callers += w.Callers
			}
		}
	}
	return held, waiting, callers
}

// maxLocksInLine is how many locks a line of text names.
const maxLocksInLine = 10

// printSnapshot prints a snapshot as one line.
func (a *app) printSnapshot(snap snapshot) error {
	held, waiting, callers := snap.totals()

	if a.flags.JSON {
		a.warnOfPrefix() // top may never exit
		j := snapshotJSON{Time: snap.at.UTC(), Voting: snap.nodes.count(), Nodes: len(snap.nodes), Waiting: waiting, Callers: callers, locksJSON: locksAt(snap.locks, snap.at)}
		if snap.err != nil {
			j.Error = snap.err.Error()
		}
		for _, n := range snap.nodes {
			if why := whyNoVote(n); why != "" {
				j.NotVoting = append(j.NotVoting, noVoteJSON{n.Node, why})
			}
		}
		j.WritesNotTested = snap.untested
		for _, name := range snap.inDoubt {
			j.InDoubt = append(j.InDoubt, diag.AsText(name))
		}
		return encodeJSON(a.out, j, "")
	}

	line := fmt.Sprintf("%s voting=%d/%d", snap.at.Format(time.RFC3339), snap.nodes.count(), len(snap.nodes))
	if snap.err != nil {
		line += fmt.Sprintf(" error=%q", snap.err)
	} else {
		line += fmt.Sprintf(" held=%d waiting=%d callers=%d", held, waiting, callers)
	}

	if causes := snap.nodes.String(); causes != "" {
		line += fmt.Sprintf(" not_voting=%q", causes)
	}
	if len(snap.untested) > 0 {
		line += fmt.Sprintf(" note=%q", snap.untestedNote())
	}
	if len(snap.inDoubt) > 0 {
		line += fmt.Sprintf(" in_doubt=%q", doubtAbout(snap.inDoubt...))
	}

	// The names come last, since a very long line is shortened.
	var names strings.Builder
	for _, s := range snap.locks[:min(len(snap.locks), maxLocksInLine)] {
		fmt.Fprintf(&names, " lock=%q", s.Name)
	}
	line += names.String()
	if more := len(snap.locks) - maxLocksInLine; more > 0 {
		line += fmt.Sprintf(" more_locks=%d", more)
	}

	_, err := fmt.Fprintln(a.stdout, line)
	return err
}

// lines formats a snapshot for the screen, with the title first.
func (snap snapshot) lines(pattern string, room int) []string {
	title := fmt.Sprintf("redlock top  %s  %d of %d nodes vote", snap.at.Format(time.TimeOnly), snap.nodes.count(), len(snap.nodes))
	if pattern != "*" {
		title += "  " + diag.AsText(pattern)
	}
	lines := []string{title + "  (q quits)"}

	if snap.err == nil {
		held, _, callers := snap.totals()
		figures := fmt.Sprintf("%d held  %d waiting", held, callers)
		// Show a count. A rate would be mistaken for the throughput, which may be far higher.
		if snap.newHolders >= 0 {
			figures += fmt.Sprintf("  new holders since the last poll: %d", snap.newHolders)
		}
		lines = append(lines, figures)

		// Nodes that refuse only writes do not vote, but still show their locks, so the figures are right then.
		if !snap.isReadable && !snap.nodes.hasQuorum() {
			lines[1] = tooFewVote
		}
	}

	if len(snap.inDoubt) > 0 {
		lines = append(lines, doubtAbout(snap.inDoubt...))
	}
	lines = append(lines, snap.nodes.causes()...)
	if len(snap.untested) > 0 {
		lines = append(lines, snap.untestedNote())
	}

	if snap.err != nil {
		return append(lines, "", snap.err.Error())
	}
	return append(append(lines, ""), lockLines(snap.locks, snap.at, room)...)
}
