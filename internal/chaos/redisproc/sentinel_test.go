package redisproc

import (
	"errors"
	"fmt"
	"testing"
	"time"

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

func TestGroupKeepsAMasterThatIsSilentDuringTheStart(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	var master *faultproxy.Proxy
	front := func(server string) (addr string, err error) {
		if master != nil {
			return server, nil
		}
		master, err = faultproxy.New(server)
		if err != nil {
			return "", err
		}
		t.Cleanup(master.Close)

		// By then the sentinels know each other, and could fail over. The silence leaves time for split elections.
		silence := time.AfterFunc(3*time.Second, func() { master.Set(faultproxy.Fault{BlackholeUp: true, BlackholeDown: true}) })
		heal := time.AfterFunc(15*time.Second, master.Heal)
		t.Cleanup(func() {
			silence.Stop()
			heal.Stop()
		})
		return master.Addr(), nil
	}

	// The start waits for the replicas, so their late sync makes it outlast the silence.
	g, err := StartGroupBehind(t.Context(), "main", 1, 3, front, "--repl-diskless-sync-delay", "16")
	require.NoError(t, err)
	defer func() { require.NoError(t, g.Close()) }()

	require.Equal(t, master.Addr(), g.Master.Known())
}
