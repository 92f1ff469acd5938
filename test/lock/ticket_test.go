package lock_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// givenAway has one Locker give a lease away that another one is to redeem.
func givenAway(t *testing.T, stands time.Duration, opts ...redlock.LockOption) (giver, taker *redlock.Locker, old *redlock.Lease, ticket string) {
	nodes := locktest.MemNodes(3)
	giver, taker = locktest.OverMem(t, nodes), locktest.OverMem(t, nodes)
	require.NoError(t, giver.Init(t.Context()))
	old, err := giver.Acquire(t.Context(), "x", opts...)
	require.NoError(t, err)
	ticket, err = old.Ticket(t.Context(), stands)
	require.NoError(t, err)
	return giver, taker, old, ticket
}

// A lease goes to another process: at each moment somebody has the name, and the rest is kept out.
func TestTicket_PassesTheLeaseToAnotherProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		giver, taker, old, ticket := givenAway(t, time.Minute, redlock.WithFencing())
		require.ErrorIs(t, context.Cause(old.Context()), redlock.ErrGivenAway)
		require.ErrorIs(t, old.Err(), redlock.ErrReleased)
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()), "which frees nothing")
		require.Equal(t, redlock.ErrGivenAway, old.Extend(t.Context(), time.Second))
		require.Zero(t, giver.Health(t.Context()).Leases)
		_, err := old.Ticket(t.Context(), time.Minute)
		require.Equal(t, redlock.ErrGivenAway, err)
		for range 5 {
			_, err := taker.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
			time.Sleep(10 * time.Second)
		}

		lease, err := taker.Redeem(t.Context(), ticket, redlock.WithLabel("worker"))
		require.NoError(t, err)
		require.Greater(t, lease.Fence(), old.Fence())
		require.NotEqual(t, old.Token(), lease.Token())
		time.Sleep(time.Minute) // what the ticket had left to stand does not matter
		require.NoError(t, lease.Err())
		s, err := giver.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.Equal(t, []string{lease.Token(), "worker"}, []string{s.Token, s.Label})
		for _, n := range s.Nodes {
			require.Equal(t, lease.Token(), n.Token)
		}

		for _, l := range []*redlock.Locker{giver, taker} {
			start := time.Now()
			_, err = l.Redeem(t.Context(), ticket)
			require.Zero(t, time.Since(start), "one round is enough")
			var over *redlock.TicketError
			require.ErrorAs(t, err, &over)
			require.ErrorIs(t, err, redlock.ErrTicket)
			require.Equal(t, redlock.TicketError{Name: "x", Used: false}, *over, "its record has ended with its time")
		}
		require.NoError(t, lease.Release(t.Context()))
		next, err := giver.TryAcquire(t.Context(), "x", redlock.WithFencing())
		require.NoError(t, err)
		require.Greater(t, next.Fence(), lease.Fence())
	})
}

// Tickets and wishes go over real servers, with the rights that redlock acl prints.
func TestTicket_PassesTheLeaseToAnotherProcess_OnRedis(t *testing.T) {
	t.Parallel()
	a := locktest.StartACL(t, 3)
	giver, taker := a.Locker(t, time.Second), a.Locker(t, time.Second)
	require.NoError(t, giver.Init(t.Context()))
	old, err := giver.Acquire(t.Context(), "x", redlock.WithFencing(), redlock.WithLabel("web"))
	require.NoError(t, err)
	require.NoError(t, taker.AskFor(t.Context(), "x"))
	<-old.Wanted()
	ticket, err := old.Ticket(t.Context(), time.Minute)
	require.NoError(t, err)
	_, err = taker.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrHeld)

	lease, err := taker.Redeem(t.Context(), ticket, redlock.WithLabel("worker"))
	require.NoError(t, err)
	require.Greater(t, lease.Fence(), old.Fence())
	s, err := giver.Inspect(t.Context(), "x")
	require.NoError(t, err)
	require.Equal(t, []string{lease.Token(), "worker"}, []string{s.Token, s.Label})
	_, err = giver.Redeem(t.Context(), ticket)
	require.Equal(t, &redlock.TicketError{Name: "x", Used: true}, err)
	require.NoError(t, lease.Release(t.Context()))
	next, err := giver.TryAcquire(t.Context(), "x", redlock.WithFencing())
	require.NoError(t, err)
	require.Greater(t, next.Fence(), lease.Fence())
	require.NoError(t, next.Release(t.Context()))
	require.Empty(t, a.Refused(t))
}

