package nodeset

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file lets Shutdown and Close wait for two kinds of clean-up, which nobody else would send after the exit. One is
// the delete of a long key, whose TTL exceeds the max TTL. The other is an undo: the withdrawal of a run record or a
// crash marker, as by a call that got no lease.

// deletePoll is how often AwaitLongDeletes looks at the pipelines, and asks a group that is failing over.
const deletePoll = 50 * time.Millisecond

// AwaitLongDeletes waits while long keys that this client has released could block their lock, until ctx ends or the Set is
// closed. It returns the keys that still could.
func (s *Set) AwaitLongDeletes(ctx context.Context) (left []string) {
	// A failover can bring back a key that only the old master has deleted. That concerns only recent releases: an
	// earlier one has reached the replicas, or the old master had stopped taking writes.
	since := clock.Quick(s.Clock).Mono - trust.DeposedFor
	var atRisk []*groupAtRisk
	for _, w := range s.Groups {
		// With true, the keys that were released since then count as undeleted, as they do during a failover.
		if len(w.Voter().UndeletedKeys(true, since)) > 0 {
			atRisk = append(atRisk, &groupAtRisk{watch: w})
		}
	}

	// So far every such group counts as failing over. If no key blocks even then, the sentinels need not be asked.
	if len(s.blockingKeys(atRisk, since)) == 0 {
		return nil
	}

	// Each group is asked at its own pace, so that late sentinels hold up no other group.
	ctx, stop := context.WithCancel(ctx)
	var asking sync.WaitGroup
	for _, g := range atRisk {
		asking.Go(func() {
			s.followFailover(ctx, g)
			if len(s.blockingKeys(atRisk, since)) == 0 { // do not wait for the next poll
				stop()
			}
		})
	}

	// The pipelines send the deletes by themselves.
	for s.Pause(ctx, deletePoll) {
		if len(s.blockingKeys(atRisk, since)) == 0 {
			break
		}
	}

	stop()
	asking.Wait()
	return s.blockingKeys(atRisk, since)
}

// BeginExit ends the nodes' patience with late connections. What the Locker owes them must be sent now, or never.
func (s *Set) BeginExit() {
	s.Deployment.Demand.RecordExit()
	for _, v := range s.Voters {
		v.Config().Patience.Hurry()
	}
}

// An exit waits for a second connection for putOffSteps node timeouts. minPutOffTime allows for the pause before it.
const (
	putOffSteps   = 4
	minPutOffTime = time.Second
)

// AwaitPutOffDeletes waits briefly while deletes that a quorum needs wait for second connections to crowded servers. A quiet
// server has had those connections long since. isHurried is as for AwaitUndos.
func (s *Set) AwaitPutOffDeletes(isHurried func() bool) {
	blocksQuorum := func() bool {
		others := slices.DeleteFunc(slices.Clone(s.Voters), (*node.Voter).HasPutOffDeletes)
		return len(others) < s.Majority
	}

	end := time.Now().Add(max(putOffSteps*s.Timeout, minPutOffTime))
	for time.Now().Before(end) && !isHurried() && blocksQuorum() {
		time.Sleep(time.Millisecond) // polls local state only
	}
}

// undoSteps is the number of node timeouts for which an exit waits for undos. It allows for a new connection.
const undoSteps = 12

// AwaitUndos waits until a quorum has run the undos of records: at most for undoSteps node timeouts or the max TTL, and
// until isHurried reports that a Shutdown has run out of time. A record that stays would refuse other hosts for far
// longer than a lock's key does.
func (s *Set) AwaitUndos(isHurried func() bool) {
	end := time.Now().Add(min(undoSteps*s.Timeout, s.MaxTTL))
	for time.Now().Before(end) && !isHurried() && len(s.OpenUndos()) > 0 {
		time.Sleep(time.Millisecond) // polls local state only
	}
}

// OpenUndos returns, sorted, the keys of the locks with a record whose undo no quorum has run.
func (s *Set) OpenUndos() []string {
	lacking := make(map[string]int)
	for _, v := range s.Voters {
		for key := range v.OpenUndos() {
			lacking[key]++
		}
	}

	maps.DeleteFunc(lacking, func(_ string, nodes int) bool { return len(s.Voters)-nodes >= s.Majority })
	return slices.Sorted(maps.Keys(lacking))
}

// groupAtRisk is a Sentinel group whose next master may lack recent releases.
type groupAtRisk struct {
	watch      *sentinel.Watch
	noFailover atomic.Bool // its sentinels have ruled a failover out
}

// followFailover asks the sentinels of g until they rule a failover out or ctx ends. It makes g follow its new master
// once a majority names it.
func (s *Set) followFailover(ctx context.Context, g *groupAtRisk) {
	var failover sentinel.Failover
	for {
		// At first only one sentinel knows of a failover, while the old master still answers the releases.
		failover = g.watch.FindFailover(ctx, failover) //mutant:ExitInFailover skip
		if failover == (sentinel.Failover{}) {
			g.noFailover.Store(true)
			return
		}

		// The deletes are sent again once the voter has the new master. If no sentinel has shown the failover, too
		// many are silent to rule it out, and a lookup would only hold up the next round.
		if failover.IsShown() {
			_ = g.watch.Confirm(ctx, 0) // the timeout is unused; after an error the next round tries again
		}
		if !s.Pause(ctx, deletePoll) {
			return
		}
	}
}

// blockingKeys returns, sorted, the released keys that some node may still have, unless a quorum is up and free of them.
func (s *Set) blockingKeys(atRisk []*groupAtRisk, since time.Duration) []string {
	undeleted := make([]map[string]bool, len(s.Voters))
	all := make(map[string]bool)
	for i, v := range s.Voters {
		failsOver := slices.ContainsFunc(atRisk, func(g *groupAtRisk) bool { return g.watch.Voter() == v && !g.noFailover.Load() })
		undeleted[i] = v.UndeletedKeys(failsOver, since)
		maps.Copy(all, undeleted[i])
	}

	// A node that is down cannot vote for the next holder, so it does not help that it lacks the key.
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool {
		free := 0
		for i, v := range s.Voters {
			if !undeleted[i][key] && !v.ForKey(key).IsDown() {
				free++
			}
		}
		return free >= s.Majority
	})
}
