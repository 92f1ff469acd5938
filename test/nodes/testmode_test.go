package nodes_test

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

const (
	testModeLine = "WithUnsafeTestMode() or REDLOCK_UNSAFE_TEST_MODE=true"
	refusedReal  = "belongs to a real deployment"
)

// locksAtOnce requires that one attempt wins a lock, and releases it.
func locksAtOnce(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) {
	t.Helper()
	lease, err := l.TryAcquire(t.Context(), "job", opts...)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
}

// refusedInTestMode requires that the test mode gets no lock, and is told why.
func refusedInTestMode(t *testing.T, l *redlock.Locker) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := l.Acquire(ctx, "refused")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.NotErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, refusedReal)
	require.ErrorContains(t, err, testModeLine)
}

// lastingKeys returns the keys of the nodes that never expire, with their values.
func lastingKeys(nodes *redlocktest.Nodes) (all []map[string]string) {
	for i := range nodes.Len() {
		keys := make(map[string]string)
		for _, key := range nodes.At(i).Keys() {
			if value, ttl, ok := nodes.At(i).Get(key); ok && ttl <= 0 {
				keys[key] = value
			}
		}
		all = append(all, keys)
	}
	return all
}

func TestTestModeOnAThrowAwayServer(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	over := func(opts ...redlock.Option) *redlock.Locker {
		return locktest.OverRealGroup(t, redlock.Universal(admin), append(opts, silently)...)
	}
	l := over(redlock.WithUnsafeTestMode())
	locksAtOnce(t, l)
	_, err := over(redlock.WithMaxTTL(time.Hour)).TryAcquire(t.Context(), "job")
	require.ErrorIs(t, err, redlock.ErrQuarantined, "a client without the mode takes it for a new server")
	require.ErrorContains(t, err, testModeLine)
	require.Eventually(t, func() bool { return admin.Exists(t.Context(), "redlock:quarantine:lock:").Val() == 1 }, time.Minute, time.Millisecond)
	locksAtOnce(t, l)
	locksAtOnce(t, over(redlock.WithUnsafeTestMode(), redlock.WithBestEffort(), redlock.WithMaxTTL(2*time.Minute)), redlock.WithTTL(2*time.Minute))

	var last redlock.Fence
	for _, forget := range []func() error{
		func() error { return admin.FlushDB(t.Context()).Err() },
		func() error { return admin.FlushAll(t.Context()).Err() },
		func() error { return admin.ScriptFlush(t.Context()).Err() },
		func() error { return server.Restart(t.Context(), true) },
	} {
		require.NoError(t, forget())
		lease, err := l.TryAcquire(t.Context(), "job", redlock.WithFencing())
		require.NoError(t, err)
		require.Greater(t, lease.Fence(), last)
		last = lease.Fence()
		_, err = over(redlock.WithUnsafeTestMode(), redlock.WithMaxTTL(time.Second)).TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))
	}
}

func TestTestModeOnSentinelAndCluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	for _, nodes := range [][]redlock.Node{
		{locktest.GroupNode(locktest.StartGroup(t))},
		redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr()}}, 3),
	} {
		over := func(prefix string, opts ...redlock.Option) *redlock.Locker {
			return locktest.OverRealGroup(t, nodes, append(opts, silently, redlock.WithKeyPrefix(prefix))...)
		}
		locksAtOnce(t, over("new:", redlock.WithUnsafeTestMode()))

		_, err := over("asked:").Seal(t.Context(), time.Minute)
		require.NoError(t, err)
		locksAtOnce(t, over("asked:", redlock.WithUnsafeTestMode()))

		require.NoError(t, over("real:").Init(t.Context()))
		refusedInTestMode(t, over("real:", redlock.WithUnsafeTestMode()))
		locksAtOnce(t, over("real:"))
	}
}

func TestTestModeLeavesNothingThatLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		l := nodes.NewLocker(t, redlock.WithUnsafeTestMode())
		require.NoError(t, l.Init(t.Context()))
		reports, err := l.Seal(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, redlock.SealReport{Node: "mem0"}, reports[0])
		locksAtOnce(t, l)
		time.Sleep(time.Minute)
		require.Equal(t, []map[string]string{{}, {}, {}}, lastingKeys(nodes))

		production := nodes.NewLocker(t)
		require.NoError(t, production.Init(t.Context()))
		locksAtOnce(t, production)
		refusedInTestMode(t, l)
	})
}

