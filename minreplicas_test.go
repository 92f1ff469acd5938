package redlock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
)

// beside plays a master of its own, of which a copy is promoted while it goes on for a
// client of its side until stop is called, ten seconds after the promotion. It says whether
// two held the name.
func beside(t *testing.T, stop func(old *memnode.Node)) (double bool) {
	synctest.Test(t, func(t *testing.T) {
		old, heir := memnode.New("old", nil), memnode.New("heir", nil)
		old.MinReplicas(true)
		over := func(n *memnode.Node) *Locker {
			l, err := New([]Node{NodeOver(n.Dialer())}, WithMaxTTL(time.Second), WithTTL(time.Second))
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return l
		}
		a, b := over(old), over(heir)
		require.NoError(t, a.Init(t.Context()))
		heir.Demote()
		heir.Restore(old.Snapshot())
		heir.Promote()
		stops := time.AfterFunc(10*time.Second, func() { stop(old) })
		defer stops.Stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		held, err := a.Acquire(ctx, "x", WithLabel("old side"))
		require.NoError(t, err)
		_, err = b.Acquire(ctx, "x")
		require.NoError(t, err)
		double = held.Err() == nil
	})
	return double
}

// storyPlainHeir is an address that leads to a promoted replica, and is listed as a master
// of its own. The old master has min-replicas-to-write.
func storyPlainHeir(t *testing.T) (sin string) {
	if beside(t, func(old *memnode.Node) {
		for _, op := range []backend.Op{backend.Acquire, backend.Extend} {
			old.Refuse(op, errors.New("NOREPLICAS Not enough good replicas to write.")) //nolint:revive // as Redis says it
		}
	}) {
		sin = "a promoted replica gave away what its old master had given"
	}
	return sin
}

// storyLaxScripts is the same on Redis 6.2.6, where min-replicas-to-write does not bind what
// scripts write, such as an extend.
func storyLaxScripts(t *testing.T) (sin string) {
	if beside(t, func(old *memnode.Node) { old.MinReplicas(false) }) {
		sin = "an old master without replicas let a script extend"
	}
	return sin
}

// Sentinels of Redis 6.0 have no id.
func TestOldSentinelsAreRefused(t *testing.T) {
	err := sentinel.Refusal(errors.New("ERR Unknown sentinel subcommand 'myid'"))
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "6.2 or newer")
}

func TestWhichServersLetScriptsWrite(t *testing.T) {
	for version, want := range map[string]bool{
		"6.0.16": true, "6.2.6": true, "6.2.7": false, "6.2.16": false, "6.3.4": true, "7.0.15": false, "7.2.4": false, "8": false, "": false, "unknown": false,
	} {
		require.Equal(t, want, node.LetsScriptsWrite(version), version)
	}
}
