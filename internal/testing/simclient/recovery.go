package simclient

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// ballot is the Sink that keeps each node's last answer to an acquire.
type ballot []node.Answer

func (b ballot) Answered(k *node.Call, a *node.Answer) {
	b[k.Node] = node.Answer{Vote: a.Vote, Err: a.Err}
}

// regainVotes ends all processes but the oldest, and requires that its acquires alone get every node to vote. The
// progress checks cannot show that: a quorum is enough for them, and one client seals what another has left.
func (g *Simulation) regainVotes() {
	running := g.running()
	at := slices.IndexFunc(running, func(c *simClient) bool { return !c.foreign })
	if at < 0 {
		return
	}
	c := running[at]
	for _, other := range slices.Delete(running, at, at+1) {
		g.End(other.id)
	}
	answers := make(ballot, len(c.nodes))
	for end := g.Now() + g.patience(); g.Broken == ""; {
		id := fmt.Sprint(c.id, "-regain-", g.Now())
		token := &node.Token{Key: "lock:" + id, ID: id, Sent: make([]bool, len(c.nodes))}
		g.For(c.id, 0, func() {
			for i := range c.nodes {
				c.submit(i, &node.Call{Op: backend.Acquire, Token: token, TTL: TTL, Sink: answers})
			}
		})
		g.Run(g.Now() + TTL/2)
		i := slices.IndexFunc(answers, func(a node.Answer) bool { return a.Vote != vote.Granted })
		if i < 0 {
			return
		}
		if g.Now() > end {
			g.Violated("no progress: node %d does not vote again for client %d: %v", i, c.id, answers[i].Err)
			return
		}
	}
}
