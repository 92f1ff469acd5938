package simclient

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is how the simulated processes follow the masters of Sentinel groups, as
// watch does: the same views and the same follower, but no goroutines.

// simWatch is one client's watch of one group.
type simWatch struct {
	follow sentinel.Follower
	ended  time.Duration // when the last look-up ended…
	err    error         // …in vain
	looked bool          // …if there was one
	out    bool          // one is under way…
	then   []func(error) // …for these

	servers map[string]int // by run_id, where an address leads to them
}

// watchGroups begins to watch those votes that are groups.
func (c *simClient) watchGroups() {
	c.watches = make([]*simWatch, len(c.nodes))
	for i, n := range c.nodes {
		if !c.g.Group(i) {
			continue
		}
		if n.Kind, n.Lag, n.ConfirmationTTL = node.Sentinel, node.DeposedFor, node.ConfirmationTTL; c.g.Endpoint() {
			n.Kind = node.Endpoint
		}
		c.watches[i] = &simWatch{follow: sentinel.Follower{Name: n.Name}, servers: make(map[string]int)}
	}
}

// confirm finds out whether the master of a vote is still the one that is connected.
func (c *simClient) confirm(i int, then func(error)) {
	if !c.g.Slot(i) {
		c.look(i, then)
		return
	}
	asked := c.moment()
	c.lookUp(i, func(o cluster.BucketOwner, err error) {
		switch n := c.nodes[i]; {
		case err != nil:
		case o.ID == c.owners[i].ID:
			n.Pipeline.ConfirmEpoch(o.Epoch, asked, c.moment())
		default:
			n.Pipeline.Drop()
		}
		then(err)
	})
}

// look asks all sentinels of a group at once, until a majority names one master.
func (c *simClient) look(i int, then func(error)) {
	w := c.watches[i]
	if w.then = append(w.then, then); w.out {
		return
	}
	w.out = true
	if c.g.Endpoint() {
		c.identify(i)
		return
	}
	asked, over := c.moment(), false
	view := sentinel.NewView(w.follow.Name, sim.Sentinels)
	end := func(m node.MasterInfo, err error) {
		over = true
		c.found(i, asked, m, err)
	}
	for k := range sim.Sentinels {
		c.g.Ask(c.id, i, k, func(server int, epoch int64, age time.Duration) {
			if over {
				return
			}
			addr := fmt.Sprint("sentinel", k)
			view.Learn(addr, sentinel.Report{ID: addr, Known: true, Master: strconv.Itoa(server), Epoch: epoch, Age: age})
			if m, ok := view.Master(); ok {
				end(m, nil)
			}
		})
	}
	c.after(simTimeout, func() {
		if !over {
			end(node.MasterInfo{}, view.NoMajorityError())
		}
	})
}

// found is the end of a look-up.
func (c *simClient) found(i int, asked clock.Moment, m node.MasterInfo, err error) {
	w, n := c.watches[i], c.nodes[i]
	moved, was := false, w.follow.Now
	if err == nil {
		moved = w.follow.Learn(m)
	}
	w.out, w.looked, w.ended, w.err = false, true, c.moment().Mono, err
	switch {
	case err == nil:
		n.Pipeline.ConfirmMaster(m, moved, asked, c.moment())
		if moved {
			c.g.sometimes["followed to another master"]++
			if n.Kind == node.Endpoint {
				n.Predecessors.Add(node.OldMaster{Addr: was.Addr, ID: was.Addr}, m.Addr)
			} else {
				n.Predecessors.Add(node.OldMaster{Addr: was.Addr, ID: n.RunID()}, "")
			}
			c.inquire(i)
			n.Pipeline.Drop()
		}
	case n.Pipeline.Serves() && n.IsUnconfirmed(c.moment()):
		c.g.sometimes["left a master that no majority names"]++
	default:
		c.g.sometimes["no majority of the sentinels"]++
	}
	then := w.then
	w.then = nil
	for _, do := range then {
		do(err)
	}
}

