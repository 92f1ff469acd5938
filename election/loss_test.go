package election_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/redlocktest"
)

func quiet() redlock.Option { return redlock.WithLogger(slog.New(slog.DiscardHandler)) }

// An outage ends the term, and with it what else lead has on the same nodes. What lead says
// of that does not take the candidate out of the election.
func TestRun_CampaignsAgainAfterErrorsThatAnOutageCaused(t *testing.T) {
	windUp := func() { time.Sleep(10 * time.Second) }
	for name, inside := range map[string]func(l *redlock.Locker) func(context.Context) error{
		"a lock, and the context's error": func(l *redlock.Locker) func(context.Context) error {
			return func(ctx context.Context) error {
				return l.Do(ctx, "report", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
			}
		},
		"a lock, and nil": func(l *redlock.Locker) func(context.Context) error {
			return func(ctx context.Context) error {
				return l.Do(ctx, "report", func(ctx context.Context) error { <-ctx.Done(); return nil })
			}
		},
		"a lock, after a while": func(l *redlock.Locker) func(context.Context) error {
			return func(ctx context.Context) error {
				return l.Do(ctx, "report", func(ctx context.Context) error { <-ctx.Done(); windUp(); return ctx.Err() })
			}
		},
		"a lock that it could not get": func(l *redlock.Locker) func(context.Context) error {
			return func(ctx context.Context) error {
				<-ctx.Done()
				_, err := l.TryAcquire(context.WithoutCancel(ctx), "report")
				return err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, nodes := redlocktest.NewLocker(t, 3, quiet())
				var ended []error
				e := election.New(l, "boss")
				e.Notify(func(err error) { ended = append(ended, err) })

				terms := 0
				require.NoError(t, e.Run(t.Context(), func(ctx context.Context, _ election.Term) error {
					if terms++; terms == 2 {
						return nil
					}

					nodes.At(0).Hang()
					nodes.At(1).Hang()
					err := inside(l)(ctx)
					nodes.At(0).Resume()
					nodes.At(1).Resume()
					return err
				}))

				require.Equal(t, 2, terms)
				require.Len(t, ended, 1)

				var lost *redlock.LostError
				require.ErrorAs(t, ended[0], &lost)
				require.Equal(t, []string{"boss"}, lost.Names)
				require.Equal(t, redlock.LostNoQuorum, lost.Reason)
			})
		})
	}
}

// A command that the end of the term has killed says so, and that is all.
func TestRun_CampaignsAgainAfterTheLossKilledACommand(t *testing.T) {
	l, nodes := redlocktest.NewLocker(t, 3, quiet(), redlock.WithTTL(300*time.Millisecond))
	terms := 0
	require.NoError(t, election.New(l, "boss").Run(t.Context(), func(ctx context.Context, _ election.Term) error {
		if terms++; terms == 2 {
			return nil
		}
		lease, _ := redlock.FromContext(ctx)
		require.NoError(t, nodes.NewLocker(t).Break(ctx, "boss", lease.Token()))
		return exec.CommandContext(ctx, "sleep", "60").Run()
	}))
	require.Equal(t, 2, terms)
}

// The loss of a lock of the same name elsewhere is lead's own error.
func TestRun_ReturnsTheLossOfTheSameNameOnOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		far, nodes := redlocktest.NewLocker(t, 3)
		terms := 0
		err := election.New(l, "boss").Run(t.Context(), func(ctx context.Context, _ election.Term) error {
			terms++
			return far.Do(ctx, "boss", func(there context.Context) error {
				lease, _ := redlock.FromContext(there)
				require.NoError(t, nodes.NewLocker(t).Break(ctx, "boss", lease.Token()))
				<-there.Done()
				require.NoError(t, ctx.Err())
				return context.Cause(there)
			})
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Equal(t, 1, terms)
	})
}

