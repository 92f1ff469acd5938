package cli

import (
	"fmt"

	"github.com/alecthomas/kong"
)

// This file keeps demo, bench and chaos away from servers that the user has not named on the command line.

// given returns the flags that appear on the command line, as opposed to those set by a variable or a default.
func given(parsed *kong.Context) map[string]bool {
	on := make(map[string]bool)
	for _, p := range parsed.Path {
		if p.Flag != nil && !p.Resolved {
			on[p.Flag.Name] = true
		}
	}
	return on
}

// chooseServers decides between *n self-hosted servers and the user's nodes, and clears the choice that does not apply.
// The user's nodes get load or faults only with an explicit --nodes, since REDLOCK_NODES may be set for other commands.
func (a *app) chooseServers(n *int) error {
	hosted := a.given["self-hosted"]
	nodes := a.given["nodes"]
	switch {
	case hosted && nodes:
		return &usageError{"--self-hosted and --nodes cannot be used together"}
	case nodes:
		*n = 0 // overrides REDLOCK_SELF_HOSTED
	case len(a.flags.Nodes) > 0: // the nodes come from REDLOCK_NODES
		a.flags.Nodes = nil
		if !hosted {
			fmt.Fprintln(a.stderr, `redlock: notice: the servers in REDLOCK_NODES are not used; to use them, pass --nodes "$REDLOCK_NODES"`)
		}
	}
	return nil
}
