package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// initCmd seals the nodes, and waits until they vote.
type initCmd struct {
	Replace bool     `help:"Replace the seals, to add servers or to change --max-ttl, --cache-mode or --best-effort. Give the new values. All leases end, and no lock is granted for 12 seconds or more. To move to other or fewer servers, use reconfigure. One server that is shut down for good needs neither command: list an empty server in its place." xor:"how"`
	Force   bool     `help:"Skip the wait if no server has a seal. Use it only on servers that you have just made, as in a test: after a restart or a flush it lets two processes hold the same lock." xor:"how"`
	Retire  []string `help:"Take a server out of use for good, although it keeps running. Clients that still list this server are refused as soon as it answers them, until they get a new list." placeholder:"URL" xor:"how" sep:"none"`
}

// noSealsInTestMode is what init and check --seal print in test mode.
const noSealsInTestMode = "nothing to do: the test mode needs no seal, and none was written"

// Help returns the text that kong adds to the command's description.
func (c *initCmd) Help() string {
	return "A new server looks like one that has just lost its locks, so the wait lasts one quarantine: by default 12 seconds, or 24 where servers can fail over. " +
		"If the servers vote already, init returns at once, so it is safe in any start or deploy script. " +
		"New servers must all vote; later a quorum is enough. If they do not after one quarantine, init fails with the cause."
}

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
		switch {
		case c.Replace:
			return change.Reseal(ctx, nodeset.Of(l))
		case c.Force:
			return change.InitForce(ctx, nodeset.Of(l))
		}
		return change.Init(ctx, nodeset.Of(l), func(left time.Duration) {
			fmt.Fprintf(a.stderr, "redlock: waiting %v until the nodes have left their quarantine\n", max(time.Second, left.Round(time.Second)))
		})
	})

	// --force waits for no quarantine, so a node that has lost its data is no failure.
	if c.Force && errors.Is(err, redlock.ErrQuarantined) {
		fmt.Fprintln(a.stderr, "redlock: notice:", err)
		return nil
	}
	if err != nil {
		return err
	}

	if outcome.NotVoting != nil {
		fmt.Fprintln(a.stderr, "redlock: warning: locks are granted, but some nodes do not vote:", outcome.NotVoting)
	}
	if a.flags.TestMode {
		fmt.Fprintln(a.stdout, noSealsInTestMode)
		return nil
	}

	text := "initialized: the nodes are sealed"
	switch {
	case outcome.Idle:
		text = "nothing to do: the nodes are already initialized"
	case outcome.NotVoting != nil:
		text = "initialized: a quorum of the nodes is sealed"
	}

	// After these two flags, a user who locks next should know that the lock may have to wait.
	if skipsWait := c.Replace || c.Force; skipsWait && hasQuarantine(a.ctx, l) {
		text += ", but some are in quarantine and do not vote yet. Only waiting ends a quarantine, as redlock init without this flag does"
	}
	fmt.Fprintln(a.stdout, text)
	return nil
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

	l, err := a.open(nodes)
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
