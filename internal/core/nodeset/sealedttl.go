package nodeset

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file lets a read-only command adopt the max TTL for which the nodes are sealed, so that an operator need not
// know the clients' value just to list the locks.

// ReadSealedTTL returns the max TTL of the seals that are in force, or 0 if no node shows one. It takes the most common
// value, since a node may have been restored from an old snapshot. In a tie, the value that reached that count first wins.
func (s *Set) ReadSealedTTL(ctx context.Context) time.Duration {
	// The name only selects a bucket of a Cluster. If ctx ends, the answers so far still count.
	answers, _ := s.askSeals(ctx, "max TTL", "")

	var most time.Duration
	count := make(map[time.Duration]int)
	for i := range answers {
		got, _ := seal.Parse(shownSeal(&answers[i]))
		if !got.IsInForce() || got.MaxTTL < seal.MinTTL || got.MaxTTL > clock.Longest {
			continue
		}
		count[got.MaxTTL]++
		if count[got.MaxTTL] > count[most] {
			most = got.MaxTTL
		}
	}
	return most
}
