package lock_test

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

// finder has the calls that look for a lock or a job, which a Locker and a Sharded share.
type finder interface {
	Inspect(ctx context.Context, name string) (redlock.Status, error)
	Break(ctx context.Context, name, token string) error
	AskFor(ctx context.Context, name string) error
	Job(ctx context.Context, name string) (redlock.JobStatus, error)
	Reset(ctx context.Context, name string, opts ...redlock.LockOption) (redlock.ResetResult, error)
	Held(ctx context.Context, pattern string) ([]redlock.Status, error)
	Busy(ctx context.Context, pattern string) ([]redlock.Status, error)
	Jobs(ctx context.Context, pattern string) ([]redlock.JobStatus, error)
}

// searches returns the calls that look for name, on l alone and as one of two groups.
func searches(t *testing.T, l *redlock.Locker, name, token string) map[string]func() error {
	t.Helper()
	ctx := t.Context()
	calls := map[string]func() error{
		"LastRun": func() error { return errOf(l.LastRun(ctx, name)) },
		"Leader":  func() error { return errOf(election.New(l, name).Leader(ctx)) },
	}

	for kind, f := range map[string]finder{"Locker": l, "Sharded": redlock.Shard(l, otherGroup(t))} {
		calls[kind+".Inspect"] = func() error { return errOf(f.Inspect(ctx, name)) }
		calls[kind+".Break"] = func() error { return f.Break(ctx, name, token) }
		calls[kind+".AskFor"] = func() error { return f.AskFor(ctx, name) }
		calls[kind+".Job"] = func() error { return errOf(f.Job(ctx, name)) }
		calls[kind+".Reset"] = func() error { return errOf(f.Reset(ctx, name)) }
		calls[kind+".Held"] = func() error { return errOf(f.Held(ctx, name)) }
		calls[kind+".Busy"] = func() error { return errOf(f.Busy(ctx, name)) }
		calls[kind+".Jobs"] = func() error { return errOf(f.Jobs(ctx, name)) }
	}
	return calls
}

func otherGroup(t *testing.T) *redlock.Locker {
	t.Helper()
	l := newLocker(t, redlocktest.NewNamedNodes("other", 1).Nodes())
	require.NoError(t, l.InitForce(t.Context()))
	return l
}

func TestNames_WithStrayBytesAreNotCalledFree(t *testing.T) {
	for _, name := range []string{"job\n", "job\r\n", "job\r", "\tjob", "job\x00", "job\u0085", "\ufeffjob", "\xff\xfej\x00o\x00b\x00", "job\xa0"} {
		inWorld(t, setup{}, func(t *testing.T, w *world) {
			lease := w.hold("job", redlock.WithOncePer(time.Hour))

			for call, search := range searches(t, w.connected(), name, lease.Token()) {
				require.ErrorIs(t, search(), redlock.ErrConfig, "%s(%q)", call, name)
			}
		})
	}
}

func TestNames_WithoutStrayBytesMayMatchNothing(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		for call, search := range searches(t, w.connected(), "a job é", "token") {
			require.NoError(t, search(), call)
		}
	})
}

func TestNames_WithStrayBytesFindWhatIsStoredUnderThem(t *testing.T) {
	for _, name := range []string{"job\n", "\ufeffjob", "id:\x00\xff"} {
		inWorld(t, setup{}, func(t *testing.T, w *world) {
			l := w.connected()
			w.mems.Put("lock:"+name, "token", time.Hour)

			require.True(t, statusOf(t, l, name).Held)
			require.NoError(t, l.AskFor(w.ctx, name))
			for _, f := range []finder{l, redlock.Shard(l, otherGroup(t))} {
				held, err := f.Held(w.ctx, name)
				require.NoError(t, err)
				require.Equal(t, []string{name}, namesOf(held))
			}

			require.NoError(t, l.Break(w.ctx, name, "token"))
			w.gone("lock:" + name)
		})
	}
}

func TestBreak_RefusesAReadersTokenWithALineEnd(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		reader := acquireShared(t, l, "x")
		synctest.Wait()

		err := l.Break(w.ctx, "x", reader.Token()+"\n")

		require.Equal(t, "token", requireConfig(t, err, `stray '\n'`).What)
		require.NotContains(t, err.Error(), reader.Token())
	})
}

func TestNames_ThatAreTooLongAreRefusedUncopied(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		long := strings.Repeat("x", 16<<20)
		ticket := "redlock1." + long
		l, ctx := w.connected(), w.ctx
		shards := redlock.Shard(l, otherGroup(t))

		calls := searches(t, l, long, "token")
		calls["Acquire"] = func() error { return errOf(l.Acquire(ctx, long)) }
		calls["AcquireAll"] = func() error { return errOf(l.AcquireAll(ctx, []string{"a", long})) }
		calls["NewSemaphore"] = func() error { return errOf(redlock.NewSemaphore(l, long, 128).Acquire(ctx)) }
		calls["Sharded.Acquire"] = func() error { return errOf(shards.Acquire(ctx, long)) }
		calls["Sharded.AcquireAll"] = func() error { return errOf(shards.AcquireAll(ctx, []string{long, "a", "b", "c", "d", "e"})) }
		calls["Mutex.Lock"] = func() error { return redsync.Over(l).NewMutex(long).Lock() }
		calls["Break's token"] = func() error { return l.Break(ctx, "x", long) }
		calls["Redeem"] = func() error { return errOf(l.Redeem(ctx, ticket)) }
		calls["WithLabel"] = func() error { return errOf(l.Acquire(ctx, "x", redlock.WithLabel(long))) }
		calls["WithBucket"] = func() error { return errOf(l.Acquire(ctx, "x", redlock.WithBucket(long))) }
		calls["WithKeyPrefix"] = func() error { return errOf(redlock.New(w.list(), redlock.WithKeyPrefix(long))) }

		for call, refuse := range calls {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := refuse()
			runtime.ReadMemStats(&after)

			require.ErrorIs(t, err, redlock.ErrConfig, call)
			require.Less(t, len(err.Error()), 300, call)
			require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(len(long)/2), call)
		}
	})
}

// JSON takes six bytes for each "<".
func TestRedeem_TakesTheLongestTicket(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := newLocker(t, w.list(), redlock.WithKeyPrefix(strings.Repeat("<", 128)), redlock.WithBucket(strings.Repeat("<", 512)))
		require.NoError(t, l.InitForce(w.ctx))

		redeem(t, l, ticketOf(t, acquire(t, l, strings.Repeat("<", 4096)), time.Minute))
	})
}
