package lock_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// givenAway has one Locker give a lease away that another one is to redeem.
func (w *world) givenAway(validFor time.Duration, opts ...redlock.LockOption) (giver, taker *redlock.Locker, old *redlock.Lease, ticket string) {
	giver = w.connected()
	old = acquire(w.t, giver, "x", opts...)
	return giver, w.locker(), old, ticketOf(w.t, old, validFor)
}

func TestTicket_PassesTheLeaseToAnotherProcess(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		giver, taker, old, ticket := w.givenAway(time.Minute, redlock.WithFencing())
		require.ErrorIs(t, context.Cause(old.Context()), redlock.ErrGivenAway)
		require.ErrorIs(t, old.Err(), redlock.ErrReleased)
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()), "which frees nothing")
		require.Equal(t, redlock.ErrGivenAway, old.Extend(t.Context(), time.Second))
		require.Zero(t, giver.Health(t.Context()).Leases)
		_, err := old.Ticket(t.Context(), time.Minute)
		require.Equal(t, redlock.ErrGivenAway, err)
		for range 5 {
			require.ErrorIs(t, errOf(taker.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
			time.Sleep(10 * time.Second)
		}

		lease := redeem(t, taker, ticket, redlock.WithLabel("worker"))
		require.Greater(t, lease.Fence(), old.Fence())
		require.NotEqual(t, old.Token(), lease.Token())
		time.Sleep(time.Minute) // what the ticket had left to stand does not matter
		require.NoError(t, lease.Err())
		s := statusOf(t, giver, "x")
		require.Equal(t, []string{lease.Token(), "worker"}, []string{s.Token, s.Label})
		for _, n := range s.Nodes {
			require.Equal(t, lease.Token(), n.Token)
		}

		for _, l := range []*redlock.Locker{giver, taker} {
			start := time.Now()
			_, err = l.Redeem(t.Context(), ticket)
			require.Zero(t, time.Since(start), "one round is enough")
			over := requireAs[*redlock.TicketError](t, err)
			require.ErrorIs(t, err, redlock.ErrTicket)
			require.Equal(t, redlock.TicketError{Name: "x", Used: false}, *over, "its record has ended with its time")
		}
		require.NoError(t, lease.Release(t.Context()))
		next := tryAcquire(t, giver, "x", redlock.WithFencing())
		require.Greater(t, next.Fence(), lease.Fence())
	})
}

// The user has only the rights that redlock acl prints.
func TestTicket_PassesTheLeaseToAnotherProcess_OnRedis(t *testing.T) {
	t.Parallel()
	a := locktest.StartACL(t, 3)
	giver, taker := a.Locker(t, time.Second), a.Locker(t, time.Second)
	require.NoError(t, giver.InitForce(t.Context()))

	old := acquire(t, giver, "x", redlock.WithFencing(), redlock.WithLabel("web"))
	require.NoError(t, taker.AskFor(t.Context(), "x"))
	<-old.Wanted()

	ticket := ticketOf(t, old, time.Minute)
	require.ErrorIs(t, errOf(taker.TryAcquire(t.Context(), "x")), redlock.ErrHeld)

	lease := redeem(t, taker, ticket, redlock.WithLabel("worker"))
	require.Greater(t, lease.Fence(), old.Fence())
	s := statusOf(t, giver, "x")
	require.Equal(t, []string{lease.Token(), "worker"}, []string{s.Token, s.Label})
	_, err := giver.Redeem(t.Context(), ticket)
	require.Equal(t, &redlock.TicketError{Name: "x", Used: true}, err)

	require.NoError(t, lease.Release(t.Context()))
	next := tryAcquire(t, giver, "x", redlock.WithFencing())
	require.Greater(t, next.Fence(), lease.Fence())
	require.NoError(t, next.Release(t.Context()))
	require.Empty(t, a.Refused(t))
}

func TestTicket_ExpiresUnlessRedeemed(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		_, taker, _, ticket := w.givenAway(35 * time.Second)
		start := time.Now()
		lease := acquire(t, taker, "x")
		require.InDelta(t, 35.5, time.Since(start).Seconds(), 0.6)
		require.ErrorIs(t, errOf(taker.Redeem(t.Context(), ticket)), redlock.ErrTicket)
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, errOf(taker.Redeem(t.Context(), ticket)), redlock.ErrTicket, "a ticket does not acquire")
	})
}

func TestTicket_OutlivesItsProcess(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		giver, taker, _, ticket := w.givenAway(time.Minute, redlock.WithCrashPause(time.Minute))
		require.NoError(t, giver.Close())
		time.Sleep(50 * time.Second)
		lease := redeem(t, taker, ticket)
		_, err := taker.Redeem(t.Context(), ticket)
		require.Equal(t, &redlock.TicketError{Name: "x", Used: true}, err)
		require.NoError(t, lease.Release(t.Context()))
		_, err = taker.TryAcquire(t.Context(), "x", redlock.WithCrashPause(time.Minute))
		require.NoError(t, err, "who releases it does so for the giver, so no pause follows")
	})
}

