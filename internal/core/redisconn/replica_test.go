package redisconn

import (
	"crypto/tls"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// Nothing is dialled here.
func TestNoPasswordGoesToAnUncheckedReplica(t *testing.T) {
	checked := &tls.Config{MinVersion: tls.VersionTLS12}
	unchecked := &tls.Config{InsecureSkipVerify: true} // #nosec G402 -- the case
	provider := func() (string, string) { return "", "hunter2" }
	for name, c := range map[string]struct {
		opt     redis.Options
		replica string
		reached bool
	}{
		"no password":           {redis.Options{}, "other:6379", true},
		"a password":            {redis.Options{Password: "hunter2"}, "other:6379", false},
		"a provider":            {redis.Options{CredentialsProvider: provider}, "other:6379", false},
		"the same host":         {redis.Options{Password: "hunter2"}, "cache:6380", true},
		"a checked certificate": {redis.Options{Password: "hunter2", TLSConfig: checked}, "other:6379", true},
		"any certificate":       {redis.Options{Password: "hunter2", TLSConfig: unchecked}, "other:6379", false},
	} {
		c.opt.Addr = "cache:6379"
		require.Equal(t, c.reached, New(&c.opt).ReplicaAt(c.replica) != nil, name)
	}
	replica, ok := New(&redis.Options{Addr: "cache:6379", TLSConfig: checked}).ReplicaAt("other:6379").(*Dialer)
	require.True(t, ok)
	require.Equal(t, "cache", replica.Options.TLSConfig.ServerName, "it needs the endpoint's certificate")
	require.Nil(t, New(&redis.Options{Addr: "/run/redis.sock"}).ReplicaAt("other:6379"))
}
