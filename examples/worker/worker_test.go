package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// replica is a worker that runs.
type replica struct {
	addr string
	stop func() // as a roll-out does, and waits for its end

	mu   sync.Mutex
	said strings.Builder
}

func (r *replica) say(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(&r.said, format+"\n", args...)
}

func (r *replica) has(text string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Contains(r.said.String(), text)
}

func start(t *testing.T, name string, nodes *redlocktest.Nodes, data *redis.Client) *replica {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r := &replica{addr: l.Addr().String()}
	w := &worker{locker: nodes.NewLocker(t, redlock.WithLogger(slog.New(slog.DiscardHandler))), data: data, host: name, say: r.say}
	metrics := promredlock.New()
	metrics.Watch(w.locker)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.serve(ctx, l, metrics) }()
	r.stop = sync.OnceFunc(func() {
		cancel()
		require.ErrorIs(t, <-done, context.Canceled)
	})
	t.Cleanup(r.stop)
	return r
}

// get asks a replica as the kubelet does.
func (r *replica) get(t *testing.T, path string) (int, string) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * time.Second}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.addr+path, nil)
	require.NoError(t, err)
	resp, err := client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(body)
}

func TestARollOut(t *testing.T) {
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	if err != nil {
		t.Skip(err)
	}
	defer server.Close()
	data := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer data.Close()
	nodes := redlocktest.NewNodes(3)
	require.NoError(t, nodes.NewLocker(t).Init(t.Context()))
	sees := func(r *replica, text string) {
		t.Helper()
		require.Eventually(t, func() bool { return r.has(text) }, 10*time.Second, time.Millisecond, text)
	}

	old := start(t, "old", nodes, data)
	sees(old, "old migrated the data to version 2")
	sees(old, "old leads")
	code, _ := old.get(t, "/readyz")
	require.Equal(t, 200, code)
	next := start(t, "next", nodes, data)
	require.Eventually(t, func() bool { code, _ := next.get(t, "/readyz"); return code == 200 }, 10*time.Second, 10*time.Millisecond)
	require.False(t, next.has("migrated"), "nothing was left to do")
	require.Eventually(t, func() bool { // it is ready before it stands for election
		_, text := next.get(t, "/metrics")
		return strings.Contains(text, "redlock_waiting 1")
	}, 10*time.Second, 10*time.Millisecond)
	require.False(t, next.has("leads"), "one at a time")

	began := time.Now()
	old.stop()
	sees(next, "next leads")
	require.Less(t, time.Since(began), 8*time.Second, "handed over, not waited for")
	nodes.At(0).Kill()
	nodes.At(1).Kill()
	code, text := next.get(t, "/readyz")
	require.Equal(t, 503, code)
	require.Contains(t, text, "no quorum")
	code, _ = next.get(t, "/livez")
	require.Equal(t, 200, code)
	next.stop()
	version, err := data.Get(t.Context(), schemaKey).Int()
	require.NoError(t, err)
	require.Equal(t, len(migrations), version)
}
