package promredlock_test

import (
	"context"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// service is a watched Locker on one node, and another Locker without hooks.
type service struct {
	*testing.T
	metrics  *promredlock.Metrics
	l, other *redlock.Locker
	node     *redlocktest.Node
	callers  sync.WaitGroup
}

func inService(t *testing.T, name string, test func(s *service)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := promredlock.New()
			l, nodes := redlocktest.NewLocker(t, 1, redlock.WithHooks(m.Hooks()), quiet)
			m.Watch(l)

			s := &service{T: t, metrics: m, l: l, other: nodes.NewLocker(t, quiet), node: nodes.At(0)}
			t.Cleanup(s.callers.Wait)
			test(s)
		})
	})
}

// repeat calls once a second until the test ends, each time with the given timeout.
func (s *service) repeat(timeout time.Duration, call func(context.Context) error) {
	s.callers.Go(func() {
		for s.Context().Err() == nil {
			ctx, cancel := context.WithTimeout(s.Context(), timeout)
			_ = call(ctx)
			cancel()
			time.Sleep(time.Second)
		}
	})
	synctest.Wait()
}

// blocked returns redlock_blocked_seconds, or 0 if it is absent.
func (s *service) blocked() float64 {
	line := regexp.MustCompile(`\nredlock_blocked_seconds (.*)`).FindStringSubmatch(scrape(s.T, s.metrics))
	if line == nil {
		return 0
	}

	seconds, err := strconv.ParseFloat(line[1], 64)
	require.NoError(s, err)
	return seconds
}

// hot is also the only permit of the semaphore "a".
const hot = "a#0"

