package lockkeys

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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
