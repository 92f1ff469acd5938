package cli

import (
	"fmt"

	"github.com/redlock-go/redlock"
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
	if c.Undo {
		if err := l.UndoReconfigure(a.ctx, from, gone...); err != nil {
			return err
		}
		fmt.Fprintf(a.stdout, "the old list is in force again, with list version %d, which all its clients have to have; redlock check says how long its nodes abstain\n", a.flags.ListVersion)
		return nil
	}
	if err := l.Reconfigure(a.ctx, from, gone...); err != nil {
		return err
	}
	fmt.Fprintf(a.stdout, "the new list is in force: give it to every client, with list version %d; redlock check says how long its nodes abstain\n", a.flags.ListVersion)
	return nil
}
