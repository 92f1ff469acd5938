package lock_test

import (
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// useUp redeems a ticket and releases the lease, in a process that then ends.
func (w *world) useUp(ticket string) {
	w.t.Helper()
	l := w.locker()
	lease := redeem(w.t, l, ticket)
	require.NoError(w.t, errors.Join(lease.Release(w.t.Context()), l.Close()))
}

// The offer is undone, also on a node that takes it late, and spoils no later call.
func TestTicket_FailsWithoutAQuorumAndKeepsTheLease(t *testing.T) {
	for _, o := range []outage{hanging, answersLost} {
		for then, retries := range map[string]bool{", then Ticket": true, ", then Release": false} {
			inCase(t, o.name+then, setup{}, func(t *testing.T, w *world) {
				lease := acquire(t, w.locker(), "x")
				synctest.Wait()

				o.begin(w.mems[:2])
				require.ErrorIs(t, errOf(lease.Ticket(t.Context(), time.Hour)), redlock.ErrNoQuorum)
				require.NoError(t, lease.Err())
				require.Less(t, time.Until(lease.Until()), locktest.DefaultTTL, "nobody relies on a key for longer")

				o.end(w.mems[:2])
				time.Sleep(5 * time.Second)
				for _, m := range w.mems {
					_, ttl, _ := m.Get("lock:x")
					require.LessOrEqual(t, ttl, locktest.DefaultTTL)
				}

				if retries {
					ticket := ticketOf(t, lease, time.Hour)
					time.Sleep(50 * time.Minute)
					w.useUp(ticket)
					return
				}
				time.Sleep(time.Minute)
				require.Less(t, time.Until(lease.Until()), locktest.DefaultTTL)
				require.NoError(t, lease.Release(t.Context()))
			})
		}
	}
}

// No ticket was issued, and its process is gone before it could undo the offer: its answers were lost, or Close came.
func TestTicket_BlocksNobodyAfterItFailed(t *testing.T) {
	for name, closes := range map[string]bool{"the answers are lost": false, "Close comes": true} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			var offered [3]atomic.Bool
			l := w.through(func(b batch) error {
				if offered[b.node].Load() && !closes {
					return io.EOF
				}
				err := b.send()
				if b.calls[0].Step != backend.TicketOffer {
					return err
				}
				offered[b.node].Store(true)
				time.Sleep(10 * time.Millisecond)
				if !closes {
					clear(b.replies)
					return io.EOF
				}
				return err
			})
			locktest.StopListWatch(l)

			lease := acquire(t, l, "x")
			synctest.Wait()
			wait := locktest.DefaultTTL + 2*time.Second // for the cut
			if closes {
				wait = 0
				time.AfterFunc(time.Millisecond, func() { _ = l.Close() })
			}

			_, err := lease.Ticket(t.Context(), 6*time.Hour)
			if closes {
				requireLost(t, err, redlock.LostClosed)
			} else {
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.NoError(t, l.Close())
			}

			time.Sleep(time.Minute)
			acquire(t, w.locker(), "x", redlock.WithWait(wait))
		})
	}
}

// longTicket returns a ticket of six hours for the lock x, of a process that has ended.
func (w *world) longTicket(opts ...redlock.LockOption) string {
	w.t.Helper()
	l := w.locker()
	lease := acquire(w.t, l, "x", opts...)
	ticket, err := lease.Ticket(w.t.Context(), 6*time.Hour)
	require.NoError(w.t, errors.Join(err, l.Close()))
	return ticket
}

// A ticket stands on the slowest node too, and on one that refused the acquire. So it outlives the loss of any one.
func TestTicket_OutlivesTheLossOfAnyNode(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		w.mems[1].Delay(100 * time.Millisecond)
		w.mems[2].Put("lock:x", "the last holder", 250*time.Millisecond)
		ticket := w.longTicket()
		w.mems[0].Forget()
		l := w.locker()
		require.ErrorIs(t, errOf(l.Acquire(t.Context(), "x", redlock.WithWait(10*time.Minute))), redlock.ErrHeld)
		redeem(t, l, ticket)
	})
}

