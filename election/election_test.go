package election_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	if builtin.Main() { // a process of candidates
		os.Exit(0)
	}
	testmain.Run(m)
}

// until leads until its context ends.
func until(ctx context.Context, _ election.Term) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// The first round of a campaign does not wait, which is no reason to warn of the options for waiting.
func TestAPreferredLeaderGetsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		e := election.New(l, "scheduler", redlock.WithAsking(), redlock.WithFair())
		require.NoError(t, e.Run(t.Context(), func(context.Context, election.Term) error { return nil }))
		require.Empty(t, log.String())
	})
}

// Every candidate leads once and resigns: one at a time, with rising numbers.
func TestOneLeadsAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := redlocktest.NewLocker(t, 3)
		const candidates = 5
		var leading atomic.Int32
		var terms []redlock.Fence // guarded by the election

		var wg sync.WaitGroup
		for range candidates {
			e := election.New(nodes.NewLocker(t), "boss")
			wg.Go(func() {
				err := e.Run(t.Context(), func(_ context.Context, term election.Term) error {
					if leading.Add(1) != 1 {
						t.Error("two leaders")
					}
					terms = append(terms, term.Fence)
					time.Sleep(15 * time.Second) // longer than the TTL, so the term needs renewals
					leading.Add(-1)
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()

		require.Len(t, terms, candidates)
		require.IsIncreasing(t, terms)
	})
}

// A leader that is cut off stops before its lease ends, and leads again afterwards
// with a higher number.
func TestALostTermIsFollowedByAnother(t *testing.T) {
	for name, says := range map[string]func(context.Context) error{
		"nil": func(context.Context) error { return nil }, "cause": context.Cause, "error": context.Context.Err,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, nodes := redlocktest.NewLocker(t, 3, quiet())
				var terms []redlock.Fence

				err := election.New(l, "boss").Run(t.Context(), func(ctx context.Context, term election.Term) error {
					terms = append(terms, term.Fence)
					if len(terms) == 2 {
						return nil
					}

					lease, _ := redlock.FromContext(ctx)
					nodes.At(0).Hang()
					nodes.At(1).Hang()
					<-ctx.Done()
					require.True(t, time.Now().Before(lease.Until()))
					require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)

					nodes.At(0).Resume()
					nodes.At(1).Resume()
					return says(ctx)
				})

				require.NoError(t, err)
				require.Len(t, terms, 2)
				require.IsIncreasing(t, terms)
			})
		})
	}
}

