package redisproc

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A server that is promoted, killed and started again is known by what stands before it,
// all the time.
func TestGroupBehindProxies(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	var proxies []*faultproxy.Proxy
	front := func(server string) (string, error) {
		p, err := faultproxy.New(server)
		if err == nil {
			proxies = append(proxies, p)
			return p.Addr(), nil
		}
		return "", err
	}
	g, err := StartGroupBehind(t.Context(), "main", 1, 3, front)
	require.NoError(t, err)
	defer func() {
		require.NoError(t, g.Close())
		for _, p := range proxies {
			p.Close()
		}
	}()
	old, successor := g.Master, g.Replicas[0]
	require.Equal(t, proxies[0].Addr(), old.Known())
	require.NoError(t, g.Failover(t.Context()))
	require.Same(t, successor, g.Master)
	require.Same(t, old, g.Replicas[0])
	named, err := g.Named(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, successor.Known(), named)

	proxies[1].Set(faultproxy.Fault{BlackholeUp: true, BlackholeDown: true})
	// Until all sentinels name the promoted one, they would go back to a master that they hear again.
	require.NoError(t, retry(t.Context(), func() error {
		for i := range g.Sentinels {
			if named, err := g.Named(t.Context(), i); named != old.Known() {
				return errors.Join(err, fmt.Errorf("sentinel %d names %s", i, named))
			}
		}
		return send(t.Context(), old, "set", "x", "y") // a replica refuses it
	}))
	require.Positive(t, successor.PID(), "it was cut off, not killed")
	proxies[1].Heal()
	require.NoError(t, g.Settled(t.Context()))
	require.Same(t, old, g.Master)
}
