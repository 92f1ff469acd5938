package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// initCmd seals new nodes, so that they vote without a quarantine.
type initCmd struct {
	Replace bool     `help:"Replace the seals, to add servers or to change --max-ttl, --cache-mode or --best-effort. Give the new values. All leases end, and no lock is granted for 12 seconds or more. To move to other or fewer servers, use reconfigure. One server that is shut down for good needs neither command: list an empty server in its place." xor:"how"`
	Force   bool     `help:"Initialize even though keys with the prefix exist. Use it only if none of them is a lock that a redlock client holds." xor:"how"`
	Retire  []string `help:"Take a server out of use for good, although it keeps running. Clients that still list this server are refused as soon as it answers them, until they get a new list." placeholder:"URL" xor:"how" sep:"none"`
}

// startupScriptWarning warns against running init routinely.
const startupScriptWarning = "Do not put init in a startup script: servers that have all restarted empty look new, so init would skip their quarantine, and two processes could hold the same lock."

// noSealsInTestMode is what init and check --seal print in test mode.
const noSealsInTestMode = "nothing to do: the test mode needs no seal, and none was written"

// Help returns the text that kong adds to the command's description.
func (c *initCmd) Help() string { return "Run it once, by hand. " + startupScriptWarning }

// Run is called by kong to execute the command.
func (c *initCmd) Run(a *app) error {
	if len(c.Retire) > 0 {
		return c.retire(a)
	}

	l, err := a.locker()
	if err != nil {
		return err
	}
	defer l.Close()

	outcome, err := a.change(func(ctx context.Context) (change.Outcome, error) {
		if c.Replace {
			return change.Reseal(ctx, nodeset.Of(l))
		}
		return change.Init(ctx, nodeset.Of(l), c.Force)
	})
	// Some nodes may have been sealed even if init has failed, so warn first.
	a.warnOfSkippedQuarantine(outcome.Young)

	// A node that has lost its data is no failure, since it votes again after its quarantine.
	if errors.Is(err, redlock.ErrQuarantined) {
		fmt.Fprintln(a.stderr, "redlock: notice:", err)
		fmt.Fprintln(a.stderr, "redlock: notice:", startupScriptWarning)
		return nil
	}
	if err != nil {
		return err
	}

	if a.flags.TestMode {
		fmt.Fprintln(a.stdout, noSealsInTestMode)
		return nil
	}

	text := "initialized: the nodes are sealed"
	if outcome.Idle {
		text = "nothing to do: the nodes are already initialized"
	}
	// A user who locks next should know that the lock may have to wait.
	if hasQuarantine(a.ctx, l) {
		text += ", but some are in quarantine and do not vote yet. Only waiting ends a quarantine, and redlock check says for how long"
	}
	if outcome.Idle {
		text += ". " + startupScriptWarning
	}
	fmt.Fprintln(a.stdout, text)
	return nil
}

// warnOfSkippedQuarantine warns that init has skipped the quarantine of these nodes, whose servers have just started.
func (a *app) warnOfSkippedQuarantine(nodes []string) {
	if len(nodes) > 0 {
		fmt.Fprintf(a.stderr, "redlock: warning: %s started less than a quarantine ago: if locks were held there before, two processes may now hold the same lock; %s\n",
			strings.Join(nodes, ", "), change.YoungAdvice)
	}
}

// hasQuarantine reports whether a node is known to be in quarantine.
func hasQuarantine(ctx context.Context, l *redlock.Locker) bool {
	s, err := l.Inspect(ctx, "redlock init") // any name shows the state of the nodes
	return err == nil && slices.ContainsFunc(s.Nodes, func(n redlock.NodeStatus) bool { return n.Quarantined })
}

// retire implements --retire.
func (c *initCmd) retire(a *app) error {
	nodes, err := a.nodesIn(c.Retire)
	if err != nil {
		return err
	}

	l, err := redlock.New(nodes, a.options()...)
	if err != nil {
		return err
	}
	defer l.Close()

	outcome, err := a.change(func(ctx context.Context) (change.Outcome, error) { return change.Retire(ctx, nodeset.Of(l)) })
	switch {
	case err != nil:
		return err
	case outcome.Idle:
		fmt.Fprintln(a.stdout, "nothing to do: the server is already retired")
	case outcome.Unsealed:
		fmt.Fprintf(a.stdout, "retired for the prefix %q, but the server had no seal for it in this database: clients that use this server still count its vote, "+
			"so repeat this with their --prefix and database\n", a.flags.Prefix)
	default:
		fmt.Fprintln(a.stdout, "retired: no client counts its vote any more")
	}
	return nil
}
