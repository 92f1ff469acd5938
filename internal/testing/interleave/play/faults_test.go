//go:build instrumented

package play

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the faults of the storms. All but Break and unlocks by value are within the assumptions of the lock.

// faultSet is what goes wrong in a storm.
type faultSet struct {
	prepare  func(*storm) // runs before the first client connects; may be nil
	inject   func(*storm) // returns when the faults are over
	skews    []float64    // each process draws the skew of its clock from these, if there are any
	tidy     bool         // no process dies and no deleted key comes back, so the clients must delete all their keys
	punctual bool         // nothing is delayed or cancelled, so no waiter may depend on its polls
	cache    bool         // the clients are in cache mode
	deaf     bool         // all wake-ups are lost

	detour       func(*storm, trip, []backend.Call) trip // changes the trip of a batch to node 0; may be nil
	afterBacking func(*storm, backedToken)               // runs on the client's goroutine when a node's answer has counted; may be nil
}

// maxSkew keeps any two clocks within the default drift of 1 %.
const maxSkew = 0.0045

// fenceTolerance is a difference between the nodes' clocks that fencing tokens tolerate.
const fenceTolerance = 350 * time.Millisecond

// faultSets are the values of the flag -faults. "mixed" has most kinds of fault, and so seldom gets to where one of them
// matters. The others aim at one kind.
var faultSets = map[string]faultSet{
	"none":     {inject: (*storm).wait, tidy: true, punctual: true},
	"mixed":    {prepare: (*storm).skewNodes, inject: (*storm).mixFaults, skews: []float64{-maxSkew, 0, maxSkew}},
	"drift":    {prepare: (*storm).speedUpNodes, inject: (*storm).wait, skews: []float64{-maxSkew}},
	"late":     {inject: (*storm).delayMessages, tidy: true},
	"reboot":   {inject: (*storm).rebootAll},
	"rollback": {inject: (*storm).rollBackAll},
	"eviction": {prepare: (*storm).limitMemory, inject: (*storm).evictEverywhere},
	"cache":    {inject: (*storm).evictOften, cache: true},
	"allkeys":  {prepare: (*storm).limitMemory, inject: (*storm).evictLedgers, cache: true},
	"move":     {prepare: (*storm).addReplicas, inject: (*storm).moveAddresses},
	"break":    {inject: (*storm).breakLeases},
	"outage":   {inject: (*storm).cutOffHolders, tidy: true},
	"rolling":  {prepare: (*storm).endStalls, inject: (*storm).restartInTurn},
	"amnesia":  {prepare: (*storm).keepFewNodes, inject: (*storm).forgetTogether},
	"unlock":   {prepare: (*storm).endHolds, inject: (*storm).unlockByValue},

	"setback":       {inject: (*storm).setClocksBack},
	"setback-cache": {inject: (*storm).setClocksBack, cache: true},

	"renewals": {prepare: (*storm).endStalls, inject: (*storm).wait, detour: (*storm).loseRenewals},
	"managed":  {prepare: (*storm).refuseKills, inject: (*storm).refuseChecks, detour: (*storm).delayDeletes},
	"forget":   {prepare: (*storm).endStalls, inject: (*storm).forgetVotes, detour: (*storm).loseAnswers, afterBacking: (*storm).pauseAfterVote},

	"sentinel-cut":     failOver((*storm).addSentinels, (*storm).isolateMaster),
	"sentinel-alone":   failOver((*storm).addSentinels, (*storm).isolateGuardedMaster),
	"sentinel-planned": failOver((*storm).addSentinels, (*storm).switchTwice),
	"sentinel-back":    failOver((*storm).addSentinels, (*storm).switchBack),
	"sentinel-name":    failOver((*storm).addTwin, (*storm).moveName),
	"sentinel-late":    failOver((*storm).addAgedSentinels, (*storm).sealLate),
	"sentinel-other":   failOver((*storm).addSentinels, (*storm).meetStranger),
	"endpoint-cut":     failOver((*storm).addEndpoint, (*storm).isolateMaster),
	"address-cut":      failOver((*storm).addAddress, (*storm).isolateMaster),
	"address-back":     failOver((*storm).addAddress, (*storm).switchBack),
	"endpoint-planned": failOver((*storm).addEndpoint, (*storm).switchTwice),
	"endpoint-back":    failOver((*storm).addEndpoint, (*storm).switchBack),
	"cluster-cut":      failOver((*storm).addCluster, (*storm).isolateMaster),
	"cluster-planned":  failOver((*storm).addCluster, (*storm).switchTwice),
	"cluster-stranger": failOver((*storm).addCluster, (*storm).loseAddress),
	"cluster-name":     failOver((*storm).addCluster, (*storm).misleadToOldMaster),
	"cluster-slots":    failOver((*storm).addCluster, (*storm).moveSlots),

	"shared-endpoint-cut":     shareProbes((*storm).addEndpoint, (*storm).isolateMaster),
	"shared-endpoint-planned": shareProbes((*storm).addEndpoint, (*storm).switchTwice),
	"shared-endpoint-back":    shareProbes((*storm).addEndpoint, (*storm).switchBack),
	"shared-endpoint-move":    shareProbes((*storm).addEndpoint, (*storm).abandonMaster),
	"shared-address-cut":      shareProbes((*storm).addAddress, (*storm).isolateMaster),
	"shared-address-planned":  shareProbes((*storm).addAddress, (*storm).switchTwice),
	"shared-address-move":     shareProbes((*storm).addAddress, (*storm).abandonMaster),

	// These must fail: they test checkLemma, checkWokenInTime and awaitGrant.
	"jump":     {inject: (*storm).stepOneClock},
	"deaf":     {inject: (*storm).wait, punctual: true, deaf: true},
	"headless": failOver((*storm).addSentinels, (*storm).killMaster),
}

