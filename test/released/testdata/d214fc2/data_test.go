package frozen

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/fence"
)

// connect returns a Locker on the scene's servers. Nobody closes it, so its leases outlast the process.
func connect() *redlock.Locker {
	opts := []redlock.Option{redlock.WithNodeTimeout(2 * time.Second)}
	if prefix, ok := os.LookupEnv("PREFIX"); ok {
		opts = append(opts, redlock.WithKeyPrefix(prefix))
	}
	urls := []string{os.Getenv("REDLOCK_NODES")}
	if !strings.Contains(urls[0], "://") {
		urls = strings.Split(urls[0], ",")
	}
	return must(redlock.New(must(redlock.ParseNodes(urls...)), opts...))
}

func save(t *testing.T, file, text string) {
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
}

func saved(file string) string { return string(must(os.ReadFile(file))) }

func TestStoreLeases(t *testing.T) {
	l := connect()
	counted := must(l.Acquire(ctx, "counted", redlock.WithFencing()))
	save(t, "fence", strconv.FormatUint(uint64(counted.Fence()), 10))
	require.NoError(t, counted.Release(ctx))
	save(t, "token", must(l.Acquire(ctx, "plain", redlock.WithLabel("worker 7"))).Token())
	must(l.AcquireShared(ctx, "shared"))
	must(l.AcquireAll(ctx, []string{"a", "b"}, redlock.WithBucket("pair")))
	must(redlock.NewSemaphore(l, "pool", 1).Acquire(ctx))
	settle()
}

func TestOpenLeases(t *testing.T) {
	l := connect()
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "plain")), redlock.ErrHeld)
	status := must(l.Inspect(ctx, "plain"))
	require.Equal(t, saved("token"), status.Token)
	require.Equal(t, "worker 7", status.Label)
	must(l.AcquireShared(ctx, "shared", redlock.WithWait(0))).Release(ctx)
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "shared")), redlock.ErrHeld)
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "b", redlock.WithBucket("pair"))), redlock.ErrHeld)
	require.ErrorIs(t, errOf(redlock.NewSemaphore(l, "pool", 1).TryAcquire(ctx)), redlock.ErrHeld)
	counted := must(l.TryAcquire(ctx, "counted", redlock.WithFencing()))
	require.Greater(t, uint64(counted.Fence()), must(strconv.ParseUint(saved("fence"), 10, 64)))
	require.NoError(t, l.Break(ctx, "plain", status.Token))
	must(l.Acquire(ctx, "plain", redlock.WithWait(10*time.Second)))
}

func TestStoreFile(t *testing.T) {
	require.NoError(t, fence.WriteFile("report", 7, []byte("seven"), 0o600))
}

func TestOpenFile(t *testing.T) {
	require.ErrorIs(t, fence.WriteFile("report", 6, nil, 0o600), fence.ErrStale)
	require.Equal(t, "seven", saved("report"))
	require.NoError(t, fence.WriteFile("report", 8, nil, 0o600))
}
