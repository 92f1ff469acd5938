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
)

// This file lets an orderly exit finish the deletes of long keys and the undos of records, which nobody else would send.

// deletePoll is how often AwaitLongDeletes looks at the pipelines, and asks a group that is failing over.
const deletePoll = 50 * time.Millisecond

// AwaitLongDeletes waits while long keys that this client has released could block their lock, until ctx ends or the Set is
// closed. It returns the keys that still could.
func (s *Set) AwaitLongDeletes(ctx context.Context) (left []string) {
	since := clock.Quick(s.Clock).Mono - node.DeposedFor // an earlier release has reached the replicas, or the old master took no more
	var atRisk []*groupAtRisk
	for _, w := range s.Groups {
		if len(w.Voter().UndeletedKeys(true, since)) > 0 {
			atRisk = append(atRisk, &groupAtRisk{watch: w})
		}
	}
	if len(s.blockingKeys(atRisk, since)) == 0 {
		return nil // whatever the sentinels say
	}

	// Each group is asked at its own pace, so that late sentinels hold up no other group.
	ctx, stop := context.WithCancel(ctx)
	var asking sync.WaitGroup
	for _, g := range atRisk {
		asking.Go(func() {
			s.followFailover(ctx, g)
			if len(s.blockingKeys(atRisk, since)) == 0 {
				stop()
			}
		})
	}
	for s.Pause(ctx, deletePoll) {
		if len(s.blockingKeys(atRisk, since)) == 0 {
			break
		}
	}

	stop()
	asking.Wait()
	return s.blockingKeys(atRisk, since)
}

// undoSteps is the number of node timeouts for which an exit waits for undos. It allows for a new connection.
const undoSteps = 12

// AwaitUndos waits until a quorum has run the undos of records: at most for undoSteps node timeouts or the max TTL, and
// until isHurried. A record that stays would refuse other hosts for far longer than a lock's key does.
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

// followFailover asks the sentinels of g until g is calm or ctx ends, and makes g follow its new master once a majority
// names it.
func (s *Set) followFailover(ctx context.Context, g *groupAtRisk) {
	var failover sentinel.Failover
	for {
		failover = g.watch.FindFailover(ctx, failover) //mutant:ExitInFailover skip
		if failover == (sentinel.Failover{}) {
			g.noFailover.Store(true)
			return
		}

		if failover.IsShown() { // a lookup among silent sentinels would only hold up the next round
			_ = g.watch.Confirm(ctx, 0) // the next round tries again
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
