package cli

import (
	"fmt"

	"github.com/alecthomas/kong"
)

// given are the flags that stand on the command line, not those that a variable
// or a default set.
func given(parsed *kong.Context) map[string]bool {
	on := make(map[string]bool)
	for _, p := range parsed.Path {
		if p.Flag != nil && !p.Resolved {
			on[p.Flag.Name] = true
		}
	}
	return on
}

// chooseServers settles between servers of our own, n of them, and the user's nodes. Those
// get load or faults, which somebody has to ask for: REDLOCK_NODES may be there for other
// commands.
func (a *app) chooseServers(n *int) error {
	switch hosted, nodes := a.given["self-hosted"], a.given["nodes"]; {
	case hosted && nodes:
		return &usageError{"--self-hosted and --nodes cannot be used together"}
	case nodes:
		*n = 0
	case len(a.flags.Nodes) > 0:
		a.flags.Nodes = nil
		if !hosted {
			fmt.Fprintln(a.stderr, `redlock: notice: the servers in REDLOCK_NODES are not used; to use them, pass --nodes "$REDLOCK_NODES"`)
		}
	}
	return nil
}
