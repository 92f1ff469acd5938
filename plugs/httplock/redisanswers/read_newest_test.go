//go:build newest

package redisanswers_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

// A cache learns of another server's write only a moment later. The oldest go-redis has none.
func TestGet_BypassesAClientSideCache(t *testing.T) {
	admin := newClient(t)
	client := redis.NewClient(&redis.Options{Addr: admin.Options().Addr, ClientSideCacheConfig: &redis.ClientSideCacheConfig{}})
	defer client.Close()
	answers := redisanswers.New(client, time.Hour)
	getsOfServer := func() string {
		calls, _, _ := strings.Cut(redistest.Info(admin.Info(t.Context(), "commandstats").Val(), "cmdstat_get"), ",")
		return calls
	}

	for range 3 {
		require.ErrorIs(t, client.Get(t.Context(), "k").Err(), redis.Nil)
	}
	require.Equal(t, "calls=1", getsOfServer(), "the client has cached the miss")

	requireNew(t, answers, "k")
	require.Equal(t, "calls=2", getsOfServer())
}
