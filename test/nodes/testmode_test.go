package nodes_test

import (
	"context"
	"log/slog"
	"maps"
	"strconv"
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
	testModeLine = "WithUnsafeTestMode()"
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
	require.ErrorContains(t, err, "turn the test mode off")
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
	for i, forget := range []func() error{
		func() error { return admin.FlushDB(t.Context()).Err() },
		func() error { return admin.FlushAll(t.Context()).Err() },
		func() error { return admin.ScriptFlush(t.Context()).Err() },
		func() error { return server.Restart(t.Context(), true) },
	} {
		require.NoError(t, forget(), "step %d", i)
		lease, err := l.TryAcquire(t.Context(), "job", redlock.WithFencing())
		require.NoError(t, err, "step %d", i)
		require.Greater(t, lease.Fence(), last, "step %d", i)
		last = lease.Fence()
		_, err = over(redlock.WithUnsafeTestMode(), redlock.WithMaxTTL(time.Second)).TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrHeld, "step %d", i)
		require.NoError(t, lease.Release(t.Context()), "step %d", i)
	}
}

func TestTestModeOnSentinelAndCluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c, g := locktest.StartCluster(t, 3, 0), locktest.StartGroup(t)
	for i, nodes := range [][]redlock.Node{
		{locktest.GroupNode(g)},
		redlock.Universal(universalClient(t, redis.UniversalOptions{MasterName: g.Name, Addrs: g.Addrs()})),
		redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr()}}, 3),
	} {
		over := func(prefix string, opts ...redlock.Option) *redlock.Locker {
			return locktest.OverRealGroup(t, nodes, append(opts, silently, redlock.WithKeyPrefix(strconv.Itoa(i)+prefix))...)
		}
		locksAtOnce(t, over("new:", redlock.WithUnsafeTestMode()))

		_, err := over("asked:").Seal(t.Context(), time.Minute)
		require.NoError(t, err)
		locksAtOnce(t, over("asked:", redlock.WithUnsafeTestMode()))

		require.NoError(t, over("real:").InitForce(t.Context()))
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
		require.NoError(t, production.InitForce(t.Context()))
		locksAtOnce(t, production)
		refusedInTestMode(t, l)
	})
}

// servesForAMinute plays a service without the test mode that outlasts the quarantine.
func servesForAMinute(t *testing.T, nodes *redlocktest.Nodes) {
	t.Helper()
	l := nodes.NewLocker(t, silently)
	for range 2 { // the first lock needs only a quorum out of quarantine
		require.NoError(t, l.Do(t.Context(), "other", func(context.Context) error {
			synctest.Wait() // otherwise the release may cancel the call to the slowest node before it is sent
			return nil
		}))
		time.Sleep(30 * time.Second)
	}
	require.NoError(t, l.Close())
}

func TestTestModeRefusesARealDeployment(t *testing.T) {
	initialised := func(opts ...redlock.Option) func(*testing.T, *redlocktest.Nodes) {
		return func(t *testing.T, nodes *redlocktest.Nodes) {
			require.NoError(t, nodes.NewLocker(t, append(opts, locktest.NoLog)...).Init(t.Context()))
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
		"by a service that sat out the quarantine": servesForAMinute,
		"by jobs that never waited": func(t *testing.T, nodes *redlocktest.Nodes) {
			askedOnce(t, nodes)
			time.Sleep(2 * time.Hour)
		},
		"by a service that a test met a day ago": func(t *testing.T, nodes *redlocktest.Nodes) {
			askedOnce(t, nodes)
			askedOnce(t, nodes, redlock.WithUnsafeTestMode(), silently)
			require.Contains(t, lastingKeys(nodes)[0], "redlock:u:lock:")
			servesForAMinute(t, nodes)
			time.Sleep(25 * time.Hour)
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

				// The Locker in test mode is refused, and Check reports a problem.
				l := nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently)
				refusedInTestMode(t, l)
				require.ErrorContains(t, l.Init(t.Context()), refusedReal)
				_, err := l.Seal(t.Context(), 0)
				require.ErrorContains(t, err, refusedReal)
				require.False(t, l.Check(t.Context())[2].OK)

				// Each change of the deployment is refused, too.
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

// The one server that has shown a real deployment speaks for the others, also when it is gone.
func TestTestMode_StaysRefusedWhenTheOnlySealedServerIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		production := nodes.NewLocker(t)
		require.NoError(t, production.InitForce(t.Context()))
		require.NoError(t, production.Close())
		nodes.At(1).Forget()
		nodes.At(2).Forget()
		l := nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently)
		require.ErrorContains(t, l.Init(t.Context()), refusedReal)
		nodes.At(0).Kill()
		for range 3 {
			refusedInTestMode(t, l)
			time.Sleep(time.Minute)
		}
	})
}

