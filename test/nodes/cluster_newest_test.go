//go:build newest

package nodes_test

import (
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The oldest go-redis has no NodeAddress.
func TestNewClientGetsTheNodeAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverFake(t, redlock.Cluster(&redis.ClusterOptions{Addrs: []string{"a.invalid:1"}, NewClient: func(opt *redis.Options) *redis.Client {
			if opt.NodeAddress != "a.invalid:1" {
				t.Errorf("NodeAddress is %q", opt.NodeAddress)
			}
			return nil
		}}, 1), locktest.NoLog)
		require.ErrorContains(t, l.Init(t.Context()), "returned nil")
		require.NoError(t, l.Close())
	})
}
