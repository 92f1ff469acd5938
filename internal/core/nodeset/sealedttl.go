package nodeset

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file lets a read-only caller learn the max TTL for which the nodes are sealed.

type sealedTTLKey struct{}

// WithSealedTTL returns a context that makes [Set.RequireInForce] call f with the max TTL of the seals that it reads. f
// is not called if none of them is in force.
func WithSealedTTL(ctx context.Context, f func(maxTTL time.Duration)) context.Context {
	return context.WithValue(ctx, sealedTTLKey{}, f)
}

// reportSealedTTL calls the function of [WithSealedTTL], if ctx has one. It passes the most common max TTL, since a
// node may have been restored from an old snapshot. In a tie, the value that reached that count first wins.
func reportSealedTTL(ctx context.Context, answers []node.Answer) {
	f, ok := ctx.Value(sealedTTLKey{}).(func(time.Duration))
	if !ok {
		return
	}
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
	if most > 0 {
		f(most)
	}
}
