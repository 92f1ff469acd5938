package nodes_test

import (
	"context"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestOnlyStrictModeNeedsINFO(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	s, g, c := redistest.Start(t, 2, redisproc.Options{}), locktest.StartGroup(t), locktest.StartCluster(t, 3, 0)
	for _, server := range append([]*redisproc.Server{s[0], s[1], g.Master}, c.Masters...) {
		admin := redis.NewClient(&redis.Options{Addr: server.Addr()})
		require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "on", ">secret", "allkeys", "allchannels", "+@all", "-@dangerous", "+cluster|nodes").Err()) // Redis 6 counts all of CLUSTER as dangerous
		require.NoError(t, admin.Close())
	}

	for scheme, addr := range map[string]string{
		"redis": s[0].Addr(), "redis+endpoint": s[1].Addr(), "redis+sentinel": g.Addrs()[0] + "/" + g.Name, "redis+cluster": c.Masters[0].Addr(),
	} {
		t.Run(scheme, func(t *testing.T) {
			as := func(user string, opts ...redlock.Option) *redlock.Locker {
				nodes, err := redlock.ParseNodes(scheme + "://" + user + addr)
				require.NoError(t, err)
				return locktest.OverRealGroup(t, nodes, append(opts, locktest.NoLog)...)
			}
			works := func(l *redlock.Locker) {
				for _, r := range l.Check(t.Context()) {
					require.True(t, r.OK, "%+v", r)
				}
				require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
				require.NoError(t, l.Close())
			}

			// Strict mode refuses a user who may not run INFO. The test mode and best effort work for that user.
			_, err := as("app:secret@").TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, "NOPERM")

			works(as("app:secret@", redlock.WithUnsafeTestMode()))
			require.NoError(t, as("", redlock.WithBestEffort()).InitForce(t.Context()), "by an operator, who sees the replication ID")
			works(as("app:secret@", redlock.WithBestEffort()))
		})
	}
}
