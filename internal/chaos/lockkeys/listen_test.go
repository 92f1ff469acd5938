package lockkeys

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
)

func TestOnlyARequestForTheLockIsHeard(t *testing.T) {
	const name = "jöb \"1\"\n\\"
	r, admin := readerOn(t)
	waiters := r.Listen(t.Context(), Keys{{Name: name}}, false)
	defer waiters.Close()
	afterRestart := r.Listen(t.Context(), Keys{{Name: "job"}}, true)
	defer afterRestart.Close()

	require.NoError(t, admin.Info(t.Context(), "server").Err())
	require.Eventually(t, func() bool { return afterRestart.HeardAt() != 0 }, time.Minute, time.Millisecond)

	require.NoError(t, admin.Ping(t.Context()).Err())
	require.NoError(t, admin.Exists(t.Context(), "config", name+":signal").Err())
	require.Never(t, func() bool { return waiters.HeardAt() != 0 }, 100*time.Millisecond, 10*time.Millisecond)

	require.NoError(t, admin.Eval(t.Context(), "return redis.call('exists', ARGV[1] .. ARGV[2])", nil, name[:1], name[1:]).Err())
	require.Eventually(t, func() bool { return waiters.HeardAt() != 0 }, time.Minute, time.Millisecond)
}

func TestListenAt_HearsOnlyItsSides(t *testing.T) {
	r, _ := readerOn(t)
	askAt := func(side int) {
		r.testbed.Members[0].Proxies.OnSide(side, func(p *faultproxy.Proxy) {
			client := redis.NewClient(&redis.Options{Addr: p.Addr(), Protocol: 2, DisableIdentity: true})
			defer client.Close()
			require.NoError(t, client.Exists(t.Context(), "job").Err())
		})
	}
	waiters := r.ListenAt(t.Context(), Keys{{Name: "job"}}, []int{1, 2})
	defer waiters.Close()

	askAt(0)
	require.Zero(t, waiters.HeardAt())

	askAt(2)
	require.NotZero(t, waiters.HeardAt())
}
