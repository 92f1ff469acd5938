package simclient

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// This file is groups whose master an address leads to: the simulated processes connect anew to
// see where, as endpoint does.

// identify connects to whatever the address of vote i leads to, and asks which server it is.
func (c *simClient) identify(i int) {
	asked, over := c.moment(), false
	end := func(m node.Named, err error) {
		if !over {
			over = true
			c.found(i, asked, m, err)
		}
	}
	c.after(simTimeout, func() { end(node.Named{}, diag.ErrSilent) })
	c.g.Carry(c.id, func() {
		server := c.g.Leads(c.id, i)
		session, ok := c.g.Connect(c.id, i, server)
		r := make([]backend.Reply, 1)
		if !ok || c.g.Host(session).Exec(session, []backend.Call{{Op: backend.Identify}}, r) != nil {
			return
		}
		c.g.Carry(c.id, func() {
			said, err := sentinel.ReadIdentity(&r[0])
			if err != nil {
				c.g.sometimes["a replica was silent, or it is one"]++
			}
			c.watches[i].servers[said.Master] = server
			end(node.Named{Addr: said.Master, Age: said.Age}, err)
		})
	})
}

// EndpointRun has votes whose address fails over. Their masters take writes however long they
// are without a replica.
func EndpointRun(set sim.Settings) sim.Settings {
	set.Endpoint, set.Alone = true, 0
	return set
}

// BackRun has three votes, and addresses that lead back to masters that were replaced.
var BackRun = sim.Settings{Nodes: 3, Groups: 2, Only: sim.Flapped, Steady: true, Together: true}
