package lock_test

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

// This file has calls that must succeed, and the assertions that the subjects share.

// acquirer is a Locker, a spy or a Sharded.
type acquirer interface {
	Acquire(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error)
	TryAcquire(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error)
}

func acquire(t *testing.T, l acquirer, name string, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context(), name, opts...)
	require.NoError(t, err)
	return lease
}

func tryAcquire(t *testing.T, l acquirer, name string, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	lease, err := l.TryAcquire(t.Context(), name, opts...)
	require.NoError(t, err)
	return lease
}

func acquireShared(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	lease, err := l.AcquireShared(t.Context(), name, opts...)
	require.NoError(t, err)
	return lease
}

func acquireAll(t *testing.T, l *redlock.Locker, names []string, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	lease, err := l.AcquireAll(t.Context(), names, opts...)
	require.NoError(t, err)
	return lease
}

func redeem(t *testing.T, l *redlock.Locker, ticket string, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	lease, err := l.Redeem(t.Context(), ticket, opts...)
	require.NoError(t, err)
	return lease
}

func ticketOf(t *testing.T, lease *redlock.Lease, validFor time.Duration) string {
	t.Helper()
	ticket, err := lease.Ticket(t.Context(), validFor)
	require.NoError(t, err)
	return ticket
}

func statusOf(t *testing.T, l *redlock.Locker, name string) redlock.Status {
	t.Helper()
	status, err := l.Inspect(t.Context(), name)
	require.NoError(t, err)
	return status
}

// wants acquires x in the background. After an error it sends nil.
func wants(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) <-chan *redlock.Lease {
	got := make(chan *redlock.Lease, 1)
	go func() {
		lease, err := l.Acquire(t.Context(), "x", opts...)
		assert.NoError(t, err)
		got <- lease
	}()
	return got
}

// later releases a lease after d.
func later(t *testing.T, lease *redlock.Lease, d time.Duration) {
	time.AfterFunc(d, func() { assert.NoError(t, lease.Release(context.Background())) })
}

// errOf returns the error of a call, without its result.
func errOf[T any](_ T, err error) error { return err }

// requireAs returns the error of type E in the chain of err.
func requireAs[E error](t *testing.T, err error) (found E) {
	t.Helper()
	require.ErrorAs(t, err, &found)
	return found
}

// requireError requires an error that matches want, and whose text has all the words.
func requireError(t *testing.T, err, want error, words ...string) {
	t.Helper()
	require.ErrorIs(t, err, want)
	for _, word := range words {
		require.ErrorContains(t, err, word)
	}
}

// requireConfig requires a ConfigError that states its rule.
func requireConfig(t *testing.T, err error, words ...string) *redlock.ConfigError {
	t.Helper()
	requireError(t, err, redlock.ErrConfig, words...)
	conf := requireAs[*redlock.ConfigError](t, err)
	require.NotEmpty(t, conf.Rule)
	return conf
}

func requireLost(t *testing.T, err error, reason redlock.LostReason, words ...string) *redlock.LostError {
	t.Helper()
	requireError(t, err, redlock.ErrLost, words...)
	require.NotErrorIs(t, err, redlock.ErrReleased)
	lost := requireAs[*redlock.LostError](t, err)
	require.Equal(t, reason, lost.Reason)
	return lost
}

// closesWithin reports whether c is closed now, or within d.
func closesWithin(c <-chan struct{}, d time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(d):
		return isClosed(c)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// expiring returns a context whose deadline is d from now.
func expiring(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// cancelling returns a context that is cancelled after d. The cause may be nil.
func cancelling(t *testing.T, d time.Duration, cause error) context.Context {
	ctx, cancel := context.WithCancelCause(t.Context())
	time.AfterFunc(d, func() { cancel(cause) })
	return ctx
}

// waitFor lets l wait for a lock until ctx ends, and release it.
func waitFor(ctx context.Context, l *redlock.Locker, name string) <-chan error {
	done := make(chan error, 1)
	go func() {
		lease, err := l.Acquire(ctx, name)
		if err == nil {
			err = lease.Release(context.Background())
		}
		done <- err
	}()
	return done
}

func nothing(context.Context) error { return nil }

// took is how long f takes.
func took(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

func upTo(n int) (all []int) {
	for i := range n {
		all = append(all, i)
	}
	return all
}

func pauseOf(d time.Duration) redlock.LockOption {
	return redlock.WithBackoff(func(int) time.Duration { return d })
}

// p50 logs the spread of some durations, and returns their median.
func p50(t *testing.T, what string, all []time.Duration) time.Duration {
	t.Helper()
	slices.Sort(all)
	t.Logf("%s: p50 %v p90 %v p99 %v", what, all[len(all)/2], all[len(all)*9/10], all[len(all)*99/100])
	return all[len(all)/2]
}

// heapInUse is what is reachable.
func heapInUse() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // what a sync.Pool keeps survives the first
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