// wait lets the callers work.
func (*storm) wait() { interleave.Sleep(2 * stormTTL) }

// drawSkew draws the skew of a new process's clock.
func (s *storm) drawSkew() float64 {
	if len(s.faults.skews) == 0 {
		return 0
	}
	return s.faults.skews[s.rand.IntN(len(s.faults.skews))]
}

// skewNodes lets the nodes' clocks differ, by less than fencing tokens tolerate.
func (s *storm) skewNodes() {
	for _, n := range s.nodes {
		n.SkewClock(s.upTo(fenceTolerance), 1+maxSkew*(2*s.rand.Float64()-1))
	}
}

// speedUpNodes makes keys expire as early as the drift allows.
func (s *storm) speedUpNodes() {
	for _, n := range s.nodes {
		n.DriftClock(1 + maxSkew)
	}
}

// stepOneClock lets the keys of one node expire early. The other nodes still keep rivals out, so only the lemma is broken.
func (s *storm) stepOneClock() {
	for range 10 {
		interleave.Sleep(s.upTo(stormTTL / 2))
		s.nodes[0].StepClock(stormTTL)
	}
}

// delayMessages makes the network lossy. Only the last faults can leave a key that has not expired at the end. So many
// connections are reset then, and the holders release while one node is out of reach.
func (s *storm) delayMessages() {
	s.lossy = true
	interleave.Sleep(s.upTo(2 * stormTTL))
	s.resetOdds = 5
	interleave.Sleep(longestDelay / 2)
	i := s.rand.IntN(len(s.nodes))
	for _, p := range s.processes {
		p.cut[i] = true
	}
	s.endHolds()
	interleave.Sleep(briefHold)
	for _, p := range s.processes {
		p.cut[i] = false
	}
}

// cutOffHolders keeps a holder's process from all nodes, often until its lease has run out and is released.
func (s *storm) cutOffHolders() {
	for range 2 {
		interleave.Sleep(s.upTo(stormTTL))
		p := s.drawProcess()
		if len(s.held) > 0 {
			p = s.held[0].p
		}
		p.cutOff()
		interleave.Sleep(s.upTo(2 * stormTTL))
		clear(p.cut)
	}
}