// Of many who redeem a ticket at the same moment one has the lease, or none where they split the nodes.
func TestRedeem_SucceedsOnceAtMost(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		giver, taker, _, ticket := w.givenAway(time.Minute)

		const redeemers = 20
		leases, errs := make(chan *redlock.Lease, redeemers), make(chan error, redeemers)
		for i := range redeemers {
			w.callers.Go(func() {
				lease, err := []*redlock.Locker{giver, taker}[i%2].Redeem(t.Context(), ticket)
				if err != nil {
					errs <- err
					return
				}
				leases <- lease
			})
		}

		w.callers.Wait()
		close(leases)
		close(errs)
		require.LessOrEqual(t, len(leases), 1)
		for lease := range leases {
			require.NoError(t, lease.Release(t.Context()))
		}
		for err := range errs {
			require.ErrorIs(t, err, redlock.ErrTicket)
		}
	})
}

func TestTicket_RefusesBadInputWithAdvice(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		giver, taker, _, ticket := w.givenAway(time.Minute)
		refused := func(err error, what string) {
			t.Helper()
			requireError(t, err, redlock.ErrConfig, what)
			require.NotContains(t, err.Error(), ticket)
		}

		for _, changed := range []string{"", "x", token.TicketKind, ticket[1:], ticket[:len(ticket)-3], ticket + "AAAA", ticket[:40] + "A" + ticket[41:]} {
			_, err := taker.Redeem(t.Context(), changed)
			refused(err, "truncated or corrupted")
		}

		other := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithKeyPrefix("other:"))
		_, err := other.Redeem(t.Context(), ticket)
		refused(err, `key prefix "lock:"`)
		_, err = redlock.Shard(other).Redeem(t.Context(), ticket)
		refused(err, `key prefix "lock:"`)
		_, err = locktest.OverMem(t, locktest.MemNodes(3)).Redeem(t.Context(), ticket)
		requireError(t, err, redlock.ErrTicket, "issued on other nodes")

		lease, err := redlock.Shard(taker).Redeem(t.Context(), ticket) // which all of that left as it was
		require.NoError(t, err)

		for _, stands := range []time.Duration{0, -1, 25 * time.Hour} {
			_, err = lease.Ticket(t.Context(), stands)
			refused(err, "must be valid")
		}

		inner, err := taker.Acquire(lease.Context(), "x", redlock.WithReentry())
		require.NoError(t, err)
		_, err = inner.Ticket(t.Context(), time.Minute)
		refused(err, "nested")

		both := acquireAll(t, giver, []string{"y", "z"})
		_, err = both.Ticket(t.Context(), time.Minute)
		refused(err, "a single exclusive lock")

		again := acquire(t, giver, "job", redlock.WithOncePer(time.Hour), redlock.WithRerun())
		_, err = again.Ticket(t.Context(), time.Minute)
		refused(err, "repeat it")
		require.NoError(t, again.Err())
		require.NoError(t, lease.Err(), "a refusal changes nothing")

		err = giver.Do(t.Context(), "do", func(ctx context.Context) error {
			inside, _ := redlock.FromContext(ctx)
			_, err := inside.Ticket(t.Context(), time.Minute)
			return err
		})
		require.Equal(t, redlock.ErrGivenAway, err)
	})
}

// Neither the ticket nor an error of it shows the token to a reader, and any JSON carries it.
func TestTicket_IsTextThatHidesTheToken(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		_, taker, old, ticket := w.givenAway(time.Minute)
		require.NotContains(t, ticket, old.Token())
		require.Regexp(t, `^[-_.A-Za-z0-9]{100,500}$`, ticket)
		data, err := base64.RawURLEncoding.DecodeString(ticket[len(token.TicketKind):])
		require.NoError(t, err)
		require.True(t, json.Valid(data[token.TicketSum:]))

		lease := redeem(t, taker, ticket)
		_, err = taker.Redeem(t.Context(), ticket)
		require.NotContains(t, err.Error(), old.Token())
		require.NotContains(t, errors.Join(err).Error(), lease.Token())
	})
}

// Clients that know no tickets see a holder all the time, before the ticket is redeemed and after.
func TestTicket_KeepsOtherClientsOut(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		keptOut := func() {
			t.Helper()
			synctest.Wait() // the last of the nodes, too
			for _, n := range w.mems {
				r := make([]backend.Reply, 3)
				require.NoError(t, n.Exec(n.NewSession(), []backend.Call{
					{Op: backend.Acquire, Key: "lock:x", Token: "old", TTL: time.Second},
					{Op: backend.Extend, Key: "lock:x", Token: "old", MarkKey: backend.MarkKey("lock:x", "old"), TTL: time.Second},
					{Op: backend.Release, Key: "lock:x", Token: "old"},
				}, r))
				require.Equal(t, []backend.Code{backend.Held, backend.Other, backend.Gone}, []backend.Code{r[0].Code, r[1].Code, r[2].Code})
			}
		}

		lease := acquire(t, l, "x")
		synctest.Wait() // what was not sent by then is not sent for a ticket
		ticket := ticketOf(t, lease, time.Hour)
		keptOut()
		lease = redeem(t, l, ticket)
		keptOut()
		require.NoError(t, lease.Release(t.Context()))
		w.gone("lock:x")
	})
}

