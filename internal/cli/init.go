package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock"
)

// initCmd declares nodes empty.
type initCmd struct {
	Replace bool     `help:"Change the number of servers, or the max TTL, to those given here. Then nobody gets a new lease for 12 seconds or more." xor:"how"`
	Force   bool     `help:"Do it although there are keys with the prefix. Say so only if none of them is a lock of redlock that somebody holds." xor:"how"`
	Retire  []string `help:"Take this server out of the list for good, although it goes on running. Its vote counts no more." placeholder:"URL" xor:"how" sep:"none"`
}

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
	switch {
	case c.Replace:
		err = l.Reseal(a.ctx)
	case c.Force:
		err = l.InitForce(a.ctx)
	default:
		err = l.Init(a.ctx)
	}
	if errors.Is(err, redlock.ErrQuarantined) {
		fmt.Fprintln(a.stderr, "redlock: notice:", err) // nothing is wrong: the node votes again by itself
		return nil
	}
	if err != nil {
		return err
	}
	// Sealed is not yet ready: who goes on to lock should know.
	if s, err := l.Inspect(a.ctx, "redlock init"); err == nil && slices.ContainsFunc(s.Nodes, func(n redlock.NodeStatus) bool { return n.Quarantined }) {
		fmt.Fprintln(a.stdout, "the nodes are sealed; some abstain from new locks for a while yet: redlock check says how long")
		return nil
	}
	fmt.Fprintln(a.stdout, "the nodes are sealed")
	return nil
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
	if err := l.Retire(a.ctx); err != nil {
		return err
	}
	fmt.Fprintln(a.stdout, "retired: no client counts its vote any more")
	return nil
}
