package nodeset

import (
	"context"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file counts the Lockers that use a node, on its server. From that, package hedge tells whether the server is crowded.

// A Locker in use reads the count after firstCount, and then at intervals that double up to ListsEvery, since the first of a fleet
// find few others. So it is counted in each backend.CountPeriod, unless it exits at once.
const firstCount = 500 * time.Millisecond

// countLockers keeps the counts up to date until ctx ends.
func (s *Set) countLockers(ctx context.Context) {
	countedIn := make([]int64, len(s.Voters)) // the period in which this Locker was counted last
	for pause := firstCount; s.Pause(ctx, pause); pause = min(2*pause, ListsEvery) {
		if s.Deployment.Demand.SinceCall(clock.Quick(s.Clock).Mono) > pause {
			continue // after a rest the count would cost a lookup
		}

		nodes, down := s.possibleCrowds()
		for _, i := range down {
			s.Voters[i].RecordMissedCount()
		}
		if len(nodes) == 0 {
			continue
		}

		answers, _ := s.Ask(ctx, nodes, func(i int) backend.Call {
			args := []string{strconv.Itoa(int(backend.CountPeriod.Seconds())), strconv.FormatInt(countedIn[i], 10)}
			return backend.Evaluation{Script: backend.LockersScript, Keys: []string{s.Deployment.ProbesKey + backend.CountSuffix}, Args: args, Outcome: countOutcome}.Call("")
		})

		for _, i := range nodes {
			switch a := &answers[i]; {
			case a.Code == backend.OK:
				period, lockers := a.Reply.Result.List[0], a.Reply.Result.List[1]
				countedIn[i] = period.Integer
				s.Voters[i].RecordLockers(int(lockers.Integer))
			case a.Reply == nil: // a server that refuses the count in time is not overloaded
				s.Voters[i].RecordMissedCount()
			case diag.LacksRight(a.Err): // no count would ever replace an estimate
				s.Voters[i].RecordLockers(0)
			}
		}
	}
}

// possibleCrowds returns the nodes on which to count, and those on which that is impossible now. Of the votes of one
// Cluster, the first stands for all.
func (s *Set) possibleCrowds() (nodes, down []int) {
	seen := make(map[*hedge.Patience]bool)
	for i, v := range s.Voters {
		patience := v.Config().Patience
		switch {
		case seen[patience] || !patience.MayBeCrowded():
		case v.Serves():
			nodes = append(nodes, i)
		default:
			down = append(down, i)
		}
		seen[patience] = true
	}
	return nodes, down
}

func countOutcome(v backend.Value) backend.Code {
	if !v.IsListOf(backend.Integer, backend.Integer) {
		return backend.None
	}
	return backend.OK
}