func hang(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func do(l *redlock.Locker, work func(context.Context) error, opts ...redlock.LockOption) func(context.Context) error {
	return func(ctx context.Context) error { return l.Do(ctx, hot, work, opts...) }
}

// waits has each kind of call that waits for hot.
var waits = map[string]func(s *service) func(context.Context) error{
	"plain": func(s *service) func(context.Context) error { return do(s.l, nothing) },
	"fair":  func(s *service) func(context.Context) error { return do(s.l, nothing, redlock.WithFair()) },
	"wait":  func(s *service) func(context.Context) error { return do(s.l, nothing, redlock.WithWait(4*time.Second)) },
	"holder wait": func(s *service) func(context.Context) error {
		return do(s.l, nothing, redlock.WithHolderWait(time.Hour))
	},
	"reader": func(s *service) func(context.Context) error {
		return func(ctx context.Context) error { return s.l.DoShared(ctx, hot, nothing) }
	},
	"multi-lock": func(s *service) func(context.Context) error {
		return func(ctx context.Context) error { return s.l.DoAll(ctx, []string{hot, "b"}, nothing) }
	},
	"semaphore": func(s *service) func(context.Context) error {
		return func(ctx context.Context) error { return redlock.NewSemaphore(s.l, "a", 1).Do(ctx, nothing) }
	},
}

func TestAStuckHolderBlocksItsWaiters(t *testing.T) {
	for kind, wait := range waits {
		for _, timeout := range []time.Duration{100 * time.Millisecond, time.Hour} {
			inService(t, kind+"/"+timeout.String(), func(s *service) {
				s.repeat(timeout, wait(s))

				for _, holder := range []*redlock.Locker{s.l, s.other} {
					lease, err := holder.Acquire(s.Context(), hot)
					require.NoError(s, err)
					time.Sleep(85 * time.Second)
					require.InDelta(s, 75, s.blocked(), 10)

					require.NoError(s, lease.Release(s.Context()))
					time.Sleep(3 * time.Second)
					require.Zero(s, s.blocked())
				}
			})
		}
	}
}

func TestOtherAcquiresDoNotHideAStuckHolder(t *testing.T) {
	inService(t, "readers", func(s *service) {
		s.repeat(time.Hour, func(ctx context.Context) error { return s.other.DoShared(ctx, hot, hang) })
		s.repeat(time.Hour, waits["reader"](s))
		s.repeat(100*time.Millisecond, do(s.l, nothing))

		time.Sleep(time.Minute)
		require.Greater(s, s.blocked(), 50.0)
	})

	inService(t, "multi-locks with the same first name", func(s *service) {
		s.repeat(time.Hour, do(s.other, hang))
		for _, second := range []string{hot, "b"} {
			s.repeat(100*time.Millisecond, func(ctx context.Context) error { return s.l.DoAll(ctx, []string{"a", second}, nothing) })
		}

		time.Sleep(time.Minute)
		require.Greater(s, s.blocked(), 50.0)
	})
}

func TestCallersThatExpectAHolderAreNotBlocked(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{
		"no wait": {redlock.WithWait(0)}, "no holder wait": {redlock.WithHolderWait(0)},
		"standby": {redlock.WithStandby()}, "rerun": {redlock.WithOncePer(time.Hour), redlock.WithRerun()},
	} {
		inService(t, name, func(s *service) {
			s.repeat(time.Hour, do(s.other, hang))
			s.repeat(25*time.Second, do(s.l, nothing, opts...))

			time.Sleep(time.Minute)
			require.Zero(s, s.blocked())
		})
	}

	inService(t, "election and TryAcquire", func(s *service) {
		lead := func(ctx context.Context, _ election.Term) error { return hang(ctx) }
		for _, l := range []*redlock.Locker{s.other, s.l} {
			s.repeat(time.Hour, func(ctx context.Context) error { return election.New(l, hot).Run(ctx, lead) })
		}
		s.repeat(time.Hour, func(ctx context.Context) error {
			_, err := s.l.TryAcquire(ctx, hot)
			return err
		})

		time.Sleep(time.Minute)
		require.Zero(s, s.blocked())
	})
}

func TestAJobIsBlockedOnlyByARunOfAnEarlierPeriod(t *testing.T) {
	inService(t, "once in two minutes", func(s *service) {
		period := redlock.WithOncePer(2 * time.Minute)
		s.repeat(time.Hour, do(s.other, hang, period))
		s.repeat(time.Hour, do(s.l, nothing, period))

		time.Sleep(110 * time.Second)
		require.Zero(s, s.blocked())
		time.Sleep(time.Minute)
		require.Positive(s, s.blocked())
	})
}

// Callers that are kept out by a crash pause do not count as blocked.
func TestACrashPauseIsNoHolder(t *testing.T) {
	inService(t, "callers with deadlines", func(s *service) {
		pause := redlock.WithCrashPause(time.Hour)
		_, err := s.other.Acquire(s.Context(), hot, pause, redlock.WithoutRenewal())
		require.NoError(s, err)
		time.Sleep(time.Minute)

		s.repeat(2*time.Second, do(s.l, nothing, pause))
		time.Sleep(time.Minute)
		require.Zero(s, s.blocked())
	})
}

func TestABusyLockIsNotBlocked(t *testing.T) {
	inService(t, "each caller waits for 40 s", func(s *service) {
		for range 20 {
			s.repeat(time.Hour, do(s.l, func(context.Context) error {
				time.Sleep(2 * time.Second)
				return nil
			}))
		}

		time.Sleep(2 * time.Minute)
		require.LessOrEqual(s, s.blocked(), 2.0)
	})
}

func TestALockerWithoutHooksMeasuresNoWaits(t *testing.T) {
	inService(t, "behind a stuck holder", func(s *service) {
		s.repeat(time.Hour, do(s.l, hang))
		s.repeat(time.Hour, do(s.other, nothing))

		time.Sleep(time.Minute)
		require.Empty(s, s.other.Blocked())
	})
}

// Callers that wait for a dead, hung or read-only node do not count as blocked. Their cancelled acquires have the reason
// no_quorum, and none has held.
func TestAnOutageIsNoHolder(t *testing.T) {
	for name, fail := range map[string]func(*redlocktest.Node){
		"dead": (*redlocktest.Node).Kill, "hung": (*redlocktest.Node).Hang, "read-only": (*redlocktest.Node).Demote,
	} {
		for kind, wait := range waits {
			inService(t, name+"/"+kind, func(s *service) {
				fail(s.node)
				for _, timeout := range []time.Duration{100 * time.Millisecond, 3 * time.Second, time.Hour} {
					s.repeat(timeout, wait(s))
				}

				time.Sleep(time.Minute)
				require.Zero(s, s.blocked())
				got := scrape(s.T, s.metrics)
				require.Contains(s, got, `redlock_acquires_cancelled_total{redlock_reason="no_quorum"}`)
				require.NotContains(s, got, `redlock_reason="held"`)
			})
		}
	}
}

func TestACancelledAcquireHasItsReason(t *testing.T) {
	for reason, prepare := range map[string]func(s *service){
		"held":      func(s *service) { s.repeat(time.Hour, do(s.other, hang)) },
		"no_quorum": func(s *service) { s.node.Kill() },
		"no_answer": func(s *service) { s.node.Hang() },
	} {
		inService(t, reason, func(s *service) {
			prepare(s)
			ctx, cancel := context.WithTimeout(s.Context(), 50*time.Millisecond)
			defer cancel()

			require.ErrorIs(s, s.l.Do(ctx, hot, nothing), context.DeadlineExceeded)
			requireLines(s.T, scrape(s.T, s.metrics), `redlock_acquires_cancelled_total{redlock_reason="`+reason+`"} 1`,
				`redlock_acquire_duration_seconds_count{redlock_outcome="cancelled",redlock_shared="false"} 1`)
		})
	}
}