// inquire asks the old masters themselves whether they are none any more.
func (c *simClient) inquire(i int) {
	n := c.nodes[i]
	for _, old := range n.Predecessors.BeginQueries(c.moment().Instant) {
		server := c.watches[i].server(old.Addr)
		over := false
		end := func(retired bool) {
			if !over {
				over = true
				n.Predecessors.EndQuery(old, retired)
			}
		}
		c.after(simTimeout, func() { end(false) })
		if c.g.Slot(i) {
			c.g.Retired(c.id, i, server, end)
			continue
		}
		c.g.Carry(c.id, func() {
			session, ok := c.g.Connect(c.id, i, server)
			r := make([]backend.Reply, 1)
			if !ok || c.g.Host(session).Exec(session, []backend.Call{{Op: backend.Identify}}, r) != nil {
				return
			}
			c.g.Carry(c.id, func() {
				retired := sentinel.IsRetiredMaster(&r[0], old, c.watches[i].follow.Now.Addr)
				if retired && !over {
					c.g.sometimes["heard that an old master is none any more"]++
				}
				end(retired)
			})
		})
	}
}

// server finds which server of a vote is to be dialled. A look-up that ended just
// now serves.
func (c *simClient) server(i int, then func(server int, err error)) {
	w := c.watches[i]
	if w == nil {
		then(0, nil)
		return
	}
	found := func(err error) {
		if err != nil {
			then(0, err)
			return
		}
		then(w.server(w.follow.Now.Addr), nil)
	}
	now := c.moment()
	if w.looked && now.Mono-w.ended < node.LookupTTL && (w.err != nil || !c.nodes[i].IsUnconfirmed(now)) {
		found(w.err)
		return
	}
	c.look(i, found)
}

// server is which one has that address. A slot's masters have no watch.
func (w *simWatch) server(addr string) int {
	if w != nil {
		if server, ok := w.servers[addr]; ok {
			return server
		}
	}
	server, err := strconv.Atoi(addr)
	if err != nil {
		panic(err)
	}
	return server
}

// dial connects; a dial that takes too long is given up.
func (c *simClient) dial(i int, l *node.Pipeline) {
	over := false
	finish := func(err error) {
		if over {
			return
		}
		over = true
		c.answerAll(l.Dialled(err, nil, c.moment()))
	}
	patience := simTimeout
	if c.watches[i] != nil || c.g.Slot(i) {
		patience += simTimeout // the sentinels, or the other masters, have theirs
	}
	c.after(patience, func() { finish(os.ErrDeadlineExceeded) })
	find := c.server
	if c.g.Slot(i) {
		find = c.owner
	}
	find(i, func(server int, err error) {
		if err != nil {
			finish(err)
			return
		}
		c.g.Carry(c.id, func() {
			if over {
				return
			}
			session, ok := c.g.Connect(c.id, i, server)
			if !ok {
				return
			}
			var err error
			if e := c.g.Host(session).Exec(session, []backend.Call{{Op: backend.Probe}}, make([]backend.Reply, 1)); e != nil {
				err = errors.New("connection refused")
			}
			c.session[i] = session
			finish(err)
		})
	})
}

// host is the server that the client has vote i from, as far as it knows.
func (c *simClient) host(i int) *memnode.Node {
	if s := c.session[i]; s != nil {
		return c.g.Host(s)
	}
	return c.g.Nodes[i]
}

// patience is how long a grant may take after the faults have stopped. Where a majority
// of the votes may forget at once it is two quarantines: while nodes are known to be in
// one nothing is sent to them that would find that they forgot again.
func (g *Simulation) patience() time.Duration {
	q := seal.Quarantine(TTL)
	for i := range g.Nodes {
		switch {
		case g.Group(i):
			return TTL + 2*(q+node.DeposedFor) + 2*time.Second
		case g.Slot(i):
			return TTL + 2*(q+simLag) + 2*time.Second
		}
	}
	return TTL + q + g.apart + 2*time.Second
}

// someGroups stands for one to all of the votes, by the seed.
const someGroups = -1

// CutHolds plays groups that are cut in two, and wants no second holder.
func CutHolds(t *testing.T, alone time.Duration) {
	played, broken, seed, _, grants := PlaySeeds(*FirstSeed, testmain.Share(t, max(*Seeds/10, 1)), CutRun(alone))
	require.Empty(t, broken, "seed %d", seed)
	t.Logf("%d seeds, %d grants, nothing violated", played, grants)
}

