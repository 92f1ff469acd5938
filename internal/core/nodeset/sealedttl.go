package nodeset

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file tells a caller that only reads which max TTL the nodes are sealed for.

type sealedTTLKey struct{}

// WithSealedTTL returns a context under which [Set.RequireInForce] calls f with the max TTL of the seals that it has
// read, unless none of them is in force.
func WithSealedTTL(ctx context.Context, f func(maxTTL time.Duration)) context.Context {
	return context.WithValue(ctx, sealedTTLKey{}, f)
}

// reportSealedTTL calls the function of [WithSealedTTL], if ctx has one. The max TTL of most seals counts, since a node
// may come back from an old snapshot; of several that are equally frequent, the first.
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
		if count[got.MaxTTL]++; count[got.MaxTTL] > count[most] {
			most = got.MaxTTL
		}
	}
	if most > 0 {
		f(most)
	}
}