// An offer that still waits for the node must not go out later, when the ticket was redeemed long ago.
func TestTicket_LeavesNoKeyOnASlowNode(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		giver := w.connected()
		taker := newLocker(t, locktest.ListOf(w.mems, upTo(3), 2)) // it cannot reach the last node
		old := acquire(t, giver, "x")
		synctest.Wait()

		w.mems[2].Hang()
		require.NoError(t, old.Extend(t.Context(), time.Second)) // behind which the ticket's waits
		synctest.Wait()                                          // until it is out: else both may share a batch
		ticket := ticketOf(t, old, time.Hour)
		require.NoError(t, redeem(t, taker, ticket).Release(t.Context()))

		w.mems[2].Resume()
		time.Sleep(2 * locktest.DefaultTTL)
		require.NotContains(t, w.mems[2].Keys(), "lock:x")
	})
}

// A real server saves a snapshot while a ticket stands, and crashes after the ticket was used.
func TestTicket_StaysUsedAfterASnapshotIsRestored_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := startServers(t, 1)
	l := servers.connected(t, redlock.WithMaxTTL(2*time.Second), redlock.WithNodeTimeout(time.Second), redlock.WithFencing())
	lease := acquire(t, l, "x")
	ticket := ticketOf(t, lease, 6*time.Hour)
	admin := servers[0].admin
	require.NoError(t, admin.Save(t.Context()).Err())
	lease = redeem(t, l, ticket)
	require.NoError(t, lease.Release(t.Context()))

	require.NoError(t, servers[0].Restart(t.Context(), false))
	require.Greater(t, admin.PTTL(t.Context(), "lock:x").Val(), time.Hour, "the ticket is back")
	next := acquire(t, l, "x", redlock.WithWait(time.Minute))
	require.Greater(t, next.Fence(), lease.Fence())
	require.NoError(t, next.Release(t.Context()))
	require.ErrorIs(t, errOf(l.Redeem(t.Context(), ticket)), redlock.ErrTicket)
}

// awaitQuarantine waits until every node that serves votes again.
func (w *world) awaitQuarantine() {
	w.t.Helper()
	l := w.locker()
	for range 2 {
		require.NoError(w.t, l.Do(w.t.Context(), "another", nothing))
		time.Sleep(time.Minute)
	}
}

// Every kind of call gets past the keys of a used ticket, at its first try.
func TestAcquire_PassesAUsedTicket(t *testing.T) {
	leftovers := map[string]func(w *world){
		"one node missed the Redeem, and another is down": func(w *world) {
			ticket := w.longTicket()
			w.mems[2].Kill()
			w.useUp(ticket)
			w.mems[2].Start()
			w.awaitQuarantine()
			w.mems[0].Kill()
		},
		"two nodes are back from snapshots": func(w *world) {
			ticket := w.longTicket()
			old := w.mems[0].Snapshot()
			older := w.mems[1].Snapshot()
			w.useUp(ticket)
			w.mems[0].Restore(old)
			w.mems[1].Restore(older)
			w.mems[2].Forget()
			w.awaitQuarantine()
		},
	}

	for name, leave := range leftovers {
		for _, k := range lockKinds("x") {
			for _, wait := range []time.Duration{0, 2 * time.Second} {
				inCase(t, name+"/"+k.name+"/"+wait.String(), setup{}, func(t *testing.T, w *world) {
					leave(w)
					require.NoError(t, errOf(k.acquire(t.Context(), w.locker(redlock.WithWait(wait)))))
				})
			}
		}
	}
}

// offerAndCrash ends the process of a lease between the offer of a ticket of six hours and its confirmation.
func (w *world) offerAndCrash(l *redlock.Locker, lease *redlock.Lease) {
	offer := locktest.NodesOf(l).Deployment.TicketCall(backend.TicketOffer, locktest.DefaultPrefix+lease.Names()[0], lease.Token())
	offer.Token, offer.TTL, offer.KeepFor = "offer", 6*time.Hour, locktest.DefaultTTL
	require.NoError(w.t, l.Close())
	for _, n := range w.mems {
		require.NoError(w.t, n.Exec(n.NewSession(), []backend.Call{offer}, make([]backend.Reply, 1)))
	}
}

// The first call could not read the ticket's record.
func TestAcquire_ReadsATicketRecordAgainAfterAFailure(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		ticket := w.longTicket()
		old, older := w.mems[0].Snapshot(), w.mems[1].Snapshot()
		w.useUp(ticket)
		w.mems[0].Restore(old)
		w.mems[1].Restore(older)
		w.awaitQuarantine()

		l := w.locker()
		w.mems.Refuse(backend.Ticket, errRefused)
		require.ErrorIs(t, errOf(l.TryAcquire(w.ctx, "x")), redlock.ErrHeld)

		synctest.Wait()
		w.mems.Refuse(backend.Ticket, nil)
		require.NoError(t, errOf(l.TryAcquire(w.ctx, "x")))
	})
}