// CutBreaks wants one.
func CutBreaks(t *testing.T, alone time.Duration) {
	const budget = 2000
	t.Log(MedianSeeds(func(run int) int {
		from := *FirstSeed + run*budget
		_, broken, seed, _, _ := PlaySeeds(from, budget, CutRun(alone), withoutLemma)
		require.Contains(t, broken, "was promised", "nobody noticed")
		return int(seed) - from + 1
	}))
}

// What follows is groups whose master an address leads to: the simulated processes connect anew to
// see where, as endpoint does.

// identify connects to whatever the address of vote i leads to, and asks which server it is.
func (c *simClient) identify(i int) {
	asked, over := c.moment(), false
	end := func(m node.MasterInfo, err error) {
		if !over {
			over = true
			c.found(i, asked, m, err)
		}
	}
	c.after(simTimeout, func() { end(node.MasterInfo{}, diag.ErrSilent) })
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
			end(node.MasterInfo{Addr: said.Master, Age: said.Age}, err)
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

// What follows is how the simulated processes find the masters of a Cluster's slots, as fleet
// does: the same views and the same terms, but no goroutines.

const (
	// simLag is how long a deposed master of a slot may go on granting, and within which no
	// failover ends. With the real time no lease of a TTL would outlive one.
	simLag        = TTL / 10
	simSlotFaults = 12 * time.Second
)

// Eagerly lets all callers try again soon, whatever they hear.
func Eagerly(g *Simulation) {
	for _, c := range g.clients {
		c.wish.eager, c.idle = true, 1
	}
}

// findSlots makes those votes slots that are.
func (c *simClient) findSlots() {
	c.owners = make([]cluster.BucketOwner, len(c.nodes))
	for i, n := range c.nodes {
		if c.g.Slot(i) {
			n.Kind, n.Votes, n.Lag, n.ConfirmationTTL = node.Bucket, len(c.nodes), simLag, simLag
		}
	}
}

// firstSeal is what Init writes on a slot.
func (c *simClient) firstSeal(i int) backend.Call {
	n, now := c.nodes[i], c.moment()
	n.Pipeline.ConfirmOwner(simOwner(0, 1).Epoch, false, now, now)
	seal := n.SealCall(backend.Seal)
	seal.Value = n.FormatSeal(n.Spec(), 0, c.g.Nodes[i].Replid())
	n.AddTermAndOrigin(&seal, now.Instant)
	return seal
}

func simOwner(server int, epoch int64) cluster.BucketOwner {
	return cluster.BucketOwner{ID: "id" + strconv.Itoa(server), Addr: strconv.Itoa(server), Epoch: epoch}
}

// owner finds the server that a slot's pipeline is to dial.
func (c *simClient) owner(i int, then func(server int, err error)) {
	asked := c.moment()
	c.lookUp(i, func(o cluster.BucketOwner, err error) {
		if err != nil {
			then(0, err)
			return
		}
		c.owns(i, o, asked)
		then(c.watches[i].server(o.Addr), nil)
	})
}

// lookUp asks the masters who has a slot, until a majority of them has answered.
func (c *simClient) lookUp(i int, then func(cluster.BucketOwner, error)) {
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
			if !view.HasMajority() {
				return
			}
			over = true
			o := view.Owners[0]
			server, err := strconv.Atoi(o.ID[2:])
			if err != nil {
				panic(err)
			}
			then(simOwner(server, o.Epoch), nil)
		})
	}
	c.after(simTimeout, func() {
		if !over {
			over = true
			then(cluster.BucketOwner{}, errors.New("no majority of the masters answered"))
		}
	})
}

// owns is the part of bucketDialer.Dial that is about who had the slot before.
func (c *simClient) owns(i int, o cluster.BucketOwner, asked clock.Moment) {
	n, before := c.nodes[i], c.owners[i]
	c.owners[i] = o
	n.Pipeline.ConfirmOwner(o.Epoch, before.ID == o.ID, asked, c.moment())
	if before.ID != "" && before.ID != o.ID {
		c.g.sometimes["followed a slot to another master"]++
		n.Predecessors.Add(node.OldMaster{Addr: before.Addr, ID: before.ID}, o.ID)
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
