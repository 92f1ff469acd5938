package change

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file words the advice to retire a node.

// retireStep returns how to retire p: the Go method, or a command that a shell runs as it is. A node's name shows
// neither TLS nor secrets, so the operator has to add those.
func (p *participant) retireStep() string {
	// The name of a Cluster's vote is the Cluster's address, followed by # and a number.
	address, _, _ := strings.Cut(p.set.Names[p.voter().Config().Index], "#")

	// Without the prefix the command might retire another application's locks on that server.
	return diag.ForReader("Locker.Retire", "adding TLS and a password if it needs them: redlock init --retire "+diag.ShellWord(address)+" --prefix "+diag.ShellWord(p.set.Prefix))
}
