package chaos

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// The first server is silent, and nobody has worked since 20 s.
func TestOutage_ExcusesOnlyAWaitThatLeavesAValidLease(t *testing.T) {
	o := &outage{fault: fault.Fault{Nodes: []int{0}}, keys: lockkeys.Keys{{Name: "job"}}}
	requests := func(server int, key string, times ...float64) (all []sweep.Request) {
		for _, at := range times {
			all = append(all, sweep.Request{Server: server, At: inSeconds(at), Commands: []wire.Command{{"set", key}}})
		}
		return all
	}

	for name, c := range map[string]struct {
		requests []sweep.Request
		isSlow   bool
	}{
		"a timeout of three seconds":   {requests(1, "job", 21, 24, 36), true},
		"it hangs":                     {requests(1, "job", 21), false},
		"a timeout above the TTL":      {requests(1, "job", 21, 33, 45), false},
		"a short timeout":              {requests(1, "job", 21, 21.5, 22), false},
		"renewals while it worked":     {requests(1, "job", 13, 16, 19, 21), false},
		"retries at the silent server": {requests(0, "job", 21, 24, 27), false},
		"health checks":                {requests(1, "health", 21, 24, 27), false},
	} {
		_, isSlow := o.slowWait(c.requests, inSeconds(20), progressTTL)
		require.Equal(t, c.isSlow, isSlow, name)
	}
}
