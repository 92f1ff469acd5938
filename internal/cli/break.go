package cli

import (
	"fmt"
)

// breakCmd frees a name from one holder.
type breakCmd struct {
	Name  string `arg:"" help:"The name to free."`
	Token string `help:"The holder's token. redlock inspect NAME shows it." required:"" placeholder:"T"`
	Yes   bool   `help:"Do it. A holder that still works finds out with its next renewal, some seconds later."`
}

// Run is for kong.
func (c *breakCmd) Run(a *app) error {
	if !c.Yes {
		return &usageError{fmt.Sprintf("would free %q from the holder with token %s, whose work may still go on; say --yes to do it", c.Name, c.Token)}
	}
	l, err := a.locker()
	if err != nil {
		return err
	}
	defer l.Close()
	if err := l.Break(a.ctx, c.Name, c.Token); err != nil {
		return err
	}
	fmt.Fprintf(a.stdout, "%s: that holder does not have it any more\n", c.Name)
	return nil
}
