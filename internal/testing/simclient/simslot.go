package simclient

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// This file is how the simulated processes find the masters of a Cluster's slots, as fleet
// does: the same views and the same terms, but no goroutines.

const (
	// simLag is how long a deposed master of a slot may go on granting, and within which no
	// failover ends. With the real time no lease of a simTTL would outlive one.
	simLag        = TTL / 10
	simSlotFaults = 12 * time.Second
)

// SlotRun has two slots among three votes, which are moved together.
var SlotRun = sim.Settings{Nodes: 3, Slots: 2, Together: true, Only: sim.Moved, Steady: true}

// Eagerly lets all callers try again soon, whatever they hear.
func Eagerly(g *Simulation) {
	for _, c := range g.clients {
		c.wish = &simWish{}
	}
}

// findSlots makes those votes slots that are.
func (c *simClient) findSlots() {
	c.owners = make([]cluster.BucketOwner, len(c.nodes))
	for i, n := range c.nodes {
		if c.g.Slot(i) {
			n.Votes, n.Lag = len(c.nodes), simLag
		}
	}
}

// firstSeal is what Init writes on a slot.
func (c *simClient) firstSeal(i int) backend.Call {
	n, now := c.nodes[i], c.moment()
	n.Owned(simOwner(0, 1).Epoch, false, now)
	seal := n.About(backend.Seal)
	seal.Value = n.SealOf(n.Spec(), 0, c.g.Nodes[i].Replid())
	n.Complete(&seal, now.Instant)
	return seal
}

func simOwner(server int, epoch int64) cluster.BucketOwner {
	return cluster.BucketOwner{ID: "id" + strconv.Itoa(server), Addr: strconv.Itoa(server), Epoch: epoch}
}

// owner asks the masters who has a slot, until a majority of them has answered.
func (c *simClient) owner(i int, then func(server int, err error)) {
	view := &cluster.View{}
	over := false
	for k := range sim.Masters {
		c.g.Owner(c.id, i, k, func(server int, epoch int64) {
			if over {
				return
			}
			if err := view.Learn(fmt.Sprint("10.0.0.1:", 1+k), clusterNodesOf(k, server, epoch)); err != nil {
				panic(err)
			}
			if !view.Settled() {
				return
			}
			over = true
			o := view.Owners[0]
			server, err := strconv.Atoi(o.ID[2:])
			if err != nil {
				panic(err)
			}
			c.owns(i, simOwner(server, o.Epoch))
			then(server, nil)
		})
	}
	c.after(simTimeout, func() {
		if !over {
			over = true
			then(0, errors.New("no majority of the masters answered"))
		}
	})
}

// owns is the part of bucketDialer.Dial that is about who had the slot before.
func (c *simClient) owns(i int, o cluster.BucketOwner) {
	n, before := c.nodes[i], c.owners[i]
	c.owners[i] = o
	n.Owned(o.Epoch, before.ID == o.ID, c.moment())
	if before.ID != "" && before.ID != o.ID {
		c.g.sometimes["followed a slot to another master"]++
		n.Before.Replaces(node.OldMaster{Addr: before.Addr, ID: before.ID}, o.ID)
		c.inquire(i)
	}
}

// clusterNodesOf is CLUSTER NODES of one master of three, each of which has other slots, too.
// The first slot has the given server.
func clusterNodesOf(myself, server int, epoch int64) (text string) {
	for k := range sim.Masters {
		flags, slots, its := "master", fmt.Sprint(cluster.BucketSlot(k+1)), int64(0)
		if k == myself {
			flags = "myself,master"
		}
		if k == server {
			slots, its = "0 "+slots, epoch
		}
		text += fmt.Sprintf("id%d 10.0.0.1:%d@1 %s - 0 0 %d connected %s\n", k, 1+k, flags, its, slots)
	}
	return text
}

// inCluster makes the answers of a server those of a Cluster's member.
func (c *simClient) inCluster(i int, replies []backend.Reply) {
	if !c.g.Slot(i) {
		return
	}
	for k := range replies {
		if f := replies[k].Facts; f != nil {
			f.Mode = "cluster"
		}
	}
}