// A ticket of format 6 is a key that stands for long, without a record.
func TestRedeem_AcceptsATicketWithoutARecord(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		w.mems.Put("lock:x", "giver", time.Hour)
		ticket := token.Ticket{Name: "x", Token: "giver", Namespace: `3 nodes, max TTL 10s, key prefix "lock:"`}
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
		w.useUp(ticket.Text())
		_, err := l.Redeem(t.Context(), ticket.Text())
		require.Equal(t, &redlock.TicketError{Name: "x", Used: true}, err)
	})
}

func TestTicket_MakesLocalWaitersFollowTheRedeemer(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		giver, taker, old, ticket := w.givenAway(time.Minute)
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()))
		lease := redeem(t, taker, ticket)

		next := acquire(t, giver, "y")
		got := make(chan *redlock.Lease, 1)
		for _, name := range []string{"x", "y"} {
			go func() {
				lease, err := giver.Acquire(t.Context(), name)
				assert.NoError(t, err)
				got <- lease
			}()
		}

		time.Sleep(time.Second)
		ticket = ticketOf(t, next, time.Minute) // while somebody waits for it here
		other := redeem(t, taker, ticket)
		time.Sleep(time.Minute)
		require.Empty(t, got)

		for _, l := range []*redlock.Lease{lease, other} {
			freed := time.Now()
			require.NoError(t, l.Release(t.Context()))
			select {
			case next := <-got:
				require.NoError(t, next.Release(t.Context()))
			case <-time.After(time.Minute):
				t.Fatal("nobody was woken")
			}
			require.Less(t, time.Since(freed), 100*time.Millisecond, "woken")
		}
	})
}

// The pause after a crash goes along with the ticket: it concerns the new holder, and a late
// Release by the old one does not end it.
func TestTicket_CarriesTheCrashPause(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		giver, taker, old, ticket := w.givenAway(time.Minute, redlock.WithCrashPause(time.Minute))
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()))
		redeem(t, taker, ticket)
		require.NoError(t, taker.Close()) // as if it had crashed
		start := time.Now()
		lease := acquire(t, giver, "x", redlock.WithCrashPause(time.Minute))
		require.Greater(t, time.Since(start), time.Minute)
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestTicket_CarriesTheMinHoldAndTheRun(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, once := w.locker(), redlock.WithOncePer(day)
		for _, outcome := range []redlock.Outcome{redlock.RunWithdrawn, redlock.RunSucceeded} {
			ticket := w.longTicket(once, redlock.WithMinHold(8*time.Second))
			_, err := l.TryAcquire(t.Context(), "x", once)
			require.Equal(t, redlock.RunHandedOn, requireDone(t, err).Outcome, "outcome %v", outcome)
			lease := redeem(t, l, ticket)
			end := map[redlock.Outcome]func(context.Context) error{redlock.RunWithdrawn: lease.Unmark, redlock.RunSucceeded: lease.MarkDone}[outcome]
			require.NoError(t, errors.Join(end(t.Context()), lease.Release(t.Context())))
			time.Sleep(7 * time.Second)
			require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrHeld, "outcome %v", outcome)
			job, err := l.Job(t.Context(), "x")
			require.NoError(t, err, "outcome %v", outcome)
			require.Equal(t, outcome, job.Runs[0].Outcome)
			require.Equal(t, outcome == redlock.RunSucceeded, job.PeriodLeft > 0, "outcome %v", outcome)
		}
	})
}

func TestTicket_LosesItsRunOnExpiryOrCrash(t *testing.T) {
	for _, redeemed := range []bool{false, true} {
		inCase(t, fmt.Sprintf("redeemed=%t", redeemed), setup{}, func(t *testing.T, w *world) {
			tick := time.Now()
			ticket := w.longTicket(redlock.WithTick(tick))
			if redeemed {
				worker := w.locker()
				lease, err := worker.Redeem(t.Context(), ticket)
				require.NoError(t, errors.Join(err, worker.Close()))
				run, _ := lease.Record()
				require.True(t, run.Tick.Equal(tick))
			}
			time.Sleep(7 * time.Hour)
			require.ErrorIs(t, errOf(w.locker().TryAcquire(t.Context(), "x", redlock.WithTick(tick))), redlock.ErrRunFailed)
		})
	}
}
