package check

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// checkClocks reports clocks that are far from ours or from each other. A node reads its clock at some point between
// request and reply, so only an offset that the round trip cannot explain is a finding. The nodes are asked again,
// since the time of Check's first request includes connecting and waiting for silent nodes.
func checkClocks(ctx context.Context, s *nodeset.Set, reports []Report, nodes []int) {
	sent := clock.Read(s.Clock)
	answers, _ := s.Ask(ctx, nodes, func(int) backend.Call { return s.About(backend.Hello) }) // errors are also in the answers
	took := clock.Read(s.Clock).Mono - sent.Mono

	var offsets []time.Duration
	for _, i := range nodes {
		a := &answers[i]
		if a.Err != nil {
			reports[i].addUnchecked(ctx, "its clock", a.Err)
			continue
		}

		// Assume that the node read its clock halfway, which is wrong by at most took/2.
		offset := time.Duration(a.Reply.Facts.Time)*time.Microsecond - sent.Wall - took/2
		offsets = append(offsets, offset)
		if offset.Abs()-took/2 > 10*time.Second {
			reports[i].add(Warning, fmt.Sprintf("its clock is %v from this machine's", offset.Round(time.Millisecond)), "synchronize both clocks with NTP")
		}
	}
	if len(offsets) == 0 {
		return
	}

	// Two offsets may be wrong in opposite directions, so their difference is uncertain by all of took.
	if spread := slices.Max(offsets) - slices.Min(offsets); spread-took > time.Second {
		what := fmt.Sprintf("the nodes' clocks are %v apart", spread.Round(time.Millisecond))
		// A lease with a fencing token applies the same limit (token/proposal.go).
		if most := s.Deployment.Quarantine / 4; spread > most {
			what += fmt.Sprintf(", and a node that is more than %v from the median does not vote on fencing tokens", most.Round(time.Millisecond))
		}
		reports[0].add(Warning, what, "synchronize every server with NTP; never step a clock while locks are held")
	}
}