// Nobody redeems it: the name is free when its time is up.
func TestTicket_ExpiresUnlessRedeemed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, taker, _, ticket := givenAway(t, 35*time.Second)
		start := time.Now()
		lease, err := taker.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.InDelta(t, 35.5, time.Since(start).Seconds(), 0.6)
		_, err = taker.Redeem(t.Context(), ticket)
		require.ErrorIs(t, err, redlock.ErrTicket)
		require.NoError(t, lease.Release(t.Context()))
		_, err = taker.Redeem(t.Context(), ticket)
		require.ErrorIs(t, err, redlock.ErrTicket, "a ticket does not acquire")
	})
}

// A process may end once it has given its lease away.
func TestTicket_OutlivesItsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		giver, taker, _, ticket := givenAway(t, time.Minute, redlock.WithCrashPause(time.Minute))
		require.NoError(t, giver.Close())
		time.Sleep(50 * time.Second)
		lease, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		_, err = taker.Redeem(t.Context(), ticket)
		require.Equal(t, &redlock.TicketError{Name: "x", Used: true}, err)
		require.NoError(t, lease.Release(t.Context()))
		_, err = taker.TryAcquire(t.Context(), "x", redlock.WithCrashPause(time.Minute))
		require.NoError(t, err, "who releases it does so for the giver, so no pause follows")
	})
}

// Of many who redeem a ticket at the same moment one has the lease, or none where they split the nodes.
func TestRedeem_SucceedsOnceAtMost(t *testing.T) {
	giver, taker, _, ticket := givenAway(t, time.Minute)
	var all sync.WaitGroup
	leases, errs := make(chan *redlock.Lease, 20), make(chan error, 20)
	for i := range 20 {
		all.Go(func() {
			lease, err := []*redlock.Locker{giver, taker}[i%2].Redeem(t.Context(), ticket)
			if err != nil {
				errs <- err
				return
			}
			leases <- lease
		})
	}
	all.Wait()
	close(leases)
	close(errs)
	require.LessOrEqual(t, len(leases), 1)
	for lease := range leases {
		require.NoError(t, lease.Release(t.Context()))
	}
	for err := range errs {
		require.ErrorIs(t, err, redlock.ErrTicket)
	}
}

// What cannot be given away, and what is no ticket, is refused in words that say what to do.
func TestTicket_RefusesBadInputWithAdvice(t *testing.T) {
	giver, taker, _, ticket := givenAway(t, time.Minute)
	refused := func(err error, what string) {
		t.Helper()
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, what)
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
	require.Error(t, err, "of other nodes")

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
	both, err := giver.AcquireAll(t.Context(), []string{"y", "z"})
	require.NoError(t, err)
	_, err = both.Ticket(t.Context(), time.Minute)
	refused(err, "a single exclusive lock")
	again, err := giver.Acquire(t.Context(), "job", redlock.WithOncePer(time.Hour), redlock.WithRerun())
	require.NoError(t, err)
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
}

// Neither the ticket nor an error of it shows the token to a reader, and any JSON carries it.
func TestTicket_IsTextThatHidesTheToken(t *testing.T) {
	_, taker, old, ticket := givenAway(t, time.Minute)
	require.NotContains(t, ticket, old.Token())
	require.Regexp(t, `^[-_.A-Za-z0-9]{100,500}$`, ticket)
	data, err := base64.RawURLEncoding.DecodeString(ticket[len(token.TicketKind):])
	require.NoError(t, err)
	require.True(t, json.Valid(data[token.TicketSum:]))
	lease, err := taker.Redeem(t.Context(), ticket)
	require.NoError(t, err)
	_, err = taker.Redeem(t.Context(), ticket)
	require.NotContains(t, err.Error(), old.Token())
	require.NotContains(t, errors.Join(err).Error(), lease.Token())
}

// Clients that know no tickets see a holder all the time, before the ticket is redeemed and after.
func TestTicket_KeepsOlderClientsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		keptOut := func() {
			t.Helper()
			synctest.Wait() // the last of the nodes, too
			for _, n := range nodes {
				r := make([]backend.Reply, 3)
				require.NoError(t, n.Exec(n.NewSession(), []backend.Call{
					{Op: backend.Acquire, Key: "lock:x", Token: "old", TTL: time.Second},
					{Op: backend.Extend, Key: "lock:x", Token: "old", MarkKey: backend.MarkKey("lock:x", "old"), TTL: time.Second},
					{Op: backend.Release, Key: "lock:x", Token: "old", WakeKey: backend.WakePrefix + "lock:x"},
				}, r))
				require.Equal(t, []backend.Code{backend.Held, backend.Other, backend.Gone}, []backend.Code{r[0].Code, r[1].Code, r[2].Code})
			}
		}
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait() // what was not sent by then is not sent for a ticket
		ticket, err := lease.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		keptOut()
		lease, err = l.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		keptOut()
		require.NoError(t, lease.Release(t.Context()))
		synctest.Wait()
		for _, n := range nodes {
			require.NotContains(t, n.Keys(), "lock:x")
		}
	})
}