// Work that is done is not done again, although the term was over when it was.
func TestRun_DoesNotRepeatFinishedWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3, quiet())
		runs := 0
		e := election.New(l, "boss", redlock.WithMaxHold(time.Minute))

		// The lock is lost unnoticed, and lead returns nil.
		err := e.Run(t.Context(), func(ctx context.Context, _ election.Term) error {
			runs++
			lease, _ := redlock.FromContext(ctx)
			return nodes.NewLocker(t).Break(ctx, "boss", lease.Token()) // which nobody has noticed yet
		})
		require.ErrorIs(t, err, redlock.ErrLost, "it may have overlapped with another leader's")

		// The term exceeds its max hold before lead returns ErrDone.
		err = e.Run(t.Context(), func(context.Context, election.Term) error {
			runs++
			time.Sleep(time.Minute + time.Millisecond)
			return election.ErrDone
		})
		require.ErrorIs(t, err, redlock.ErrLost)

		// ErrDone in a valid term is a success.
		require.NoError(t, e.Run(t.Context(), func(context.Context, election.Term) error {
			runs++
			return election.ErrDone
		}))

		ctx, cancel := context.WithCancel(t.Context())
		require.NoError(t, e.Run(ctx, func(context.Context, election.Term) error {
			runs++
			cancel()
			return election.ErrDone
		}), "also where the caller has had enough")

		require.Equal(t, 4, runs, "one for each Run")
	})
}

// A deployment that is set up badly for some minutes keeps its candidates; one that is so from
// the beginning tells them.
func TestRun_OutlastsATemporaryMisconfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mems []*memnode.Node
		for i := range 3 {
			mems = append(mems, memnode.New(fmt.Sprint("mem", i), nil))
		}
		locker := func() *redlock.Locker {
			var nodes []redlock.Node
			for _, m := range mems {
				nodes = append(nodes, redlock.NodeOver(m.Dialer()))
			}
			l, err := redlock.New(nodes, quiet())
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, l.Close()) })
			return l
		}
		refuse := func(err error) {
			for _, m := range mems {
				m.RefuseAll(err)
			}
		}
		require.NoError(t, locker().InitForce(t.Context()))

		// Three candidates campaign until the end of the test.
		ctx, cancel := context.WithCancel(t.Context())
		var candidates sync.WaitGroup
		var mu sync.Mutex
		var told error
		for range 3 {
			e := election.New(locker(), "boss")
			e.Notify(func(err error) {
				mu.Lock()
				defer mu.Unlock()
				if errors.Is(err, redlock.ErrConfig) {
					told = err
				}
			})
			candidates.Go(func() {
				if err := e.Run(ctx, until); !errors.Is(err, context.Canceled) {
					t.Errorf("a candidate has left: %v", err)
				}
			})
		}
		time.Sleep(10 * time.Second)

		// The nodes refuse every request for three minutes.
		refuse(errors.New("NOAUTH Authentication required"))
		time.Sleep(3 * time.Minute)
		require.ErrorIs(t, election.New(locker(), "boss").Run(ctx, until), redlock.ErrConfig, "who comes now")

		// Once the nodes are fixed, one of the same candidates leads.
		refuse(nil)
		time.Sleep(time.Minute)
		leader, err := election.New(locker(), "boss").Leader(ctx)
		require.NoError(t, err)
		require.NotEmpty(t, leader.ID)

		cancel()
		candidates.Wait()
		require.ErrorContains(t, told, "password")
	})
}

func TestRun_RefusesALeadersOwnContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		e := election.New(l, "boss", redlock.WithReentry())
		err := e.Run(t.Context(), func(ctx context.Context, _ election.Term) error {
			return e.Run(ctx, func(context.Context, election.Term) error { t.Error("two lead"); return nil })
		})
		require.ErrorIs(t, err, redlock.ErrConfig)
	})
}

// A leader that crashes is followed within its TTL and 2 seconds.
func TestRun_TakesOverSoonAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3, quiet()) // it warns of leases that are left
		for range 20 {
			_, err := l.Acquire(t.Context(), "boss", redlock.WithoutRenewal()) // what a crash leaves
			require.NoError(t, err)

			start := time.Now()
			var candidates sync.WaitGroup
			var led time.Duration
			ctx, cancel := context.WithCancel(t.Context())
			for range 3 {
				e := election.New(nodes.NewLocker(t), "boss")
				candidates.Go(func() {
					_ = e.Run(ctx, func(context.Context, election.Term) error {
						led = time.Since(start)
						cancel()
						return nil
					})
				})
			}
			candidates.Wait()
			cancel()

			require.Less(t, led, 12*time.Second, "the default TTL and 2 s")
		}
	})
}
