package fenceredis_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/fence/fenceredis"
	"github.com/redlock-go/redlock/fence/fencetest"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// server is a Redis as a resource.
type server struct{ c *redis.Client }

func newServer(t *testing.T) server {
	t.Helper()
	testmain.NeedRedis(t)
	servers, err := redisproc.StartN(context.Background(), 1, redisproc.Options{})
	require.NoError(t, err)
	c := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	t.Cleanup(func() {
		require.NoError(t, c.Close())
		_ = servers[0].Close()
	})
	return server{c}
}

func (s server) Write(ctx context.Context, key string, n uint64, value string) error {
	_, err := fenceredis.Do(ctx, s.c, key, n, "SET", key, value)
	return err
}

func (s server) Read(ctx context.Context, key string) (string, error) {
	text, err := s.c.Get(ctx, key).Result()
	if errors.Is(err, redis.Nil) {
		err = nil
	}
	return text, err
}

func (s server) Update(ctx context.Context, key string, n uint64, decide func(string) (string, error)) error {
	reply, err := fenceredis.Do(ctx, s.c, key, n, "GET", key)
	if err != nil {
		return err
	}
	old, _ := reply.(string)
	value, err := decide(old)
	if err != nil {
		return err
	}
	return s.Write(ctx, key, n, value)
}

// Reopen is another client of the same server.
func (s server) Reopen(context.Context) (fencetest.Resource, error) { return s, nil }

// Fenced writes to a Redis server pass the conformance tests of fencetest.
func TestRedis(t *testing.T) {
	fencetest.Run(t, func(t *testing.T) fencetest.Resource { return newServer(t) })
}

// Do returns the command's own reply or error, and a StaleError for a stale token. It fails without a command, or if the
// token's key holds something else.
func TestRedisReplies(t *testing.T) {
	s, ctx := newServer(t), t.Context()
	got, err := fenceredis.Do(ctx, s.c, "n", 35, "INCRBY", "n", 5)
	require.NoError(t, err)
	require.EqualValues(t, 5, got)
	got, err = fenceredis.Do(ctx, s.c, "n", 35, "GET", "n")
	require.NoError(t, err)
	require.Equal(t, "5", got)
	got, err = fenceredis.Do(ctx, s.c, "n", 36, "SET", "n", []byte("x"), "NX")
	require.NoError(t, err)
	require.Nil(t, got, "the command's own nil")

	_, err = fenceredis.Do(ctx, s.c, "n", 35, "DEL", "n")
	var stale *fence.StaleError
	require.ErrorAs(t, err, &stale)
	require.Equal(t, fence.StaleError{Key: "n", Fence: 35, Highest: 36}, *stale)

	_, err = fenceredis.Do(ctx, s.c, "n", 37, "INCR", "n", "too", "many")
	require.ErrorContains(t, err, "number of arg")
	require.NotErrorIs(t, err, fence.ErrStale)
	_, err = fenceredis.Do(ctx, s.c, "n", 36, "DEL", "n")
	require.ErrorIs(t, err, fence.ErrStale, "a number counts as seen also if the command failed")

	_, err = fenceredis.Do(ctx, s.c, "n", 38)
	require.ErrorContains(t, err, "no command")

	require.NoError(t, s.c.Set(ctx, fenceredis.NumberKey("n"), "x", 0).Err())
	_, err = fenceredis.Do(ctx, s.c, "n", 99, "DEL", "n")
	require.ErrorContains(t, err, "does not contain a fencing token")
}

// A read of two keys keeps earlier holders out of both, and one later token stops the commands for both.
func TestDoAll_PassesOnlyForAllKeys(t *testing.T) {
	s, ctx := newServer(t), t.Context()
	keys := []string{"a", "b"}
	require.NoError(t, s.Write(ctx, "b", 34, "100"))

	got, err := fenceredis.DoAll(ctx, s.c, keys, 35, []any{"GET", "a"}, []any{"GET", "b"}, []any{"MGET", "a", "b"}, []any{"KEYS", "none"})
	require.NoError(t, err)
	require.Equal(t, []any{nil, "100", []any{nil, "100"}, []any{}}, got)
	for _, key := range keys {
		require.ErrorIs(t, s.Write(ctx, key, 34, "late"), fence.ErrStale, key)
	}

	got, err = fenceredis.DoAll(ctx, s.c, keys, 35, []any{"SET", "a", 70}, []any{"SET", "b", 30})
	require.NoError(t, err)
	require.Equal(t, []any{"OK", "OK"}, got)

	require.NoError(t, s.Write(ctx, "b", 37, "29"))
	_, err = fenceredis.DoAll(ctx, s.c, keys, 36, []any{"DEL", "a"}, []any{"DEL", "b"})
	require.Equal(t, &fence.StaleError{Key: "b", Fence: 36, Highest: 37}, err)
	require.Equal(t, []any{"70", "29"}, s.c.MGet(ctx, keys...).Val())
}

func TestDoAll_RefusesWhatItCannotFence(t *testing.T) {
	s, ctx := newServer(t), t.Context()
	ring := clientsOf(s.c.Options().Addr)["Ring"]()
	defer ring.Close()

	_, err := fenceredis.DoAll(ctx, s.c, nil, 35, []any{"PING"})
	require.ErrorContains(t, err, "no keys")
	_, err = fenceredis.DoAll(ctx, s.c, []string{"a"}, 35)
	require.ErrorContains(t, err, "no command")
	_, err = fenceredis.DoAll(ctx, ring, []string{"a", "b"}, 35, []any{"PING"})
	require.ErrorContains(t, err, "one hash tag")

	_, err = fenceredis.DoAll(ctx, ring, []string{"{bank}:1", "x{bank}"}, 35, []any{"PING"})
	require.NoError(t, err)
}

