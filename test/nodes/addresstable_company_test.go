package nodes_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file has the other clients beside which the tables of addresses, failovers and outages are played.

// company is who else uses the servers of a cell.
type company struct {
	suffix string // follows the kind of node in the name of the cell's subtest
	redistest.Others
}

var (
	alone      = company{}
	besideIdle = company{" beside idle connections", redistest.IdlePools}
	inCrowd    = company{" in a crowd", redistest.Crowd}

	companies = []company{alone, besideIdle, inCrowd}
)

// startBystanders starts clients that acquire only free locks, and returns one of them. Their probes could keep another client
// with an old server.
func startBystanders(t *testing.T, nodes func() []redlock.Node) (last *addressClient) {
	const count = 6
	for i := range count {
		last = newAddressClient(t, fmt.Sprint("bystander ", i), nodes())
		last.repeat(t, last.callFree)
	}
	return last
}

// isCrowded reports whether a Locker has counted a crowd on its first node.
func isCrowded(l *redlock.Locker) bool {
	return locktest.NodesOf(l).Voters[0].Config().Patience.IsCrowded()
}

// requireCrowd waits until a Locker in use has counted a crowd and, at an address, until another client's probe confirms its server.
func requireCrowd(t *testing.T, l *redlock.Locker) {
	t.Helper()
	const poll = 5 * time.Millisecond // a client that gets a turn with its read soon has a newer probe of its own
	require.Eventually(t, func() bool { return isCrowded(l) }, tablePatience, poll, "the Locker has counted no crowd")

	if locktest.NodesOf(l).Voters[0].Config().Kind == trust.Address {
		require.Eventually(t, func() bool { return locktest.ConfirmedByRecord(l) != "" }, tablePatience, poll, "no record has confirmed the server")
	}
}
