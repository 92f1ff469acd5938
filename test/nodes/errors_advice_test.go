package nodes_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
)

// unsafeAdvice matches the two steps that allow two holders if they are taken during an outage.
const unsafeAdvice = `(?i)\binit\b|TestMode|TEST_MODE|test-mode`

// quarantineError returns the error of an attempt that a quarantine must refuse.
func quarantineError(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) *redlock.QuorumError {
	t.Helper()
	_, err := l.Acquire(t.Context(), "x", append([]redlock.LockOption{redlock.WithWait(0)}, opts...)...)
	require.ErrorIs(t, err, redlock.ErrQuarantined)
	q, _ := errtype.As[*redlock.QuorumError](err)
	return q
}

func TestNewNodesAdviseTheTestModeOnceAndNeverInit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		l := nodes.NewLocker(t, locktest.NoLog)
		for range 2 {
			text := quarantineError(t, l).Error()
			require.Contains(t, text, "is new or has lost its data")
			require.Equal(t, 1, strings.Count(text, "in tests only, skip the wait with WithUnsafeTestMode()"), text)
			require.NotRegexp(t, `(?i)\binit\b|REDLOCK_`, text)
			time.Sleep(time.Second)
		}
		locksAtOnce(t, nodes.NewLocker(t, locktest.NoLog, redlock.WithUnsafeTestMode()))
	})
}

// The advice is followed after the program has waited, and long after, when the test mode alone would be refused.
func TestNewNodesLogThatTheWaitEndsAndHowADeveloperSkipsIt(t *testing.T) {
	for _, n := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			nodes := redlocktest.NewNodes(n)
			first := nodes.NewLocker(t, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
			require.NoError(t, first.Do(t.Context(), "x", context.Cause))
			time.Sleep(2 * time.Hour)
			require.NoError(t, first.Close())

			require.Regexp(t, `this ends by itself, and a call that waits then goes on.*own machine, and never in production, `+
				`skip the wait with WithUnsafeTestMode\(\) and an unused WithKeyPrefix`, log.String())
			if n == 1 { // of several nodes, some may answer before it is known that all are new
				require.NotRegexp(t, "quorum|quarantine|seal", log.String())
			}

			alone := nodes.NewLocker(t, locktest.NoLog, redlock.WithUnsafeTestMode())
			require.ErrorIs(t, alone.Do(t.Context(), "x", context.Cause), redlock.ErrConfig)
			advised := nodes.NewLocker(t, locktest.NoLog, redlock.WithUnsafeTestMode(), redlock.WithKeyPrefix("dev:"))
			require.NoError(t, advised.Do(t.Context(), "x", context.Cause, redlock.WithWait(0)))
		})
	}
}

func TestAnOutageAdvisesNeitherInitNorTheTestMode(t *testing.T) {
	evict := func(n *redlocktest.Node) {
		n.SetMaxMemory(1<<20, "allkeys-lru")
		n.EvictAll()
	}
	for name, c := range map[string]struct {
		fault     func(*redlocktest.Node)
		harmed    int  // how many of three nodes
		newClient bool // the client starts after the fault
		says      string
	}{
		"all restart under a client":  {(*redlocktest.Node).Forget, 3, false, "it has lost its data"},
		"all are flushed":             {(*redlocktest.Node).Flush, 3, false, "it has lost its data"},
		"most restart before a start": {(*redlocktest.Node).Forget, 2, true, "it has lost its data"},
		"all evict their seals":       {evict, 3, true, "WithCacheMode()"},
		"all are promoted":            {func(n *redlocktest.Node) { n.Demote(); n.Promote() }, 3, true, "it restarted or was promoted"},
		"empty replicas are promoted": {func(n *redlocktest.Node) { n.Forget(); n.Demote(); n.Promote() }, 3, true, "replaces another server"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log strings.Builder
				logged := redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))
				l, nodes := redlocktest.NewLocker(t, 3, logged)
				locksAtOnce(t, l)
				synctest.Wait()

				if c.newClient {
					require.NoError(t, l.Close())
				}
				for i := range c.harmed {
					c.fault(nodes.At(i))
				}
				if c.newClient {
					l = nodes.NewLocker(t, logged)
				}

				// Neither Check, nor the error of any call, nor the log gives the unsafe advice.
				require.NotRegexp(t, unsafeAdvice, fmt.Sprint(l.Check(t.Context())))
				for _, wait := range []time.Duration{0, 0, 2 * time.Second} {
					text := quarantineError(t, l, redlock.WithWait(wait)).Error()
					require.Contains(t, text, c.says)
					require.NotRegexp(t, unsafeAdvice, text)
				}
				require.NotRegexp(t, unsafeAdvice, quarantineError(t, nodes.NewLocker(t, locktest.NoLog)).Error(), "a later client")

				synctest.Wait()
				require.Contains(t, log.String(), c.says)
				require.NotRegexp(t, unsafeAdvice, log.String())
			})
		})
	}
}