// cutOff keeps p from all nodes.
func (p *process) cutOff() {
	for i := range p.cut {
		p.cut[i] = true
	}
}

// endStalls leaves the schedule only the order of the goroutines, so that it causes no gap in a holder's refreshes.
func (s *storm) endStalls() { s.s.Calm() }

// restartInTurn restarts one node after another empty. Often a node stops just as the one before it returns.
func (s *storm) restartInTurn() {
	for _, i := range s.rand.Perm(len(s.nodes)) {
		turn := 2*stormTTL/3 + s.upTo(stormTTL/2) // enough to reconnect and to refresh
		down := min(turn, s.upTo(2*turn))
		interleave.Sleep(turn - down)
		s.awaitSettledMutex()
		s.nodes[i].Kill()
		interleave.Sleep(down)
		s.nodes[i].Forget()
	}
	s.wait()
}

// rebootAll restarts all nodes empty. Their clocks then step past the end of the quarantine.
func (s *storm) rebootAll() {
	interleave.Sleep(s.upTo(stormTTL / 2))
	for _, n := range s.nodes {
		n.Forget()
	}
	interleave.Sleep(s.upTo(stormTTL / 2))
	for _, n := range s.nodes {
		n.StepClock(2 * seal.Quarantine(stormTTL))
	}
	s.wait()
}

// setClocksBack restarts all nodes empty, and sets their clocks back by many quarantines during the one that follows. A
// process that starts then has not seen it begin. No node may stay in quarantine for the length of the step.
func (s *storm) setClocksBack() {
	const quarantineKey = backend.QuarantinePrefix + keyPrefix
	quarantine := seal.Quarantine(stormTTL)

	interleave.Sleep(s.upTo(stormTTL / 2))
	for _, n := range s.nodes {
		n.Forget()
	}

	interleave.Sleep(s.upTo(stormTTL))
	for _, n := range s.nodes {
		n.StepClock(-10 * quarantine)
		if s.faults.cache && s.rand.IntN(2) == 0 {
			n.Evict(quarantineKey)
		}
	}
	s.startCaller(s.begin(s.setting()))

	interleave.Sleep(2 * quarantine)
	for i, n := range s.nodes {
		if _, left, _ := n.Get(quarantineKey); left > quarantine {
			s.violated("node %d is in quarantine for another %v", i, left)
		}
	}
}

// rollBackAll replaces all nodes with replicas that have the seal but no lock. No connection breaks.
func (s *storm) rollBackAll() {
	saved := s.snapshots()
	interleave.Sleep(s.upTo(stormTTL))
	for i, n := range s.nodes {
		n.Restore(saved[i])
	}
	s.wait()
}

func (s *storm) limitMemory() {
	for _, n := range s.nodes {
		n.SetMaxMemory(1<<20, "allkeys-lru")
	}
}

// evictEverywhere lets all nodes evict the lock.
func (s *storm) evictEverywhere() {
	interleave.Sleep(s.upTo(stormTTL))
	for _, n := range s.nodes {
		n.Evict(keyPrefix + contested)
	}
	s.wait()
}

// evictOften lets the nodes evict every key that has a TTL, over a lossy network.
func (s *storm) evictOften() {
	s.lossy = true
	for range 40 {
		interleave.Sleep(s.upTo(stormTTL / 10))
		for _, n := range s.nodes {
			if s.rand.IntN(4) > 0 {
				n.EvictAll()
			}
		}
	}
}

