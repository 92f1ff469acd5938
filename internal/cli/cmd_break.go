package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// breakCmd releases a lock on behalf of one holder.
type breakCmd struct {
	Name  string `arg:"" help:"The lock's name. For a semaphore, the permit's name as ls shows it, such as pool#0."`
	Token string `help:"The holder's token, as shown by redlock inspect NAME." required:"" placeholder:"T"`
	Yes   bool   `help:"Confirm. A holder that is still running only notices at its next renewal, a few seconds later."`
	quoting
}

// breakJSON is what break --json prints.
type breakJSON struct {
	Name     string `json:"name"`
	Quoted   string `json:"name_quoted,omitempty"`
	Released bool   `json:"released"`           // the token held the lock, and no longer does
	Label    string `json:"label,omitempty"`    // the former holder's label
	Shared   bool   `json:"shared,omitempty"`   // the former holder was a reader
	Removed  int    `json:"removed"`            // the number of nodes that had the token and confirm that it is gone
	InDoubt  bool   `json:"in_doubt,omitempty"` // the lock was in doubt, so the token may have held it although Released is false
}

// Run is called by kong to execute the command.
func (c *breakCmd) Run(a *app) error {
	if err := c.unquote(&c.Name); err != nil {
		return err
	}

	if !c.Yes {
		return &usageError{fmt.Sprintf("would take %.512q from the holder with token %.512s, which may still be running; add --yes to confirm", c.Name, c.Token)}
	}

	l, err := a.locker()
	if err != nil {
		return err
	}
	defer l.Close()

	// Break also returns nil for a token that no node has, so compare the states before and after to see what it did.
	// Call Break even for such a token: a holder whose keys were lost must not write them again.
	before, err := l.Inspect(c.verbatim(a.ctx), c.Name)
	if err != nil {
		return err
	}

	if before.Known && !before.Held {
		c.hintAtQuoting(a, c.Name)
	}

	plainBefore := c.readPlain(a, l)
	breakErr := l.Break(c.verbatim(a.ctx), c.Name, c.Token)
	if errors.Is(breakErr, redlock.ErrNoQuorum) {
		return &rewordedError{fmt.Sprintf("%q may still be held, so try again when more nodes answer: %s", c.Name, failureOf(breakErr).Text), breakErr}
	} else if breakErr != nil && !errors.Is(breakErr, redlock.ErrHeld) {
		return breakErr
	}

	after, err := l.Inspect(diag.Verbatim(a.ctx), c.Name) // the first read has accepted the name
	if err != nil {
		return err
	}
	droppedPlain := plainBefore.HasValue && !c.readPlain(a, l).HasValue
	return c.report(a, before, after, breakErr == nil, droppedPlain)
}

// readPlain reads the key that go-redsync locks on a Cluster, which Inspect does not show.
func (c *breakCmd) readPlain(a *app, l *redlock.Locker) nodeset.PlainFinding {
	found, _ := nodeset.Of(l).AskPlain(a.ctx, c.Name, cluster.PlainCall{Op: cluster.PlainRead, Value: c.Token}) // Break reports a missing right
	return found
}