// Two nodes look new, but the third has a seal from before its promotion, or may have one and does not answer.
func TestQuarantineAdvice_OmitsTheTestModeUnlessAllNodesAreNew(t *testing.T) {
	for name, fault := range map[string]func(*redlocktest.Node){
		"the third is down":       (*redlocktest.Node).Kill,
		"the third was a replica": func(n *redlocktest.Node) { n.Demote(); n.Promote() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, nodes := redlocktest.NewLocker(t, 3)
				require.NoError(t, l.Close())
				nodes.At(0).Forget()
				nodes.At(1).Forget()
				fault(nodes.At(2))
				nodes.At(2).Delay(time.Millisecond) // so that the other two decide the round
				require.NotRegexp(t, unsafeAdvice, quarantineError(t, nodes.NewLocker(t, locktest.NoLog)).Error())
			})
		})
	}
}

func TestInitForceWarnsOfAQuarantineThatItLeaves(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*testing.T, *redlock.Locker, *redlocktest.Node)
		warns  bool
	}{
		"new": {func(*testing.T, *redlock.Locker, *redlocktest.Node) {}, false},
		"initialized": {func(t *testing.T, l *redlock.Locker, _ *redlocktest.Node) {
			require.NoError(t, l.InitForce(t.Context()))
		}, false},
		"begun": {func(t *testing.T, l *redlock.Locker, _ *redlocktest.Node) { _ = quarantineError(t, l) }, true},
		"due": {func(t *testing.T, l *redlock.Locker, n *redlocktest.Node) {
			require.NoError(t, l.InitForce(t.Context()))
			n.Demote()
			n.Promote()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.NewNodes(1)
				first := nodes.NewLocker(t, locktest.NoLog)
				c.before(t, first, nodes.At(0))
				require.NoError(t, first.Close())

				var log strings.Builder
				l := nodes.NewLocker(t, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
				require.NoError(t, l.InitForce(t.Context()))

				synctest.Wait()
				require.Equal(t, c.warns, strings.Contains(log.String(), "InitForce does not end a quarantine"), log.String())
			})
		})
	}
}

func requireOneTimeLeft(t *testing.T, q *redlock.QuorumError) {
	t.Helper()
	quarantine, _ := errtype.As[*diag.Quarantined](q)
	require.Equal(t, quarantine.Left, q.RetryAfter)
}

func TestRetryAfterIsTheQuarantineThatTheErrorNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(1)
		nodes.At(0).Delay(10100 * time.Microsecond) // time passes between the attempt and the seal
		for _, wait := range []time.Duration{0, 0, 3 * time.Second} {
			requireOneTimeLeft(t, quarantineError(t, nodes.NewLocker(t, locktest.NoLog), redlock.WithWait(wait)))
			time.Sleep(time.Second)
		}
	})
}

// The node keeps the holder's key, but its remaining TTL is not what the caller has to wait for first.
func TestRetryAfterIsTheQuarantineThatAWaiterMeets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, locktest.NoLog)
		nodes.At(0).Put(locktest.DefaultPrefix+"x", "holder", time.Hour)
		time.AfterFunc(time.Second, func() {
			nodes.At(0).Delete("redlock:seal:" + locktest.DefaultPrefix)
			l.Health(t.Context()) // a poll does not read the seal
		})
		requireOneTimeLeft(t, quarantineError(t, l, redlock.WithWait(5*time.Second)))
	})
}

func TestAnErrorOfAWholeClusterIsGivenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		l := locktest.OverFake(t, f.Votes(3), locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))
		f.Mems[0].Flush()
		f.Mems[1].Flush()

		err := l.InitForce(t.Context())
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.Equal(t, 1, strings.Count(err.Error(), "has lost its data"), err)
		require.Equal(t, 1, strings.Count(err.Error(), "redis+cluster://"), "the votes share an entry: %v", err)
	})
}