// evictLedgers lets all nodes evict the lock and the ledger, and then any of their keys.
func (s *storm) evictLedgers() {
	interleave.Sleep(s.upTo(stormTTL))
	for _, n := range s.nodes {
		n.Evict(keyPrefix + contested)
		n.Evict(backend.LedgerPrefix + keyPrefix)
	}
	for range 20 {
		interleave.Sleep(s.upTo(stormTTL / 5))
		n := s.nodes[s.rand.IntN(len(s.nodes))]
		if keys := n.Keys(); len(keys) > 0 {
			n.Evict(keys[s.rand.IntN(len(keys))])
		}
	}
}

// addReplicas gives each node a replica.
func (s *storm) addReplicas() {
	for _, n := range s.nodes {
		memnode.New("replica", nil).Follow(n, "replica:6379")
	}
}

// moveAddresses leads each address to a promoted replica that lags, and starts a process that has met no other server.
// The old masters keep their connections, and some step down later.
func (s *storm) moveAddresses() {
	s.successors = make(map[*memnode.Node]*memnode.Node)
	for i, old := range s.nodes {
		saved, heir := old.Snapshot(), memnode.New("heir of "+old.Dialer().Node(), nil)
		interleave.Sleep(s.upTo(stormTTL / 5))
		heir.TakeOver(saved)
		s.nodes[i], s.successors[old] = heir, heir
		if s.rand.IntN(3) == 0 {
			interleave.AfterFunc(s.upTo(stormTTL), old.Demote)
		}
	}
	s.startCaller(s.begin(s.setting()))
	interleave.Sleep(seal.Quarantine(stormTTL) + trust.DeposedFor + stormTTL)
}

// breakLeases calls Break on one holder after another. Two may hold the lock then, but a broken lease must not go on.
func (s *storm) breakLeases() {
	for range 5 {
		interleave.Sleep(s.upTo(stormTTL / 2))
		if len(s.held) == 0 {
			continue
		}
		g := s.held[s.rand.IntN(len(s.held))]
		name, token := g.lease.Names()[0], g.lease.Token()
		s.brokenTokens[token] = true
		keys := s.keysToBreak(name, token)
		if s.drawProcess().l.Break(context.Background(), name, token) == nil {
			s.checkStaysBroken(g, keys)
		}
	}
}

// mixFaults makes the network lossy, while faults hit the nodes and the processes.
func (s *storm) mixFaults() {
	s.lossy = true
	s.all.Go(func() {
		for s.sleepUnlessCalm(s.upTo(stormTTL)); !s.calm; s.sleepUnlessCalm(s.upTo(stormTTL)) {
			s.hitProcess(s.drawProcess())
		}
	})
	for range 3 {
		n := s.nodes[s.rand.IntN(len(s.nodes))]
		saved := n.Snapshot()
		interleave.Sleep(s.upTo(2 * stormTTL))
		s.hitNode(n, saved)
	}
	interleave.Sleep(stormTTL)
}

// hitNode injects one fault into n, which may fall back to the data in saved.
func (s *storm) hitNode(n *memnode.Node, saved memnode.Snapshot) {
	switch s.rand.IntN(7) {
	case 0:
		n.Forget()
	case 1:
		n.Flush()
	case 2:
		n.Restore(saved)
	case 3:
		n.Reset()
	case 4:
		s.restart(n)
	case 5:
		n.Restore(saved)
		s.restart(n)
	case 6:
		for _, key := range n.Keys() {
			if s.rand.IntN(2) == 0 {
				n.Delete(key)
			}
		}
		s.restart(n)
	}
}

func (s *storm) restart(n *memnode.Node) {
	n.Kill()
	interleave.Sleep(s.upTo(stormTTL))
	n.Start()
}

// hitProcess replaces p with a process that knows nothing of the nodes, or cuts p off from one node for a while.
func (s *storm) hitProcess(p *process) {
	if s.rand.IntN(3) == 0 {
		p.close()
		s.startCaller(s.begin(s.setting()))
		return
	}
	node := s.rand.IntN(len(s.nodes))
	p.cut[node] = true
	s.sleepUnlessCalm(s.upTo(2 * stormTTL))
	p.cut[node] = false
}
