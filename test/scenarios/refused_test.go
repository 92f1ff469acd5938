package scenarios

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// called is how often a server ran a command since its statistics were reset.
func called(t *testing.T, s *realServer, command string) (n int) {
	t.Helper()
	for line := range strings.Lines(s.admin.Info(t.Context(), "commandstats").Val()) {
		if rest, ok := strings.CutPrefix(line, "cmdstat_"+command+":calls="); ok {
			_, err := fmt.Sscanf(rest, "%d,", &n)
			require.NoError(t, err)
		}
	}
	return n
}

// Nodes that are new have no seal, and refuse the one that is written: they are out
// of memory, or the user may not write it. They are asked again, and not at full
// speed; the error says what they said, and once they take it, locks are given out.
func TestERR06_ARefusedSealIsNotWrittenAtFullSpeed(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		refuse, allow []any
		says          []string
		is            error
	}{
		"out of memory": {
			[]any{"config", "set", "maxmemory", "1"}, []any{"config", "set", "maxmemory", "0"},
			[]string{"quarantined", "could not be written", "OOM", "raise maxmemory"}, redlock.ErrQuarantined,
		},
		"no right": {
			[]any{"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-set"}, []any{"acl", "setuser", "u", "+set"},
			[]string{"quarantined", "and its seal was refused", "executing the script", "redlock acl"}, redlock.ErrConfig,
		},
	} {
		t.Run(name, func(t *testing.T) {
			servers := realServers(t)
			all := func(args []any) {
				for _, s := range servers {
					require.NoError(t, s.admin.Do(t.Context(), args...).Err())
				}
			}
			all([]any{"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all"})
			all(c.refuse)
			var nodes []redlock.Node
			for _, s := range servers {
				nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr(), Username: "u", Password: "p"}))
			}
			var log bytes.Buffer
			l, err := redlock.New(nodes, unhurried, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))), redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
			require.NoError(t, err)
			defer l.Close()
			start := time.Now()
			require.Eventually(t, func() bool {
				_, err = l.TryAcquire(t.Context(), "x")
				require.Error(t, err)
				for _, says := range c.says {
					if !strings.Contains(err.Error(), says) {
						return false
					}
				}
				return errors.Is(err, c.is) // a majority said it
			}, 10*time.Second, 10*time.Millisecond)

			<-time.After(time.Second) // what the pipelines do meanwhile is what is looked at
			_, err = l.TryAcquire(t.Context(), "x")
			require.ErrorContains(t, err, c.says[1])
			// A second has room for 10, 20, … 640 ms between two seals, and a connection check
			// per connection runs two scripts more.
			most := 13 + 2*int(time.Since(start)/time.Second)
			for _, s := range servers {
				n := called(t, s, "eval")
				require.Greater(t, n, 3, "asked again")
				require.LessOrEqual(t, n, most, "in %v", time.Since(start))
			}

			all(c.allow)
			require.Eventually(t, func() bool {
				sealed := int64(0)
				for _, s := range servers {
					sealed += s.admin.Exists(t.Context(), "redlock:seal:lock:").Val()
				}
				return sealed == 3
			}, 10*time.Second, 10*time.Millisecond, "asked again, although nobody wants a lock")
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // of which Q is 3 s
			defer cancel()
			require.NoError(t, l.Do(ctx, "x", nothing))
			all(c.refuse)
			begin := time.Now()
			require.NoError(t, l.Close())
			require.Less(t, time.Since(begin), 5*time.Second)
			told := strings.Count(log.String(), "a node refuses its seal")
			require.GreaterOrEqual(t, told, 3)
			require.LessOrEqual(t, told, 3*(1+int(time.Since(start)/(10*time.Second))), "once per node and ten seconds: %s", &log)
		})
	}
}

// A server whose AUTH was renamed does not know it, and its refusal repeats what came
// with it: the password. It is told to nobody, by whatever way the server is reached,
// and what to do is said.
func TestERR05_ARenamedAuthDoesNotTellThePassword(t *testing.T) {
	const secret = "S3CRET"
	renamed := []string{"--rename-command", "AUTH", "", "--rename-command", "HELLO", ""}
	servers := realServers(t, renamed...)
	var plain []redlock.Node
	var addrs []string
	for _, s := range servers {
		own := redis.NewClient(&redis.Options{Addr: s.Addr(), Password: secret, MaxRetries: -1, DialerRetries: 1})
		require.ErrorContains(t, own.Ping(t.Context()).Err(), secret, "or there is nothing to hide")
		require.NoError(t, own.Close())
		addrs = append(addrs, s.Addr())
		plain = append(plain, redlock.Master(&redis.Options{Addr: s.Addr(), Username: "u", Password: secret}))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	group, err := redisproc.StartGroup(ctx, "main", 1, 3, renamed...)
	require.NoError(t, err)
	defer func() { require.NoError(t, group.Close()) }()
	for name, nodes := range map[string][]redlock.Node{
		"masters":           plain,
		"sentinels":         {redlock.Sentinel(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: addrs, SentinelPassword: secret})},
		"a group's master":  {redlock.Sentinel(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: group.Addrs(), Password: secret})},
		"a Cluster's nodes": redlock.Cluster(&redis.ClusterOptions{Addrs: addrs, Password: secret}, 3),
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))),
				redlock.WithNodeTimeout(5*time.Second), redlock.WithHooks(redlock.Hooks{
					NodeDown: func(e redlock.NodeEvent) { assert.NotContains(t, fmt.Sprintf("%v %+v", e.Err, e.Err), secret) },
				}))
			require.NoError(t, err)
			_, err = l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, "unknown command")
			require.ErrorContains(t, err, "rename-command")
			noSecret(t, err, secret)
			noSecret(t, l.Init(t.Context()), secret)
			for _, r := range l.Check(t.Context()) {
				require.False(t, r.OK)
				require.NotContains(t, fmt.Sprintf("%+v", r), secret)
				require.Contains(t, fmt.Sprintf("%+v", r), "rename-command")
			}
			status, _ := l.Inspect(t.Context(), "x")
			require.NotEmpty(t, status.Nodes)
			for _, n := range status.Nodes {
				noSecret(t, n.Err, secret)
			}
			require.NoError(t, l.Close())
			require.Contains(t, log.String(), "unknown command")
			require.NotContains(t, log.String(), secret)
		})
	}
}

// noSecret insists on an error that shows a secret neither itself nor in anything that
// it wraps.
func noSecret(t *testing.T, err error, secret string) {
	t.Helper()
	require.Error(t, err)
	for queue := []error{err}; len(queue) > 0; queue = queue[1:] {
		require.NotContains(t, fmt.Sprintf("%v %+v %#v", queue[0], queue[0], queue[0]), secret)
		switch e := queue[0].(type) { //nolint:errorlint // each link of the chain is looked at
		case interface{ Unwrap() error }:
			if next := e.Unwrap(); next != nil {
				queue = append(queue, next)
			}
		case interface{ Unwrap() []error }:
			queue = append(queue, e.Unwrap()...)
		}
	}
}