// clientsOf returns a client of each kind for the server at addr, with the retries that each has by default or more.
func clientsOf(addr string) map[string]func() redis.UniversalClient {
	return map[string]func() redis.UniversalClient{
		"Client": func() redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: addr}) },
		"Ring": func() redis.UniversalClient {
			return redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"only": addr}, HeartbeatFrequency: time.Hour})
		},
		"Cluster":                   func() redis.UniversalClient { return clusterOf(addr, 0) },
		"Cluster whose nodes retry": func() redis.UniversalClient { return clusterOf(addr, 3) },
	}
}

// clusterOf returns a Cluster client that finds all slots at addr.
func clusterOf(addr string, retries int) *redis.ClusterClient {
	return redis.NewClusterClient(&redis.ClusterOptions{MaxRetries: retries, ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}, nil
	}})
}

// A command whose answer is lost has run, and runs no second time.
func TestALostAnswerRunsNothingTwice(t *testing.T) {
	s := newServer(t)
	way, err := faultproxy.New(s.c.Options().Addr)
	require.NoError(t, err)
	defer way.Close()
	for kind, connect := range clientsOf(way.Addr()) {
		t.Run(kind, func(t *testing.T) { loseAnswers(t, s, way, connect()) })
	}
}

func loseAnswers(t *testing.T, s server, way *faultproxy.Proxy, c redis.UniversalClient) {
	defer c.Close()
	ctx := t.Context()
	_, err := fenceredis.Do(ctx, c, "stock", 36, "SET", "stock", 10)
	require.NoError(t, err)

	for left := 9; left > 6; left-- {
		require.NoError(t, c.Get(ctx, "stock").Err(), "there is a connection, whose next answer is the command's")
		way.Set(faultproxy.Fault{DropReplies: 1, DropThenReset: true})
		_, err = fenceredis.Do(ctx, c, "stock", 36, "DECR", "stock")
		require.Error(t, err)
		require.NotErrorIs(t, err, fence.ErrStale, "which says that nothing was run")
		require.Equal(t, strconv.Itoa(left), s.c.Get(ctx, "stock").Val())
		way.Heal()
	}

	require.NoError(t, s.c.ScriptFlush(ctx).Err())
	got, err := fenceredis.Do(ctx, c, "stock", 36, "DECR", "stock")
	require.NoError(t, err, "the script is sent where the server does not know it")
	require.EqualValues(t, 6, got)
}

// A Cluster that redirects or refuses a command has not run it. The client follows the redirection, and returns the refusal.
func TestDo_FollowsAClustersRedirectionAndReturnsItsRefusal(t *testing.T) {
	first, second, ctx := newServer(t), newServer(t), t.Context()
	_, err := fenceredis.Do(ctx, second.c, "stock", 36, "SET", "stock", 10)
	require.NoError(t, err)

	do := func(reply string) error {
		c := clusterOf(first.c.Options().Addr, 0)
		defer c.Close()
		refusal := first.c.Eval(ctx, "return redis.error_reply(ARGV[1])", nil, reply).Err()
		c.OnNewNode(func(node *redis.Client) { node.AddHook(answering{refusal}) }) // only the first server lacks the script
		_, err := fenceredis.Do(ctx, c, "stock", 36, "DECR", "stock")
		return err
	}

	require.NoError(t, do("MOVED 1 "+second.c.Options().Addr))
	require.NoError(t, do("ASK 1 "+second.c.Options().Addr))
	require.ErrorContains(t, do("CLUSTERDOWN The cluster is down"), "CLUSTERDOWN")
	require.Equal(t, "8", second.c.Get(ctx, "stock").Val(), "10, less one for each of the two redirections")
}

// answering is a hook that replaces the server's NOSCRIPT with another error.
type answering struct{ err error }

func (answering) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessPipelineHook drops ASKING, which a server outside a Cluster refuses.
func (answering) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return next(ctx, slices.DeleteFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Name() == "asking" }))
	}
}

func (a answering) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if err := next(ctx, cmd); !redis.HasErrorPrefix(err, "NOSCRIPT") {
			return err
		}
		return a.err
	}
}

// Do refuses a command of more than 7000 words and a pipeline. The long command raises no token, and the pipeline stays
// empty.
func TestCommandsThatCannotBeFenced(t *testing.T) {
	s, ctx := newServer(t), t.Context()
	words := append([]any{"RPUSH", "list"}, slices.Repeat([]any{"x"}, 7000)...)
	_, err := fenceredis.Do(ctx, s.c, "list", 36, words...)
	require.ErrorContains(t, err, "at most 7000")

	_, err = fenceredis.Do(ctx, s.c, "list", 35, words[:7000]...)
	require.NoError(t, err, "no number was raised")

	pipe := s.c.Pipeline()
	_, err = fenceredis.Do(ctx, pipe, "list", 36, "DEL", "list")
	require.ErrorContains(t, err, "pass the client itself")
	require.Zero(t, pipe.Len(), "and nothing waits in it")
}

func TestNumberKeySharesTheSlot(t *testing.T) {
	require.Equal(t, "fence:{a}", fenceredis.NumberKey("a"))
	require.Equal(t, "fence:x{a}y", fenceredis.NumberKey("x{a}y"))
	require.Equal(t, "fence:{x{y}", fenceredis.NumberKey("x{y"))
}