// A caller has found a long lease to be no ticket, and the lease then becomes one.
func TestAcquire_NoticesThatALongLeaseBecameATicket(t *testing.T) {
	refuse := func(w *world, holder *redlock.Locker) (lease *redlock.Lease, other *redlock.Locker) {
		lease, other = acquire(w.t, holder, "x", redlock.WithTTL(time.Hour)), w.connected()
		synctest.Wait()
		require.ErrorIs(w.t, errOf(other.TryAcquire(w.ctx, "x")), redlock.ErrHeld)
		return lease, other
	}

	inCase(t, "whose use one node misses", setup{}, func(t *testing.T, w *world) {
		lease, other := refuse(w, w.connected())
		w.mems[2].Refuse(backend.Acquire, errRefused)
		ticket := ticketOf(t, lease, time.Hour)
		synctest.Wait()
		w.mems[2].Refuse(backend.Ticket, errRefused)
		w.useUp(ticket)
		synctest.Wait()

		w.refuse(nil, backend.Acquire, backend.Ticket)
		w.mems[0].Refuse(backend.Acquire, errRefused)
		w.holds("lock:x", lease.Token(), 2)
		require.NoError(t, errOf(other.TryAcquire(w.ctx, "x")))
	})

	inCase(t, "which is never confirmed", setup{}, func(t *testing.T, w *world) {
		crashes := w.connected()
		lease, other := refuse(w, crashes)
		w.offerAndCrash(crashes, lease)
		acquire(t, other, "x", redlock.WithWait(2*locktest.DefaultTTL+2*time.Second))
	})
}

// A holder frees a node from a used ticket, so that its lease outlives another node.
func TestRenewal_SweepsAUsedTicket(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		ticket := w.longTicket()
		w.mems[2].Kill()
		w.useUp(ticket)
		w.mems[2].Start()
		w.awaitQuarantine()
		lease := acquire(t, w.locker(), "x")
		time.Sleep(2 * locktest.DefaultTTL)
		w.mems[0].Kill()
		time.Sleep(time.Minute)
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestRedeem_SpendsTheTicketOnANodeThatComesBack(t *testing.T) {
	for name, held := range map[string]bool{"under the lease": true, "after the release": false} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			ticket := w.longTicket()
			w.mems[2].Kill()
			lease := redeem(t, w.locker(), ticket)
			if held {
				w.mems[2].Start()
				time.Sleep(5 * time.Minute)
				w.holds("lock:x", lease.Token(), 2)
			}
			require.NoError(t, lease.Release(t.Context()))
			time.Sleep(time.Minute)
			w.mems[2].Start()
			time.Sleep(locktest.DefaultTTL)
			w.gone("lock:x")
		})
	}
}

func TestRedeem_LeavesTheTicketWithoutAQuorum(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		ticket, l := w.longTicket(redlock.WithLabel("web")), w.locker()
		w.mems[0].RefuseNew(true)
		w.mems[1].RefuseNew(true)
		_, err := l.Redeem(t.Context(), ticket, redlock.WithLabel("worker"))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrRedeemUnknown)
		label, ttl, _ := w.mems[2].Get(backend.LabelKey("lock:x"))
		require.Equal(t, "web", label)
		require.InDelta(t, 6*time.Hour, ttl, float64(time.Minute))

		w.mems[0].RefuseNew(false)
		time.Sleep(time.Minute)
		redeem(t, l, ticket)
	})
}

// Where its answers are lost, Redeem says so. Its undoing is owed, so the ticket is back if the nodes soon are.
func TestRedeem_FailsWithErrRedeemUnknownWhenAnswersAreLost(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		ticket := w.longTicket()
		var cut [3]atomic.Bool
		var mended atomic.Bool
		l := w.through(func(b batch) error {
			if !cut[b.node].Load() || mended.Load() {
				err := b.send()
				if mended.Load() || !slices.ContainsFunc(b.calls, func(c backend.Call) bool { return c.Step == backend.TicketTake }) {
					return err
				}
			}
			cut[b.node].Store(true)
			clear(b.replies)
			return io.EOF
		})

		_, err := l.Redeem(t.Context(), ticket)
		require.ErrorIs(t, err, redlock.ErrRedeemUnknown)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		mended.Store(true)
		time.Sleep(time.Hour)
		redeem(t, l, ticket)
	})
}