// Each step ends Run in another way.
func TestRun_ReturnsWhatEndedIt(t *testing.T) {
	broken := errors.New("broken")
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		e := election.New(l, "boss", redlock.WithWait(0)) // has no effect

		err := e.Run(t.Context(), func(context.Context, election.Term) error { return broken })
		require.Equal(t, broken, err, "lead's error")

		err = e.Run(t.Context(), func(ctx context.Context, _ election.Term) error {
			lease, _ := redlock.FromContext(ctx)
			require.NoError(t, nodes.NewLocker(t).Break(ctx, "boss", lease.Token()))
			<-ctx.Done()
			return broken
		})
		require.ErrorIs(t, err, broken, "an error of lead's own after a loss")
		require.ErrorIs(t, err, redlock.ErrLost)

		ctx, cancel := context.WithCancel(t.Context())
		err = e.Run(ctx, func(ctx context.Context, term election.Term) error {
			cancel()
			return until(ctx, term)
		})
		require.ErrorIs(t, err, context.Canceled, "while it leads")

		held, err := nodes.NewLocker(t).Acquire(t.Context(), "boss")
		require.NoError(t, err)
		ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		require.ErrorIs(t, e.Run(ctx, until), context.DeadlineExceeded, "while it waits")
		require.Equal(t, time.Minute, time.Since(start))
		require.NoError(t, held.Release(t.Context()))

		require.PanicsWithValue(t, "lead", func() {
			_ = e.Run(t.Context(), func(context.Context, election.Term) error { panic("lead") })
		})

		require.ErrorIs(t, election.New(l, "").Run(t.Context(), until), redlock.ErrConfig)
		require.ErrorIs(t, e.Run(t.Context(), nil), redlock.ErrConfig)

		err = e.Run(t.Context(), func(ctx context.Context, term election.Term) error {
			go l.Close()
			return until(ctx, term)
		})
		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

// An outage ends the leases of a process one after the other. Whichever is first, the
// candidate stays.
func TestRun_CampaignsAgainIfAnOutageEndsAnInnerLockFirst(t *testing.T) {
	for second := range 10 {
		synctest.Test(t, func(t *testing.T) {
			l, nodes := redlocktest.NewLocker(t, 3)
			terms := 0

			// The inner lease begins 2 s after the term's, so the start of the outage decides which of them is lost first.
			outage := time.AfterFunc(time.Duration(3+second)*time.Second, func() {
				for i := range 3 {
					nodes.At(i).Kill()
				}
				time.Sleep(20 * time.Second)
				for i := range 3 {
					nodes.At(i).Start()
				}
			})
			defer outage.Stop()

			err := election.New(l, "boss").Run(t.Context(), func(ctx context.Context, _ election.Term) error {
				if terms++; terms == 2 {
					return election.ErrDone
				}
				time.Sleep(2 * time.Second)
				return l.Do(ctx, "inner", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
			})

			require.NoError(t, err, "an outage after %d s", 3+second)
			require.Equal(t, 2, terms)
		})
	}
}

func TestAQuorumWaitHidesNoOutageFromTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, redlock.WithQuorumWait(time.Minute))
		stall := func() {
			nodes.At(0).Hang()
			time.AfterFunc(5*time.Second, nodes.At(0).Resume)
		}

		stall()
		began, waited, terms := time.Now(), time.Hour, 0
		e := election.New(l, "boss").WhenWaiting(func() { waited = time.Since(began) })
		require.NoError(t, e.Run(t.Context(), func(ctx context.Context, _ election.Term) error {
			if terms++; terms == 2 {
				return election.ErrDone
			}
			return l.Do(ctx, "inner", func(ctx context.Context) error { stall(); <-ctx.Done(); return ctx.Err() }, redlock.WithTTL(2*time.Second))
		}))

		require.Less(t, waited, 3*time.Second)
	})
}

// WithMaxHold hands the lead round.
func TestMaxHoldEndsATerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		terms := 0
		start := time.Now()

		err := election.New(l, "boss", redlock.WithMaxHold(time.Minute)).Run(t.Context(), func(ctx context.Context, term election.Term) error {
			if terms++; terms == 4 {
				return nil
			}
			return until(ctx, term)
		})

		require.NoError(t, err)
		require.InDelta(t, 3*time.Minute, time.Since(start), float64(time.Minute))
	})
}

// Leader reports a vacancy as known. Watch yields each leader and each vacancy in order, then an unknown leader once the
// quorum is gone, and refuses an empty name.
func TestLeaderAndWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3, quiet())
		watcher := election.New(nodes.NewLocker(t, quiet()), "boss")
		none, err := watcher.Leader(t.Context())
		require.NoError(t, err)
		require.Equal(t, election.Leader{Known: true}, none)

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var seen []election.Leader
		for now, err := range watcher.Watch(ctx) {
			require.NoError(t, err)
			switch seen = append(seen, now); len(seen) {
			case 1: // a and then b lead for 20 s
				go func() {
					for _, label := range []string{"a", "b"} {
						_ = election.New(l, "boss", redlock.WithLabel(label)).Run(t.Context(), func(context.Context, election.Term) error {
							time.Sleep(20 * time.Second)
							return nil
						})
						time.Sleep(5 * time.Second)
					}
					nodes.At(0).Kill()
					nodes.At(1).Kill()
				}()
			case 6:
				cancel()
			}
		}

		var labels []string
		for _, s := range seen {
			labels = append(labels, s.Label)
			require.Equal(t, s.Label != "", s.ID != "")
		}
		require.Equal(t, []string{"", "a", "", "b", "", ""}, labels)
		require.True(t, seen[4].Known)
		require.False(t, seen[5].Known, "two of three nodes are gone")
		require.NotEqual(t, seen[1].ID, seen[3].ID)

		for _, err := range election.New(l, "").Watch(t.Context()) {
			require.ErrorIs(t, err, redlock.ErrConfig)
		}
	})
}

