package chaos

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// flappingRun returns a run on two nodes. One can fail over, and its master seems newly promoted at each of the first
// lookups of its replication id.
func flappingRun(t *testing.T, promotions int32) (_ *run, lookups *atomic.Int32) {
	t.Helper()
	servers := redistest.Start(t, 2, redisproc.Options{})
	admin := redistest.Admin(t, servers[0])
	link, err := faultproxy.New(servers[0].Addr())
	require.NoError(t, err)
	t.Cleanup(link.Close)
	r := runWith(t, Config{URLs: []string{"redis+endpoint://" + link.Addr(), servers[1].Addr()}})
	require.Len(t, r.testbed.ReplicationIDs(t.Context()), 1, "a plain server has no failover")

	lookups = new(atomic.Int32)
	link.AddGate(faultproxy.Gate{Request: func(ctx context.Context, request []byte) {
		if bytes.HasSuffix(request, []byte("info\r\n$11\r\nreplication\r\n")) && lookups.Add(1) <= promotions {
			assert.NoError(t, admin.Do(ctx, "debug", "change-repl-id").Err())
		}
	}})
	return r, lookups
}

func TestAnUnplannedFailoverRestartsTheFaultFreePeriod(t *testing.T) {
	const length = time.Millisecond
	for name, c := range map[string]struct {
		promotions, tries int32
		quiet             bool
	}{
		"none":         {0, 1, true},
		"in the first": {2, 2, true},
		"without end":  {100, quietTries, false},
	} {
		r, lookups := flappingRun(t, c.promotions)
		window := r.awaitFaultFree(t.Context(), length)
		require.Equal(t, c.quiet, window.To-window.From >= length, name)
		require.Equal(t, 2*c.tries, lookups.Load(), name)
	}
}
