package nodeset

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// This file lets an orderly exit finish the deletes of long keys and the undos of records, which nobody else would send.

// deletePoll is how often AwaitLongDeletes looks at the pipelines, and asks a group that is failing over.
const deletePoll = 50 * time.Millisecond

// AwaitLongDeletes waits while long keys that this client has released could block their lock: for at most the max TTL, and
// until ctx ends or the Set is closed. It returns the keys that still could.
func (s *Set) AwaitLongDeletes(ctx context.Context) (left []string) {
	ctx, cancel := context.WithTimeout(ctx, s.MaxTTL)
	defer cancel()
	since := clock.Quick(s.Clock).Mono - node.DeposedFor // an earlier release has reached the replicas, or the old master took no more
	var doubted []doubtedGroup
	for _, w := range s.Groups {
		if len(w.Voter().UndeletedKeys(true, since)) > 0 {
			doubted = append(doubted, doubtedGroup{watch: w})
		}
	}
	if len(s.blockingKeys(doubted, since)) == 0 {
		return nil // whatever the sentinels say
	}
	for {
		doubted = askSentinels(ctx, doubted)
		left = s.blockingKeys(doubted, since)
		if len(left) == 0 || !s.Pause(ctx, deletePoll) {
			return left
		}
	}
}

// undoSteps is the number of node timeouts for which an exit waits for undos. It allows for a new connection.
const undoSteps = 12

// AwaitUndos waits until a quorum has run the undos of records, but at most for undoSteps node timeouts. A record that stays
// would refuse other hosts for far longer than a lock's key does.
func (s *Set) AwaitUndos() {
	for start := time.Now(); time.Since(start) < undoSteps*s.Timeout && !s.hasQuorumUndone(); {
		time.Sleep(time.Millisecond) // polls local state only
	}
}

func (s *Set) hasQuorumUndone() bool {
	done := 0
	for _, v := range s.Voters {
		if !v.HasOpenUndo() {
			done++
		}
	}
	return done >= s.Majority
}

// doubtedGroup is a Sentinel group whose next master may lack recent releases.
type doubtedGroup struct {
	watch    *sentinel.Watch
	failover sentinel.Failover // zero until its sentinels have been asked
}

// askSentinels returns those of the groups that may be failing over, and makes them follow their new master once a majority
// names it. It changes the slice.
func askSentinels(ctx context.Context, groups []doubtedGroup) []doubtedGroup {
	isCalm := func(g doubtedGroup) bool { return g.failover == sentinel.Failover{} }
	var asked sync.WaitGroup
	for i := range groups {
		asked.Go(func() {
			g := &groups[i]
			g.failover = g.watch.FindFailover(ctx, g.failover) //mutant:ExitInFailover skip
			if g.failover.IsShown() {                          // a lookup among silent sentinels would only hold up the other groups
				_ = g.watch.Confirm(ctx, 0) // the next round tries again
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(groups, isCalm)
}

// blockingKeys returns, sorted, the released keys that some node may still have, unless a quorum is up and free of them.
func (s *Set) blockingKeys(doubted []doubtedGroup, since time.Duration) []string {
	undeleted, all := make([]map[string]bool, len(s.Voters)), make(map[string]bool)
	for i, v := range s.Voters {
		failsOver := slices.ContainsFunc(doubted, func(g doubtedGroup) bool { return g.watch.Voter() == v })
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

type leftLocksKey struct{}

// WithLeftLocks returns a context with which Locker.Shutdown passes the names of the locks that it leaves blocked to report,
// and does not log them. The command words that itself.
func WithLeftLocks(ctx context.Context, report func(names []string)) context.Context {
	return context.WithValue(ctx, leftLocksKey{}, report)
}

// LeftLocksReporter returns the function of WithLeftLocks, or nil.
func LeftLocksReporter(ctx context.Context) func(names []string) {
	report, _ := ctx.Value(leftLocksKey{}).(func([]string))
	return report
}
