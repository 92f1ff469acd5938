package redlock

import (
	"context"
	"database/sql/driver"
	"errors"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// Fence is a number that every grant of a name has, and that rises strictly in the
// order of the grants: above zero and below 2^53. A resource that remembers the
// highest one that it saw, and refuses what comes with a lower one, is safe from a
// holder that was paused past the end of its lease. It is zero without WithFencing.
type Fence uint64

// Value makes the fence an argument of database/sql, as an int64.
func (f Fence) Value() (driver.Value, error) {
	if f >= 1<<53 {
		return nil, &ConfigError{"fence", strconv.FormatUint(uint64(f), 10), "must be below 2^53; take the one that Lease.Fence gives"}
	}
	return int64(f), nil
}

// ErrClockSpread means that the clocks of the nodes, or a name's counters on them, are too far apart
// for a fence. Found in the chain of an [ErrNoQuorum].
var ErrClockSpread = fencing.ErrClockSpread

// fenceBlock is how many numbers a grant takes: its own, and one for every
// hand-over that may follow inside the process.
const fenceBlock = maxHandOvers + 1

// fenceState is the fence of an attempt, and the second round that it may need.
type fenceState struct {
	fencing.Attempt
	asks []bool // whom the write-back goes to: where the lock is ours, or may yet be…
	back round  // …and what they say
}

// fences lets an attempt on n nodes ask for a fence.
func (s *leaseState) fences(n int, quarantine time.Duration) {
	s.fence = &fenceState{Attempt: fencing.NewAttempt(n, backend.FencePrefix+s.Key, fenceBlock, s.ttl, quarantine)}
	s.Proposal = &s.fence.Proposal
}

// weigh takes a node's vote in a round with a fence. Which votes count is seen from
// all of them: a node whose clock or counter is far from the others' has none.
func (s *leaseState) weigh(i int, v vote.Vote, a *node.Answer) verdict {
	if s.round.outcome != granted {
		s.fence.Heard(i, v, a) // also in a round that lost: one that was split may go on
	}
	if s.round.outcome != undecided {
		return s.round.cast(i, v)
	}
	return s.recount(false)
}

// recount says where the round stands.
func (s *leaseState) recount(final bool) verdict {
	return s.round.recast(s.fence.Votes(final, func(i int, why error) { s.nodes[i].err = why }))
}

// settle finds the fence of an attempt that a majority granted. What a majority gave
// alike stands on a majority already; else the highest has to be written back to one
// before the lease is anybody's, and settle is false: without that the next holder,
// over another majority, may get a lower one (hazard H35).
func (s *leaseState) settle() bool {
	f := s.fence
	if f == nil || f.Settle(s.round.votes, s.round.need) {
		return true
	}
	f.back = newRound(len(s.nodes), nil)
	f.back.need = s.round.need
	f.asks = make([]bool, len(s.nodes))
	for i, v := range s.round.votes {
		if f.asks[i] = v == vote.Granted || v == vote.Pending; !f.asks[i] {
			f.back.cast(i, vote.Failed)
		}
	}
	return false
}

// expire is the node timeout of an acquire.
func (s *leaseState) expire() {
	if s.fence != nil {
		s.recount(true)
	}
	s.round.expire()
}

// raised takes a node's answer to the write-back.
func (s *leaseState) raised(i int, a *node.Answer) verdict {
	f := s.fence
	v := vote.Failed
	switch {
	case a.Code == backend.Mine:
		v = vote.Granted
	case s.phase != phaseAcquiring:
	case a.Code == backend.Ahead:
		s.nodes[i].err = f.TooFarAhead()
	case a.Err != nil:
		s.nodes[i].err = a.Err
	default:
		s.nodes[i].err = errGone
	}
	return f.back.cast(i, v)
}

// fenced says that the lease has the fence that it was asked to have.
func (s *leaseState) fenced() bool {
	f := s.fence
	return f == nil || f.back.votes == nil || f.back.outcome == granted
}

var errNoFence = errors.New("the fence could not be written to a majority in time; the name was given back")

// lastHandOver says that no more hand-overs follow, whoever waits.
func (s *leaseState) lastHandOver() bool {
	return s.handed >= maxHandOvers || s.handed > 0 && s.spent()
}

// spent says that no number is left for a hand-over.
func (s *leaseState) spent() bool {
	return s.fence != nil && int64(s.number()) >= s.fence.Value // #nosec G115 -- below 2^53
}

// number is the fence of the lease; 0 for none.
func (s *leaseState) number() Fence {
	if s.fence == nil {
		return 0
	}
	return Fence(s.fence.Number(s.handed)) // #nosec G115 -- above zero, below 2^53
}

// stale says that the attempt has relied on what an earlier lease left for too long to win.
func (s *leaseState) stale(now clock.Instant) bool { return s.fence != nil && s.fence.Stale(now) }

// raises says whether a round that is over won a fence that has to be written back.
func (o *owner) raises(ctxErr error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.round.outcome != granted || ctxErr != nil || o.state.settle() {
		return false
	}
	o.unsignal() // the acquire
	return o.state.fence.back.outcome == undecided
}

// writeBack is the second round of a fence.
func (o *owner) writeBack(ctx context.Context) error {
	now := clock.Quick(o.l.settings.clock)
	calls := make([]node.Call, len(o.l.nodes.Voters))
	for i, v := range o.l.nodes.Voters {
		if o.state.fence.asks[i] {
			calls[i] = node.Call{Op: backend.Raise, Node: int32(i), Token: &o.state.Token, Sink: o}
			v.Submit(&calls[i], now, false)
		}
	}
	return o.await(ctx)
}
