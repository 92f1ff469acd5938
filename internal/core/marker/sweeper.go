package marker

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// maxAlive limits how many holders a Sweeper remembers. Forgetting one costs a read.
const maxAlive = 4096

// Sweeper deletes the keys of dead tickets for one Locker. Any key that outlasts the max TTL may be a ticket, but most
// belong to live ones or to long leases. A Sweeper remembers those for up to the max TTL, so that not every poll
// reads their records.
type Sweeper struct {
	Set *nodeset.Set

	mu       sync.Mutex
	alive    map[holders.Holder]bool // the holders that were found not to be dead tickets
	forgetAt time.Duration           // when alive is discarded, on the monotonic clock
}

// Sweep deletes the keys of dead tickets among the holders in seen, and reports whether it deleted any. It also cuts a
// ticket that its giver has not confirmed to the max TTL. It is called when those holders have blocked an acquire, or a
// renewal on one node. It reads all their records in one round trip.
//
// seenIn is the place that seen shows, and bucket the caller's WithBucket (see nodeset.Set.Places).
func (s *Sweeper) Sweep(ctx context.Context, seen *holders.Snapshot, seenIn, bucket string) bool {
	var swept atomic.Bool
	var reads sync.WaitGroup
	for _, long := range s.possiblyDead(seen) {
		reads.Go(func() {
			name := strings.TrimPrefix(long.Key, s.Set.Prefix)
			ticket := NewTicket(s.Set, name, cmp.Or(seenIn, long.Key), long.Token)
			// With false, a key needs no ticket record. So a long lease, whose key is on a quorum, is Redeemable too.
			state := ticket.Read(ctx, false)
			for _, place := range s.Set.Places(name, bucket) {
				if place == seenIn || !state.given {
					continue
				}
				if ended, hasEnded := NewTicket(s.Set, name, cmp.Or(place, long.Key), long.Token).ReadOtherPlace(ctx); hasEnded {
					ticket.Discard(ctx, ended)
					swept.Store(true)
					return
				}
			}

			if state.Redeemable {
				s.rememberAlive(long)
			}

			deleted := ticket.sweep(ctx, state)
			if deleted {
				swept.Store(true)
			}
		})
	}

	reads.Wait()
	return swept.Load()
}

// possiblyDead returns the holders in seen that may be dead tickets. One that was alive is among them once it has lost
// its quorum, since it may have been redeemed.
func (s *Sweeper) possiblyDead(seen *holders.Snapshot) []holders.Holder {
	long := seen.Outlasting(s.Set.MaxTTL)

	s.mu.Lock()
	defer s.mu.Unlock()
	if clock.Quick(s.Set.Clock).Mono >= s.forgetAt {
		return long
	}
	return slices.DeleteFunc(long, func(h holders.Holder) bool { return s.alive[h] && seen.Holds(h, s.Set.Majority) })
}

// rememberAlive records that h is no dead ticket. All holders are forgotten together, so none needs a time of its own.
func (s *Sweeper) rememberAlive(h holders.Holder) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if now := clock.Quick(s.Set.Clock).Mono; now >= s.forgetAt || len(s.alive) >= maxAlive {
		s.alive = make(map[holders.Holder]bool)
		s.forgetAt = now + s.Set.MaxTTL
	}
	s.alive[h] = true
}
