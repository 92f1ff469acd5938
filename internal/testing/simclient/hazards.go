package simclient

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is runs in which a deployment has a past: masters that come back as themselves,
// lists and settings that were others, data that is older than they are.

// seal writes a seal on a node, as if it had been there for ever.
func (g *Simulation) seal(node int, s seal.Spec) {
	n, w := g.Nodes[node], g.clients[0].deployment
	var r [1]backend.Reply
	stands, _, _ := n.Get(w.SealKey)
	call := backend.Call{
		Op: backend.Seal, Value: s.Text(0, n.Replid()),
		SealKeys:  backend.SealKeys{SealKey: w.SealKey, QuarantineKey: w.QuarantineKey},
		SealWrite: backend.SealWrite{Expect: stands},
	}
	if err := n.Exec(n.NewSession(), []backend.Call{call}, r[:]); err != nil || r[0].Code != backend.OK {
		panic("a node was not sealed")
	}
}