// A test that cleans up must not take locks from the holders of a real deployment.
func TestTestModeBreaksNoRealLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		production, nodes := redlocktest.NewLocker(t, 3)
		lease, err := production.Acquire(t.Context(), "job")
		require.NoError(t, err)
		inTest := func() *redlock.Locker { return nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently) }
		err = inTest().Break(t.Context(), "job", lease.Token())
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, refusedReal)
		_, err = inTest().Inspect(t.Context(), "job")
		require.ErrorContains(t, err, refusedReal)
		time.Sleep(time.Minute)
		require.NoError(t, lease.Release(t.Context()))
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
		for _, pause := range []time.Duration{10 * time.Minute, 30 * 24 * time.Hour} {
			time.Sleep(pause)
			l := nodes.NewLocker(t, redlock.WithUnsafeTestMode(), silently)
			locksAtOnce(t, l)
			require.NoError(t, l.Close())
		}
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

// playTestMode is the part of TestTheReleasedClient in which the released client meets the test mode and its key.
func playTestMode(t *testing.T, released string) {
	const sealKey, copyKey = "redlock:seal:lock:", "redlock:u:lock:"
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	get := func(key string) string { return admin.Get(t.Context(), key).Val() }
	await := func(is func() bool) { require.Eventually(t, is, time.Minute, 5*time.Millisecond) }
	inTest := func() *redlock.Locker {
		return locktest.OverRealGroup(t, redlock.Universal(admin), redlock.WithUnsafeTestMode(), silently)
	}
	on := func(name string) *clientProcess { return startClient(t, released, name, []*redis.Client{admin}) }

	// The released client asks first. The test mode leaves its seal and its quarantine as they are.
	service, later := on("of-service"), on("of-test")
	require.Contains(t, service.gets("error", "acquire"), "quarantined")
	await(func() bool { return get(sealKey) != "" })
	fresh := get(sealKey)
	test := inTest()
	lease, err := test.TryAcquire(t.Context(), "of-test")
	require.NoError(t, err)
	await(func() bool { return get(copyKey) == fresh })
	require.Equal(t, fresh, get(sealKey))
	require.Positive(t, admin.PTTL(t.Context(), "redlock:quarantine:lock:").Val())
	require.Contains(t, later.gets("error", "acquire"), "quarantined")

	// After the quarantine they exclude each other, also once the released client has taken the time from the seal.
	service.acquire()
	later.name = "free" // each process times the quarantine by itself, so this one has to see its end too
	later.acquire()
	later.release()
	later.name = "of-test"
	later.gets("held", "acquire")
	await(func() bool { return get(sealKey) != fresh })
	_, err = inTest().TryAcquire(t.Context(), "of-service")
	require.ErrorIs(t, err, redlock.ErrHeld)
	service.release()
	require.NoError(t, lease.Release(t.Context()))
	require.NoError(t, test.Close())

	// The copy alone stands on a restarted server. It spares no quarantine, and hides no real deployment.
	restart := func() {
		require.NoError(t, server.Restart(t.Context(), true))
		require.NoError(t, admin.Set(t.Context(), copyKey, fresh, 0).Err())
	}
	for _, c := range []*clientProcess{service, later} {
		require.NoError(t, c.cmd.Process.Kill())
	}
	restart()
	on("-").gets("ok", "init")
	refusedInTestMode(t, inTest())
	on("job").gets("ok", "acquire")
	restart()
	require.Contains(t, on("job").gets("error", "acquire"), "quarantined")
}
