package redlock

import (
	"context"
	"database/sql/driver"
	"strconv"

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

// raises says whether a round that is over won a fence that has to be written back.
func (o *owner) raises(ctxErr error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.Round.Verdict != vote.Won || ctxErr != nil || o.state.SettleFence() {
		return false
	}
	o.unsignal() // the acquire
	return o.state.Fence.WriteBack.Verdict == vote.Undecided
}

// writeBack is the second round of a fence.
func (o *owner) writeBack(ctx context.Context) error {
	now := clock.Quick(o.l.settings.clock)
	calls := make([]node.Call, len(o.l.nodes.Voters))
	for i, v := range o.l.nodes.Voters {
		if o.state.Fence.WriteTo[i] {
			calls[i] = node.Call{Op: backend.Raise, Node: int32(i), Token: &o.state.Token, Sink: o}
			v.Submit(&calls[i], now, false)
		}
	}
	return o.await(ctx)
}