// report prints what has changed between two states of the lock, and returns the exit code. confirmed is whether Break
// returned nil, and droppedPlain whether it has deleted a plain key.
func (c *breakCmd) report(a *app, before, after redlock.Status, confirmed, droppedPlain bool) error {
	result, unconfirmed := c.compare(before, after)
	// Another holder may have taken over since the first read. Break is then refused, and has released nothing.
	result.Released = (result.Released || droppedPlain) && confirmed
	removed := fmt.Sprintf("removed that token from %d of %d nodes", result.Removed, len(after.Nodes))
	if result.Removed == 0 {
		removed = "nothing was released"
	}

	var text string
	code := exitOK
	switch obstacle := obstacleOf(after); {
	case result.Released:
		text = fmt.Sprintf("released %q, held by %s", c.Name, holderName(before))
		if others := len(before.Shared) - 1; others > 0 {
			text += fmt.Sprintf("; readers that still hold it: %d", others)
		}
	case after.Foreign != "":
		return a.refuse(after, fmt.Sprintf("%s: %q is held by %s, and break deletes only a key that has the token; %s",
			removed, c.Name, foreignHolder(after.Foreign), foreignAdvice(after.TTL < 0)))
	case after.InDoubt && !confirmed:
		return a.refuse(after, fmt.Sprintf("%s: another token has a key, so %s", removed, doubtAbout(c.Name)))
	case obstacle != "" || !confirmed:
		return a.refuse(after, fmt.Sprintf("%s: %q is %s; redlock inspect shows the tokens", removed, c.Name, cmp.Or(obstacle, "taken by other tokens")))
	case !hasQuorumAnswered(before):
		return &rewordedError{fmt.Sprintf("%s: too few nodes vote to tell whether %q is held; redlock check says why", removed, c.Name), redlock.ErrNoQuorum}
	case result.Removed > 0 && before.InDoubt:
		result.InDoubt = true
		text = fmt.Sprintf("%s; it may have held %q, and does not now", removed, c.Name)
	case result.Removed > 0:
		text = fmt.Sprintf("%s, too few to hold %q", removed, c.Name)
	case !after.Known:
		return &rewordedError{removed + ": " + doubtAbout(c.Name), redlock.ErrNoQuorum}
	default:
		code = exitFailed
		text = fmt.Sprintf("%s: %q is not held; redlock ls lists the held locks", removed, c.Name)
	}

	if len(unconfirmed) > 0 && code == exitOK {
		text += "; the key may stay until it expires on " + strings.Join(unconfirmed, ", ")
	}

	// The token is gone, but another may hold the lock.
	if after.InDoubt {
		a.noteDoubt(c.Name)
	}

	if !a.flags.JSON {
		fmt.Fprintln(a.stdout, text)
	} else if err := a.printJSON(result); err != nil {
		return err
	}
	return exitError(code)
}

// compare returns what happened to the token, and the nodes that do not confirm its removal.
func (c *breakCmd) compare(before, after redlock.Status) (result breakJSON, unconfirmed []string) {
	result = breakJSON{Name: c.Name, Quoted: quotedName(c.Name), Shared: slices.Contains(before.Shared, c.Token)}
	result.Released = result.Shared || before.Token == c.Token
	if result.Released {
		result.Label = before.Label
	}

	for i, n := range after.Nodes {
		if n.Err != nil || c.isOn(n) {
			unconfirmed = append(unconfirmed, n.Node)
		} else if c.isOn(before.Nodes[i]) {
			result.Removed++
		}
	}
	return result, unconfirmed
}

// isOn reports whether a node has the token.
func (c *breakCmd) isOn(n redlock.NodeStatus) bool {
	return n.Token == c.Token || slices.Contains(n.Shared, c.Token)
}

// refuse reports that another holder has the lock, and returns exitHeld.
func (a *app) refuse(s redlock.Status, text string) error {
	a.fail(failure{Kind: "held", Text: text, Status: exitHeld, Holder: s.Label})
	return exitError(exitHeld)
}

// obstacleOf describes what occupies a lock that the given token does not hold. It returns "" if nothing does.
func obstacleOf(s redlock.Status) string {
	switch {
	case s.Held:
		return "held with another token, by " + holderName(s)
	case slices.ContainsFunc(s.Nodes, func(n redlock.NodeStatus) bool { return n.Reserved != "" }):
		return "reserved for its next waiter"
	}
	return ""
}

// holderName describes the holder of a lock, without revealing its token.
func holderName(s redlock.Status) string {
	if len(s.Shared) > 0 {
		return "a reader"
	}
	return cmp.Or(printed(s.Label), "a holder without a label")
}
