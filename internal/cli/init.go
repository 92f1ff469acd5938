package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock"
)

// initCmd declares nodes empty.
type initCmd struct {
	Replace bool     `help:"Add servers to the list, or change the max TTL, to those given here. Then nobody gets a new lease for 12 seconds or more. For fewer or other servers use reconfigure." xor:"how"`
	Force   bool     `help:"Do it although there are keys with the prefix. Say so only if none of them is a lock of redlock that somebody holds." xor:"how"`
	Retire  []string `help:"Take this server out of the list for good, although it goes on running. Clients that list it get no new lease until they have another list." placeholder:"URL" xor:"how" sep:"none"`
}

// notAtStart is why init is no harmless habit.
const notAtStart = "Do not put init into a start script: servers that have all restarted empty look new, so init would skip their quarantine, and two processes could hold one lock."

// noSealsInTestMode is what the commands that seal say instead.
const noSealsInTestMode = "nothing to do: the test mode needs no seal, and none was written"

// Help is for kong.
func (c *initCmd) Help() string { return "Run it once, by hand. " + notAtStart }

// Run is for kong.
func (c *initCmd) Run(a *app) error {
	if len(c.Retire) > 0 {
		return c.retire(a)
	}
	l, err := a.locker()
	if err != nil {
		return err
	}
	defer l.Close()
	seal := l.Init
	switch {
	case c.Replace:
		seal = l.Reseal
	case c.Force:
		seal = l.InitForce
	}
	did, err := a.change(seal)
	if errors.Is(err, redlock.ErrQuarantined) {
		fmt.Fprintln(a.stderr, "redlock: notice:", err) // nothing is wrong: the node votes again by itself
		fmt.Fprintln(a.stderr, "redlock: notice:", notAtStart)
		return nil
	}
	if err != nil {
		return err
	}
	if a.flags.TestMode {
		fmt.Fprintln(a.stdout, noSealsInTestMode)
		return nil
	}
	text := "the nodes are sealed"
	if did.Idle {
		text = "nothing to do: the nodes are sealed already"
	}
	if hasQuarantine(a.ctx, l) { // sealed is not yet ready: a caller that goes on to lock should know
		text += "; some abstain from new locks for a while yet: redlock check says how long"
	}
	if did.Idle {
		text += ". " + notAtStart
	}
	fmt.Fprintln(a.stdout, text)
	return nil
}

// hasQuarantine reports whether a node is known to be in quarantine.
func hasQuarantine(ctx context.Context, l *redlock.Locker) bool {
	s, err := l.Inspect(ctx, "redlock init")
	return err == nil && slices.ContainsFunc(s.Nodes, func(n redlock.NodeStatus) bool { return n.Quarantined })
}

// retire takes nodes out of their list.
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
	did, err := a.change(l.Retire)
	switch {
	case err != nil:
		return err
	case did.Idle:
		fmt.Fprintln(a.stdout, "nothing to do: it is retired already")
	case did.Unsealed:
		fmt.Fprintf(a.stdout, "retired for the prefix %q, for which it had no seal in this database: if clients use this server, they still count its vote, "+
			"so repeat this with their --prefix and database\n", a.flags.Prefix)
	default:
		fmt.Fprintln(a.stdout, "retired: no client counts its vote any more")
	}
	return nil
}
