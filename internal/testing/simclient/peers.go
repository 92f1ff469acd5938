package simclient

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// This file is how the simulated processes ask the servers of a group or a shard after a failover, as node.AskPeers does,
// but without goroutines.

// askPeers runs a round of an inquiry: it asks the master, and then each of the others and the master again.
func (c *simClient) askPeers(i int, then func(node.Peers)) {
	addr := c.owners[i].Addr
	if w := c.watches[i]; w != nil {
		addr = w.follow.Now.Addr
	}
	master := c.watches[i].server(addr)
	c.describe(i, master, func(first backend.Reply) {
		peers := node.Peers{Master: first}
		var ask func(server int)
		ask = func(server int) {
			switch listed := slices.Contains(first.Values, sim.Addr(server)); {
			case server == c.g.Servers(i):
				then(peers)
			case server == master, c.nodes[i].Kind == node.Sentinel && !listed:
				ask(server + 1)
			default:
				c.compare(i, server, master, func(r node.Peer) {
					peers.Others = append(peers.Others, r)
					ask(server + 1)
				})
			}
		}
		ask(0)
	})
}

// compare asks a server, and then the master for its clock.
func (c *simClient) compare(i, server, master int, then func(node.Peer)) {
	c.describe(i, server, func(other backend.Reply) {
		c.describe(i, master, func(heir backend.Reply) {
			r := node.Peer{Reply: other, Behind: clock.Longest}
			if other.Time > 0 && heir.Time > 0 && heir.Replid == other.Replid {
				r.Behind = time.Duration(heir.Time-other.Time) * time.Microsecond
			}
			then(r)
		})
	})
}

// describe asks one server. The reply is zero if none comes in time.
func (c *simClient) describe(i, server int, then func(backend.Reply)) {
	over := false
	end := func(r backend.Reply) {
		if !over {
			over = true
			then(r)
		}
	}
	c.after(simTimeout, func() { end(backend.Reply{}) })
	c.g.Describe(c.id, i, server, node.IdentifyCalls(), end)
}

// Runs with planned failovers, of three groups, in which nothing befalls the network or the clients. In LaggingRun the
// new master often lacks a lock.
var (
	HandoverRun = sim.Settings{Nodes: 3, Groups: 3, Alone: node.DeposedFor, Everyday: true, Steady: true, Only: sim.Planned}
	LaggingRun  = sim.Settings{Nodes: 3, Groups: 3, Alone: node.DeposedFor, Everyday: true, Steady: true, Only: sim.Planned, Lagging: true}
)

// The ways in which a node pauses for less than a whole quarantine.
const (
	spared    = "went on after a backup"
	calm      = "waited for no old master after an eviction"
	shortened = "shortened a quarantine on the old master's word"
	ended     = "ended a quarantine after a handover"
)

// countCut records which of them a Seal shows that was written on vote i.
func (g *Simulation) countCut(i int, c *backend.Call) {
	if !g.Group(i) && !g.Slot(i) {
		return
	}
	switch origin := strings.Split(c.Origin, "|"); {
	case c.Shortens && c.TTL == 0:
		g.sometimes[ended]++
	case c.Shortens:
		g.sometimes[shortened]++
	case c.TTL == clock.CeilMillis(seal.Quarantine(TTL)):
		g.sometimes[calm]++
	case c.Value == c.Expect && len(origin) > 2 && !strings.Contains(c.Value, origin[2]): // it names a newer replication id
		g.sometimes[spared]++
	}
}