// A redeemer stands still until its keys have expired. The ticket is lost, and nobody is told that it was used.
func TestRedeem_LosesTheTicketAfterAStall(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		ticket := w.longTicket()
		l := w.through(func(b batch) error {
			if b.calls[0].Step == backend.TicketTake {
				defer time.Sleep(15 * time.Second)
			}
			return b.send()
		}, redlock.WithNodeTimeout(time.Minute))

		for range 2 {
			_, err := l.Redeem(t.Context(), ticket)
			require.Equal(t, &redlock.TicketError{Name: "x"}, err)
		}
		require.NoError(t, errOf(l.TryAcquire(t.Context(), "x")), "as the error advises")
	})
}

// Two workers each reach another node first, while the third is down. One gets the lease.
func TestRedeem_ResolvesASplitVote(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		ticket := w.longTicket()
		w.mems[2].Kill()

		errs := make([]error, 2)
		for near := range errs {
			l := w.through(func(b batch) error {
				if b.node != near {
					time.Sleep(40 * time.Millisecond)
				}
				return b.send()
			})
			w.callers.Go(func() { _, errs[near] = l.Redeem(t.Context(), ticket) })
		}

		w.callers.Wait()
		require.ElementsMatch(t, []error{nil, &redlock.TicketError{Name: "x", Used: true}}, errs)
	})
}

// The connection breaks once the lock was taken over, before the answer is out.
func TestRedeem_SurvivesABrokenConnection(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		var cut atomic.Bool
		l := w.through(func(b batch) error {
			err := b.send()
			if slices.ContainsFunc(b.calls, func(c backend.Call) bool { return c.From != "" }) && !cut.Swap(true) {
				clear(b.replies)
				return io.EOF
			}
			return err
		})
		lease := redeem(t, l, ticketOf(t, acquire(t, l, "x"), time.Minute))
		require.True(t, cut.Load())
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestRedeem_FailsAtOnceWhenOnlyAMinorityHasTheTicket(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		lease := acquire(t, l, "x")
		ticket := ticketOf(t, lease, time.Minute)
		synctest.Wait()
		w.mems[:2].Delete("lock:x")
		start := time.Now()
		_, err := l.Redeem(t.Context(), ticket)
		require.Equal(t, &redlock.TicketError{Name: "x"}, err)
		require.Zero(t, time.Since(start))
		require.NoError(t, errOf(l.TryAcquire(t.Context(), "x")), "and nothing of it is left")
	})
}

// The redeemer's lease has no key on one node, so its release deletes no crash marker there.
func TestRedeem_LeavesNoCrashPauseOnANodeItMissed(t *testing.T) {
	for name, rival := range map[string]bool{"the take is not sent": false, "a rival has taken the node": true} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			pause := redlock.WithCrashPause(time.Hour)
			ticket := w.longTicket(pause)
			giver, _, _ := w.mems[2].Get("lock:x")
			l := w.locker()
			step := func(op backend.Op, step backend.TicketStep) {
				c := locktest.NodesOf(l).Deployment.TicketCall(step, "lock:x", giver)
				c.Op, c.Token, c.TTL, c.KeepFor = op, "rival", time.Second, time.Minute
				require.NoError(t, w.mems[2].Exec(w.mems[2].NewSession(), []backend.Call{c}, make([]backend.Reply, 1)))
			}

			// The last node does not give its key to the redeemer.
			if rival {
				step(backend.Acquire, backend.TicketTake)
			} else {
				w.mems[2].Refuse(backend.Acquire, errors.New("BUSY"))
			}

			lease := redeem(t, l, ticket)
			inner, err := l.Acquire(lease.Context(), "x", pause, redlock.WithReentry())
			require.NoError(t, err, "the ticket has brought the pause")
			require.NoError(t, errors.Join(inner.Release(t.Context()), lease.Release(t.Context())))

			synctest.Wait()
			step(backend.Ticket, backend.TicketRestore)
			w.mems[2].Refuse(backend.Acquire, nil)
			require.NoError(t, errOf(l.TryAcquire(t.Context(), "x", pause)), name)
		})
	}
}