// A ticket of format 6 is a key that stands for long, without a record.
func TestRedeem_AcceptsATicketWithoutARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems)
		for _, m := range mems {
			m.Put("lock:x", "giver", time.Hour)
		}
		ticket := token.Ticket{Name: "x", Token: "giver", Namespace: `3 nodes, max TTL 10s, key prefix "lock:"`}
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		useUp(t, mems, ticket.Text())
		_, err = l.Redeem(t.Context(), ticket.Text())
		require.Equal(t, &redlock.TicketError{Name: "x", Used: true}, err)
	})
}

// Those who wait in the giver's process wait for the new holder from then on.
func TestTicket_MakesLocalWaitersFollowTheRedeemer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		giver, taker, old, ticket := givenAway(t, time.Minute)
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()))
		lease, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		next, err := giver.Acquire(t.Context(), "y")
		require.NoError(t, err)
		got := make(chan *redlock.Lease, 1)
		for _, name := range []string{"x", "y"} {
			go func() {
				lease, err := giver.Acquire(t.Context(), name)
				if err != nil {
					t.Error(err)
				}
				got <- lease
			}()
		}
		time.Sleep(time.Second)
		ticket, err = next.Ticket(t.Context(), time.Minute) // while somebody waits for it here
		require.NoError(t, err)
		other, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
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
	synctest.Test(t, func(t *testing.T) {
		giver, taker, old, ticket := givenAway(t, time.Minute, redlock.WithCrashPause(time.Minute))
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()))
		_, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, taker.Close()) // as if it had crashed
		start := time.Now()
		lease, err := giver.Acquire(t.Context(), "x", redlock.WithCrashPause(time.Minute))
		require.NoError(t, err)
		require.Greater(t, time.Since(start), time.Minute)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// The rest of a min hold and the job's run go with the ticket.
func TestTicket_CarriesTheMinHoldAndTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l, once := locktest.OverMem(t, mems), redlock.WithOncePer(day)
		for _, outcome := range []redlock.Outcome{redlock.RunWithdrawn, redlock.RunSucceeded} {
			ticket := longTicket(t, mems, once, redlock.WithMinHold(8*time.Second))
			_, err := l.TryAcquire(t.Context(), "x", once)
			require.Equal(t, redlock.RunHandedOn, requireDone(t, err).Outcome)
			lease, err := l.Redeem(t.Context(), ticket)
			require.NoError(t, err)
			end := map[redlock.Outcome]func(context.Context) error{redlock.RunWithdrawn: lease.Unmark, redlock.RunSucceeded: lease.MarkDone}[outcome]
			require.NoError(t, errors.Join(end(t.Context()), lease.Release(t.Context())))
			time.Sleep(7 * time.Second)
			_, err = l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
			job, err := l.Job(t.Context(), "x")
			require.NoError(t, err)
			require.Equal(t, outcome, job.Runs[0].Outcome)
			require.Equal(t, outcome == redlock.RunSucceeded, job.PeriodLeft > 0)
		}
	})
}

// A run whose ticket expires, or whose redeemer crashes, is lost.
func TestTicket_LosesItsRunOnExpiryOrCrash(t *testing.T) {
	for _, redeemed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems, tick := locktest.InitialisedNodes(t, 3), time.Now()
			ticket := longTicket(t, mems, redlock.WithTick(tick))
			if redeemed {
				worker := locktest.OverMem(t, mems)
				lease, err := worker.Redeem(t.Context(), ticket)
				require.NoError(t, errors.Join(err, worker.Close()))
				run, _ := lease.Record()
				require.True(t, run.Tick.Equal(tick))
			}
			time.Sleep(7 * time.Hour)
			_, err := locktest.OverMem(t, mems).TryAcquire(t.Context(), "x", redlock.WithTick(tick))
			require.ErrorIs(t, err, redlock.ErrRunFailed)
		})
	}
}
