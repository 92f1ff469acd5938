package lock_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Acquires with a label share a script, which a server refuses as a whole if the user may not access one of its keys.
func TestWithLabel_ForbiddenLockFailsNoOtherCaller_OnRedis(t *testing.T) {
	servers := startServers(t, 1)
	servers.connected(t)
	nodes := servers.restricted(t, "resetkeys")
	servers.do(t, "acl", "setuser", "u", "~redlock:*", "~*allowed*")
	l := newLocker(t, nodes, unhurried, locktest.NoLog, redlock.WithLabel("me"))

	var callers sync.WaitGroup
	for caller := range 16 {
		callers.Go(func() {
			for range 30 {
				if caller%4 == 0 {
					_, err := l.TryAcquire(t.Context(), fmt.Sprint("forbidden", caller))
					assert.ErrorContains(t, err, "NOPERM")
				} else if lease, err := l.TryAcquire(t.Context(), fmt.Sprint("allowed", caller)); assert.NoError(t, err) {
					assert.NoError(t, lease.Release(t.Context()))
				}
			}
		})
	}
	callers.Wait()

	require.Empty(t, servers[0].admin.Keys(t.Context(), "*allowed*").Val())
}
