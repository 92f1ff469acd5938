//go:build newest

package redisanswers_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

// A cache learns of another server's write only a moment later. The oldest go-redis has none.
func TestGet_BypassesAClientSideCache(t *testing.T) {
	admin := newClient(t)
	client := redis.NewClient(&redis.Options{Addr: admin.Options().Addr, ClientSideCacheConfig: &redis.ClientSideCacheConfig{}})
	defer client.Close()
	answers := redisanswers.New(client, time.Hour)

	for range 3 {
		require.ErrorIs(t, client.Get(t.Context(), "k").Err(), redis.Nil)
	}
	require.Regexp(t, "^calls=1,", statsOf(t, admin, "get"), "the client has cached the miss")

	requireNew(t, answers, "k")
	require.Regexp(t, "^calls=3,", statsOf(t, admin, "get"), "one read looks for an answer, and one confirms the miss")
	require.Regexp(t, "^calls=2,", statsOf(t, admin, "set"), "the writes beside that read and beside the count have passed the cache too")
}
