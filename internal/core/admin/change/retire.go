package change

import (
	"regexp"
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
	return diag.ForReader("Locker.Retire", "adding TLS and a password if it needs them: redlock init --retire "+shellWord(address)+" --prefix "+shellWord(p.set.Prefix))
}

var plainWord = regexp.MustCompile(`^[\w+,./:=@-]+$`)

// shellWord quotes text if a shell would not read it as one word.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
