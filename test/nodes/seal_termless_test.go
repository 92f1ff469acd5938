package nodes_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Data of 0.1 has no term beside the seal of a Sentinel group's master.
func TestASealWithoutATermCountsAndGetsOne(t *testing.T) {
	const sealKey, termKey = backend.SealPrefix + locktest.DefaultPrefix, backend.TermPrefix + locktest.DefaultPrefix
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1) // as a plain node, which has no terms
		before, _, _ := mems[0].Get(sealKey)
		require.Contains(t, before, "|0|")
		require.NotContains(t, mems[0].Keys(), termKey)

		l := locktest.OverGroup(t, locktest.NewFakeGroup(mems).Names(0, 1), redlock.WithMaxTTL(10*time.Second))
		quarantine := locktest.NodesOf(l).Voters[0].Quarantine()
		for range 3 {
			time.Sleep(quarantine + time.Second)
			require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(time.Second)))
		}

		after, _, _ := mems[0].Get(sealKey)
		require.Contains(t, after, "|+0|", "the seal has a term, and no quarantine")
		require.Contains(t, mems[0].Keys(), termKey)
	})
}
