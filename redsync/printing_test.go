package redsync_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// This file is programs that log their configuration. No test here contacts a server.

// configuredClient is a client inside a struct of the program.
type configuredClient struct {
	*goredislib.Client

	Password string
}

// ownPool is a Pool of the program.
type ownPool struct{ url string }

func (p ownPool) Voters(bool) ([]redlock.Node, error) { return redlock.ParseNodes(p.url) }

// printed returns v as fmt, slog and encoding/json print it, by itself and in the fields of a struct.
func printed(t *testing.T, v any) string {
	var out bytes.Buffer
	for _, v := range []any{v, struct{ Shown, hidden any }{v, v}} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
			fmt.Fprintf(&out, verb, v)
		}
		slog.New(slog.NewTextHandler(&out, nil)).Info("config", "value", v)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("config", "value", v)
		require.NoError(t, json.NewEncoder(&out).Encode(v))
	}
	return out.String()
}

func TestPrinting_ShowsNoPassword(t *testing.T) {
	const password = "hunter2"
	const url = "redis://user:" + password + "@127.0.0.1:1"
	client := closing(t, goredislib.NewClient(&goredislib.Options{Addr: "127.0.0.1:1", Password: password}))
	cluster := closing(t, goredislib.NewClusterClient(&goredislib.ClusterOptions{Addrs: []string{"127.0.0.1:1"}, Password: password}))

	redsyncs := map[string]*redsync.Redsync{"own pool": over(t, ownPool{url}), "Over": redsync.Over(lockerOf(t, url))}
	for name, pool := range map[string]redis.Pool{
		"address":        redsync.Address(url),
		"sentinels":      redsync.Address("redis+sentinel://127.0.0.1:1/main?sentinel_password=" + password),
		"bad address":    redsync.Address(":" + password + "@"),
		"client":         goredis.NewPool(client),
		"Cluster client": goredis.NewPool(cluster),
		"wrapped client": goredis.NewPool(configuredClient{client, password}),
	} {
		require.NotContains(t, printed(t, pool), password, name)
		redsyncs[name] = over(t, pool)
	}

	for name, rs := range redsyncs {
		require.NotContains(t, printed(t, rs), password, name)
		require.NotContains(t, printed(t, rs.NewMutex("job")), password, name)
	}
}
