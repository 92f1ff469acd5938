package chaos

import (
	"os"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestMain is also the main of the client processes: the test binary starts
// itself, so they have the race detector when the tests have it.
func TestMain(m *testing.M) {
	if builtin.Main() {
		os.Exit(0)
	}
	testmain.Run(m)
}

// runWith returns a run that has the servers of c, and no clients.
func runWith(t *testing.T, c Config) *run {
	t.Helper()
	testmain.NeedRedis(t)
	r := &run{c: c.withDefaults()}
	origin, err := runclock.Monotonic()
	require.NoError(t, err)
	r.clock, err = runclock.New(origin)
	require.NoError(t, err)

	r.testbed, err = testbed.New(t.Context(), r.c.testbedSpec())
	require.NoError(t, err)
	t.Cleanup(r.testbed.Close)
	r.keys = lockkeys.NewReader(r.testbed, r.clock, func(int) []string { return nil })
	return r
}

// runOn returns a run on one real server, and a client of that.
func runOn(t *testing.T) (*run, *redis.Client) {
	t.Helper()
	r := runWith(t, Config{Nodes: 1, scenario: new(scenario)})
	return r, masterOf(t, r, 0)
}

// masterOf returns a client of the server that is a member's master now.
func masterOf(t *testing.T, r *run, member int) *redis.Client {
	t.Helper()
	master, err := r.testbed.Members[member].Master(t.Context())
	require.NoError(t, err)
	return clientOf(t, master.Addr)
}

func clientOf(t *testing.T, addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, DisableIdentity: true})
	t.Cleanup(func() { _ = c.Close() })
	return c
}
