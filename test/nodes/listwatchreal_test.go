package nodes_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Of a real group, too, the master that moved is no other server.
func TestARealFailoverIsNoOtherList(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, which := groupAndMasters(t)
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	a, b := newHost(t, "a", which, opts...), newHost(t, "b", which, opts...)
	require.NoError(t, g.Failover(t.Context()))
	require.Never(t, func() bool {
		require.Empty(t, strangers(t, which, opts...))
		return a.Warned() || b.Warned()
	}, 2*nodeset.ListsEvery+5*time.Second, 3*time.Second)
}
