package node

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is about servers whose INFO hides what a vote rests on, as some services' do. What
// is not shown is unknown, and never harmless.

// HiddenReplid stands for the replication id of a server that shows none. It says nothing of
// a restart, so it will do for best effort alone.
const HiddenReplid = "hidden"

// readIdentities makes of what the server says of itself what a seal is to name.
func (l *Pipeline) readIdentities() {
	for i := range l.Replies {
		if c := &l.Calls[i]; c.Op == backend.Check || c.Op == backend.Hello {
			l.N.assume(&l.Replies[i])
			l.N.addEvictions(c, &l.Replies[i])
		}
	}
}

// assume fills in what a server hides, where best effort is all that was asked for.
func (n *State) assume(r *backend.Reply) {
	if n.Deployment.Mode != seal.BestEffort {
		return
	}
	if r.Roleless {
		r.Master = true
	}
	if r.Master && r.Replid == "" {
		r.Replid = HiddenReplid
	}
}

// hides is the error of a server whose INFO lacks a field.
func (n *State) hides(field, without string) error {
	return diag.Wrong("node "+n.Name, "", "shows no "+field+" in INFO (as Redis Cloud, Redis Enterprise, Azure Managed Redis or Upstash), without which "+without+"; "+
		"lock on a server that shows it, or with best effort, which lets two hold a name after a restart or a failover (WithBestEffort, --best-effort)")
}
