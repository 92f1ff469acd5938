package nodeset

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// RetryFor is how long a site that must answer is retried before it counts as silent. The time starts when the first
// attempt ends, so there is always a second attempt.
const RetryFor = 2 * time.Second

// AskWithRetries is [Set.AskOf] for a command that needs every answer, and should survive a brief failure of a node. It
// repeats each call for whose answer retry reports true, until there has been no progress for [RetryFor]. A call may
// therefore run more than once. Giving up is no error, so the caller must check the answers. With an error there are
// none.
func (s *Set) AskWithRetries(ctx context.Context, voters []*node.Voter, nodes []int, retry func(*node.Answer) bool, callFor func(i int) backend.Call) ([]node.Answer, error) {
	answers, err := s.AskOf(ctx, voters, nodes, callFor)
	if err != nil {
		return nil, err
	}

	pending := slices.Clone(nodes)
	if nodes == nil {
		for i := range voters {
			pending = append(pending, i)
		}
	}

	for lastProgress := clock.Quick(s.Clock).Mono; ; {
		before := len(pending)
		now := clock.Quick(s.Clock).Mono
		pending = slices.DeleteFunc(pending, func(i int) bool { return !retry(&answers[i]) })
		if len(pending) < before {
			lastProgress = now
		}
		if len(pending) == 0 || now-lastProgress >= RetryFor {
			return answers, nil
		}

		// A call may fail at once, so pause. A shorter pause would notice a recovery sooner, but cost more dials.
		if err := s.Sleep(ctx, RetryFor/20, nil); err != nil {
			return nil, err
		}
		next, err := s.AskOf(ctx, voters, pending, callFor)
		if err != nil {
			return nil, err
		}
		for _, i := range pending {
			answers[i] = next[i]
		}
	}
}