func TestTestModeRefusesARealDeployment(t *testing.T) {
	initialised := func(opts ...redlock.Option) func(*testing.T, *redlocktest.Nodes) {
		return func(t *testing.T, nodes *redlocktest.Nodes) {
			require.NoError(t, nodes.NewLocker(t, opts...).Init(t.Context()))
		}
	}
	askedOnce := func(t *testing.T, nodes *redlocktest.Nodes, opts ...redlock.Option) {
		l := nodes.NewLocker(t, opts...)
		_, err := l.Seal(t.Context(), 0)
		require.NoError(t, err)
		require.NoError(t, l.Close())
	}
	for name, deploy := range map[string]func(*testing.T, *redlocktest.Nodes){
		"by Init":           initialised(),
		"of another maxTTL": initialised(redlock.WithMaxTTL(time.Minute)),
		"of best effort":    func(t *testing.T, nodes *redlocktest.Nodes) { askedOnce(t, nodes, redlock.WithBestEffort()) },
		"of a later list":   func(t *testing.T, nodes *redlocktest.Nodes) { askedOnce(t, nodes, redlock.WithListVersion(2)) },
		"by a service that sat out the quarantine": func(t *testing.T, nodes *redlocktest.Nodes) {
			require.NoError(t, nodes.NewLocker(t, silently).Do(t.Context(), "other", func(context.Context) error { return nil }))
			time.Sleep(time.Minute)
		},
		"by jobs that never waited": func(t *testing.T, nodes *redlocktest.Nodes) {
			askedOnce(t, nodes)
			time.Sleep(2 * time.Hour)
		},
		"restarted with their data": func(t *testing.T, nodes *redlocktest.Nodes) {
			initialised()(t, nodes)
			for i := range nodes.Len() {
				nodes.At(i).Kill()
				nodes.At(i).Start()
			}
		},
		"one in quarantine": func(t *testing.T, nodes *redlocktest.Nodes) {
			initialised()(t, nodes)
			nodes.At(0).Forget()
			askedOnce(t, nodes)
		},
		"retired": func(t *testing.T, nodes *redlocktest.Nodes) {
			require.NoError(t, nodes.NewLocker(t).Retire(t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.NewNodes(3)
				deploy(t, nodes)
				before := lastingKeys(nodes)
				l := nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently)
				refusedInTestMode(t, l)
				require.ErrorContains(t, l.Init(t.Context()), refusedReal)
				_, err := l.Seal(t.Context(), 0)
				require.ErrorContains(t, err, refusedReal)
				require.False(t, l.Check(t.Context())[2].OK)
				other := redlocktest.NewNamedNodes("other", 3).Nodes()
				for _, err := range []error{l.Reseal(t.Context()), l.Retire(t.Context()), l.Reconfigure(t.Context(), other), l.UndoReconfigure(t.Context(), other)} {
					require.ErrorIs(t, err, redlock.ErrConfig)
					require.ErrorContains(t, err, "neither needs nor writes")
				}
				require.Equal(t, before, lastingKeys(nodes))
			})
		})
	}
}

// A server that restarts empty looks new, and has forgotten the holder.
func TestTestModeStaysRefusedAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := redlocktest.NewLocker(t, 1)
		l := nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently)
		refusedInTestMode(t, l)
		nodes.At(0).Forget()
		time.Sleep(time.Minute)
		refusedInTestMode(t, l)
		locksAtOnce(t, nodes.NewLocker(t, redlock.WithUnsafeTestMode()))
	})
}

func TestTestModeBesideAClientThatAskedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		service := nodes.NewLocker(t, silently)
		_, err := service.TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		synctest.Wait()
		before := lastingKeys(nodes)
		for i := range nodes.Len() {
			nodes.At(i).Delay(time.Duration(i+1) * 50 * time.Millisecond)
		}

		var log strings.Builder
		l := nodes.NewLocker(t, redlock.WithUnsafeTestMode(), redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		locksAtOnce(t, l)
		require.NoError(t, l.Close())
		require.Equal(t, 3, strings.Count(log.String(), "ignores the seal and quarantine of another client"))
		for i, keys := range lastingKeys(nodes) {
			maps.DeleteFunc(keys, func(key, _ string) bool { return key == "redlock:u:lock:" })
			require.Equal(t, before[i], keys)
		}
		_, err = nodes.NewLocker(t, silently).TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrQuarantined, "the quarantine stands for the others")

		// The service outlasts its quarantine, and tests go on beside it.
		lease, err := service.Acquire(t.Context(), "job")
		require.NoError(t, err)
		time.Sleep(2 * time.Hour)
		l = nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently)
		_, err = l.TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))
		locksAtOnce(t, l)
	})
}

// The newcomer reads the error, adds the line and runs the test again.
func TestTestModeAfterAFailedRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(1)
		first := nodes.NewLocker(t, silently)
		_, err := first.TryAcquire(t.Context(), "job")
		require.ErrorContains(t, err, testModeLine)
		require.NoError(t, first.Close())
		time.Sleep(10 * time.Minute)
		locksAtOnce(t, nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently))
	})
}

func TestTestModeWaitersOutlastAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, redlock.WithUnsafeTestMode(), silently)
		lease, err := l.Acquire(t.Context(), "job", redlock.WithoutRenewal())
		require.NoError(t, err)
		time.AfterFunc(time.Second, nodes.At(0).Flush)
		next, err := nodes.NewLocker(t, redlock.WithUnsafeTestMode()).Acquire(t.Context(), "job", redlock.WithWait(3*time.Second))
		require.NoError(t, err)
		require.NoError(t, next.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	})
}

// The mode does not hide that a lock is gone.
func TestTestModeLosesALeaseToAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, redlock.WithUnsafeTestMode(), silently)
		lease, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		nodes.At(0).Flush()
		time.Sleep(time.Minute)
		require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrLost)
		locksAtOnce(t, l)
	})
}
