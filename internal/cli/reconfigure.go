package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// reconfigureCmd moves a deployment to another list of nodes.
type reconfigureCmd struct {
	From []string `help:"All servers of the list that is in force." required:"" placeholder:"URL" sep:"none"`
	To   []string `help:"All servers of the new list. The other flags, such as --list-version, are those of the new list." required:"" placeholder:"URL" sep:"none"`
	Gone []string `help:"A server that is shut down for good, and need not answer." placeholder:"URL" sep:"none"`
	Undo bool     `help:"Go back to --from, after a move that was not finished. The other flags, such as --list-version, are then those of --from."`
}

// Run is for kong.
func (c *reconfigureCmd) Run(a *app) error {
	from, err := a.nodesIn(c.From)
	if err != nil {
		return err
	}
	to, err := a.nodesIn(c.To)
	if err != nil {
		return err
	}
	var gone []redlock.Node
	if len(c.Gone) > 0 {
		if gone, err = a.nodesIn(c.Gone); err != nil {
			return err
		}
	}
	if c.Undo {
		from, to = to, from
	}
	l, err := redlock.New(to, a.options()...)
	if err != nil {
		return err
	}
	defer l.Close()
	move := l.Reconfigure
	if c.Undo {
		move = l.UndoReconfigure
	}
	did, err := a.change(func(ctx context.Context) error { return move(ctx, from, gone...) })
	if err != nil {
		return err
	}
	text := "the new list is in force: give it to every client, with list version %d; redlock check says how long its nodes abstain\n"
	switch {
	case c.Undo && did.Idle:
		text = "nothing to undo: these nodes show no unfinished move from list version %d\n"
	case c.Undo:
		text = "the old list is in force again, with list version %d, which all its clients have to have; redlock check says how long its nodes abstain\n"
	case did.Idle:
		text = "nothing to do: the new list is in force already, with list version %d\n"
	}
	fmt.Fprintf(a.stdout, text, a.flags.ListVersion)
	return nil
}

// change runs a command that writes seals, and returns what that did. A signal ends the command with
// its own error, which says where things stand.
func (a *app) change(command func(context.Context) error) (did nodeset.Outcome, err error) {
	ctx, stop := untilSignal(a.ctx)
	defer stop()
	err = command(nodeset.WithOutcome(ctx, &did))
	if by, ok := errors.AsType[*interrupted](err); ok {
		if by.signal == syscall.SIGINT {
			a.interrupt = heardByAll
		}
		err = &retoldError{strings.Replace(err.Error(), "redlock: "+context.Canceled.Error(), "ended by a signal ("+by.signal.String()+")", 1), err}
	}
	return did, err
}