// A leader that is asked for the lead stands down when it likes, and leads again later.
func TestErrYield_LetsThePreferredCandidateLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := redlocktest.NewLocker(t, 3)
		var terms []string // guarded by the election
		var all sync.WaitGroup

		run := func(who string, lead func(context.Context, election.Term) error, opts ...redlock.LockOption) {
			all.Go(func() {
				err := election.New(nodes.NewLocker(t), "boss", opts...).Run(t.Context(), func(ctx context.Context, term election.Term) error {
					terms = append(terms, who)
					return lead(ctx, term)
				})
				if err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Second)
		}

		// The first leader yields when it is asked. The preferred candidate comes last, and still leads next.
		run("usual", func(ctx context.Context, _ election.Term) error {
			if len(terms) > 1 {
				return election.ErrDone
			}
			lease, _ := redlock.FromContext(ctx)
			<-lease.Wanted()
			return election.ErrYield
		})
		run("other", func(context.Context, election.Term) error { return nil })
		run("preferred", func(context.Context, election.Term) error { return nil }, redlock.WithAsking(), redlock.WithFair())
		all.Wait()

		require.Len(t, terms, 4)
		require.Equal(t, []string{"usual", "preferred"}, terms[:2])
	})
}

// A leader that stands down as its service is told to stop ends as any other does then.
func TestErrYield_ReturnsTheErrorOfACancelledContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker, _ := redlocktest.NewLocker(t, 3)
		ctx, stop := context.WithCancel(t.Context())
		err := election.New(locker, "boss").Run(ctx, func(context.Context, election.Term) error {
			stop()
			return election.ErrYield
		})
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, election.ErrYield)
	})
}

// Shutdown alone ends a campaign, whatever lead makes of its context, and the successor leads at once.
func TestShutdownEndsTheTermAndTheCampaign(t *testing.T) {
	own := errors.New("the last write failed")
	for name, c := range map[string]struct {
		result func(context.Context) error
		want   error
	}{
		"nil":                 {func(context.Context) error { return nil }, redlock.ErrClosed},
		"the context's error": {context.Context.Err, redlock.ErrClosed},
		"the context's cause": {context.Cause, redlock.ErrClosed},
		"an error of its own": {func(context.Context) error { return own }, own},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				old, nodes := redlocktest.NewLocker(t, 3)
				ended := make(chan error, 2)

				// The old leader needs a second to stop.
				go func() {
					ended <- election.New(old, "x").Run(t.Context(), func(ctx context.Context, _ election.Term) error {
						<-ctx.Done()
						time.Sleep(time.Second)
						return c.result(ctx)
					})
				}()
				time.Sleep(time.Second)

				// Its successor is already waiting when the shutdown begins.
				var led time.Time
				next := nodes.NewLocker(t)
				go func() {
					ended <- election.New(next, "x").Run(t.Context(), func(context.Context, election.Term) error {
						led = time.Now()
						time.Sleep(time.Second)
						return election.ErrDone
					})
				}()
				time.Sleep(time.Second)

				began := time.Now()
				require.NoError(t, old.Shutdown(t.Context()))
				require.ErrorIs(t, <-ended, c.want)
				require.NoError(t, <-ended)
				require.Equal(t, time.Second, led.Sub(began), "the time that the old leader needs to stop")
			})
		})
	}
}

// The lease's own context ends a moment before that of lead. Run must not take the end for one that lead chose.
func TestShutdownOfALeaderThatWatchesItsLease(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			l, _ := redlocktest.NewLocker(t, 1)
			time.AfterFunc(time.Second, func() { _ = l.Shutdown(t.Context()) })
			err := election.New(l, "x").Run(t.Context(), func(ctx context.Context, _ election.Term) error {
				lease, _ := redlock.FromContext(ctx)
				<-lease.Context().Done()
				return nil
			})
			require.ErrorIs(t, err, redlock.ErrClosed)
		})
	}
}

func TestWhenWaitingTellsOfALostFirstRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		var waits int
		e := election.New(l, "x").WhenWaiting(func() { waits++ })
		done := func(context.Context, election.Term) error { return election.ErrDone }
		require.NoError(t, e.Run(t.Context(), done))
		require.Zero(t, waits)

		other, err := nodes.NewLocker(t).Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.AfterFunc(time.Minute, func() { _ = other.Release(t.Context()) })
		require.NoError(t, e.Run(t.Context(), done))
		require.Equal(t, 1, waits)
	})
}
