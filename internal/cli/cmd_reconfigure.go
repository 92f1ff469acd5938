package cli

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// reconfigureCmd moves a deployment to another list of nodes.
type reconfigureCmd struct {
	From []string `help:"All servers of the current list." required:"" placeholder:"URL" sep:"none"`
	To   []string `help:"All servers of the new list. The other flags, such as --list-version, describe the new list." required:"" placeholder:"URL" sep:"none"`
	Gone []string `help:"A server that is permanently shut down, and need not answer." placeholder:"URL" sep:"none"`
	Undo bool     `help:"Return to --from after an unfinished move. The other flags, such as --list-version, then describe the old list."`
}

// Run is called by kong to execute the command.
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
		gone, err = a.nodesIn(c.Gone)
		if err != nil {
			return err
		}
	}

	a.watchPrefixOf(from) // the new list may be empty, or have the seals of other applications

	// The Locker is for the list that shall be active afterwards, which the global flags describe.
	if c.Undo {
		from, to = to, from
	}
	l, err := redlock.New(to, a.options()...)
	if err != nil {
		return err
	}
	defer l.Close()

	move := nodeset.CommandAPIOf(l).Reconfigure
	if c.Undo {
		move = nodeset.CommandAPIOf(l).UndoReconfigure
	}
	outcome, err := a.change(func(ctx context.Context) (change.Outcome, error) { return move(ctx, from, gone) })
	if err != nil {
		return err
	}

	text := "the new list is active: give it to every client, with list version %d; redlock check says how long its nodes stay in quarantine\n"
	switch {
	case c.Undo && outcome.Idle:
		text = "nothing to undo: these nodes show no unfinished move from list version %d\n"
	case c.Undo:
		text = "the old list is active again, with list version %d, which all its clients must use; redlock check says how long its nodes stay in quarantine\n"
	case outcome.Idle:
		text = "nothing to do: the new list is already active, with list version %d\n"
	}
	fmt.Fprintf(a.stdout, text, a.flags.ListVersion)
	return nil
}

// change runs a command that writes seals, prints its warnings of evictions, and returns its outcome.
func (a *app) change(command func(context.Context) (change.Outcome, error)) (change.Outcome, error) {
	ctx, stop := untilSignal(a.ctx)
	defer stop()

	outcome, err := command(ctx)
	for _, warning := range outcome.Evicting {
		fmt.Fprintln(a.stderr, "redlock: warning:", warning)
	}

	// After a signal, keep the command's own error, which says how far the change got. Only "context canceled" is
	// replaced.
	if by, ok := errtype.As[*interrupted](err); ok {
		if by.signal == syscall.SIGINT {
			a.interrupt = groupInterrupted
		}
		cancelled, ended := context.Canceled.Error(), "ended by a signal ("+by.signal.String()+")"
		err = &rewordedError{strings.NewReplacer("redlock: "+cancelled, ended, cancelled, ended).Replace(err.Error()), err}
	}
	return outcome, err
}
