package lock_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Where no majority confirms a ticket there is none, and the lease goes on.
func TestTicket_FailsWithoutAQuorumAndKeepsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		nodes[0].Hang()
		nodes[1].Hang()
		_, err = lease.Ticket(t.Context(), time.Hour)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NoError(t, lease.Err())
		require.Less(t, time.Until(lease.Until()), locktest.DefaultTTL, "nobody relies on a key for longer")
		nodes[0].Resume()
		nodes[1].Resume()
		time.Sleep(time.Minute)
		require.Less(t, time.Until(lease.Until()), locktest.DefaultTTL)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// useUp redeems a ticket and releases the lease, in a process that then ends.
func useUp(t *testing.T, mems []*memnode.Node, ticket string) {
	t.Helper()
	l := locktest.OverMem(t, mems, locktest.NoLog)
	lease, err := l.Redeem(t.Context(), ticket)
	require.NoError(t, err)
	require.NoError(t, errors.Join(lease.Release(t.Context()), l.Close()))
}

// A Ticket call that has failed is undone on a node that takes the offer late, and spoils no later call.
func TestAFailedTicketIsUndoneLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		mems[0].LoseReplies(true)
		mems[1].LoseReplies(true)
		_, err = lease.Ticket(t.Context(), time.Hour)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		mems[0].LoseReplies(false)
		mems[1].LoseReplies(false)
		time.Sleep(5 * time.Second)
		for _, m := range mems {
			_, ttl, _ := m.Get("lock:x")
			require.LessOrEqual(t, ttl, locktest.DefaultTTL)
		}
		ticket, err := lease.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		time.Sleep(50 * time.Minute)
		useUp(t, mems, ticket)
	})
}

// No ticket was issued, and its process is gone before it could undo the offer: its answers were lost, or Close came.
func TestTicket_BlocksNobodyAfterItFailed(t *testing.T) {
	for _, closes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			var offered [3]atomic.Bool
			l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
				if offered[node].Load() && !closes {
					return io.EOF
				}
				err := next(calls, replies)
				if calls[0].Step != backend.TicketOffer {
					return err
				}
				offered[node].Store(true)
				time.Sleep(10 * time.Millisecond)
				if !closes {
					clear(replies)
					return io.EOF
				}
				return err
			})
			locktest.StopListWatch(l)
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			synctest.Wait()
			wait := locktest.DefaultTTL + 2*time.Second // for the cut
			if closes {
				wait = 0
				time.AfterFunc(time.Millisecond, func() { _ = l.Close() })
			}
			_, err = lease.Ticket(t.Context(), 6*time.Hour)
			require.Error(t, err)
			if !closes {
				require.NoError(t, l.Close())
			}
			time.Sleep(time.Minute)
			_, err = locktest.OverMem(t, mems).Acquire(t.Context(), "x", redlock.WithWait(wait))
			require.NoError(t, err)
		})
	}
}

// longTicket returns a ticket of six hours for the lock x, of a process that has ended.
func longTicket(t *testing.T, mems []*memnode.Node, opts ...redlock.LockOption) string {
	t.Helper()
	l := locktest.OverMem(t, mems, locktest.NoLog)
	lease, err := l.Acquire(t.Context(), "x", opts...)
	require.NoError(t, err)
	ticket, err := lease.Ticket(t.Context(), 6*time.Hour)
	require.NoError(t, errors.Join(err, l.Close()))
	return ticket
}

// A ticket stands on the slowest node too, and on one that refused the acquire. So it outlives the loss of any one.
func TestTicket_OutlivesTheLossOfAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[1].Delay(100 * time.Millisecond)
		mems[2].Put("lock:x", "the last holder", 250*time.Millisecond)
		ticket := longTicket(t, mems)
		mems[0].Forget()
		l := locktest.OverMem(t, mems, locktest.NoLog)
		_, err := l.Acquire(t.Context(), "x", redlock.WithWait(10*time.Minute))
		require.ErrorIs(t, err, redlock.ErrHeld)
		_, err = l.Redeem(t.Context(), ticket)
		require.NoError(t, err)
	})
}

// unreachable is a node that one of two processes does not reach.
type unreachable struct{ backend.Dialer }

func (unreachable) Dial(context.Context, time.Duration) (backend.Conn, error) {
	return nil, syscall.ECONNREFUSED
}

// What waits for a slow node when the lease is given away does not go out later: the key would stand
// there for a ticket that was redeemed long ago.
func TestTicket_LeavesNoKeyOnASlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		giver := locktest.OverMem(t, nodes)
		taker, err := redlock.New([]redlock.Node{redlock.NodeOver(nodes[0].Dialer()), redlock.NodeOver(nodes[1].Dialer()), redlock.NodeOver(unreachable{nodes[2].Dialer()})},
			redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, err)
		defer taker.Close()
		require.NoError(t, giver.Init(t.Context()))
		old, err := giver.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		nodes[2].Hang()
		require.NoError(t, old.Extend(t.Context(), time.Second)) // behind which the ticket's waits
		synctest.Wait()                                          // until it is out: else both may share a batch
		ticket, err := old.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		lease, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		nodes[2].Resume()
		time.Sleep(2 * locktest.DefaultTTL)
		require.NotContains(t, nodes[2].Keys(), "lock:x")
	})
}

// A real server saves a snapshot while a ticket stands, and crashes after the ticket was used.
func TestTicket_StaysUsedAfterASnapshotIsRestored_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := redistest.Start(t, 1, redisproc.Options{})
	l := locktest.OverServers(t, servers, redlock.WithMaxTTL(2*time.Second), redlock.WithNodeTimeout(time.Second), redlock.WithFencing(), locktest.NoLog)
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	ticket, err := lease.Ticket(t.Context(), 6*time.Hour)
	require.NoError(t, err)
	admin := redistest.Admin(t, servers[0])
	require.NoError(t, admin.Save(t.Context()).Err())
	lease, err = l.Redeem(t.Context(), ticket)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))

	require.NoError(t, servers[0].Restart(t.Context(), false))
	require.Greater(t, admin.PTTL(t.Context(), "lock:x").Val(), time.Hour, "the ticket is back")
	next, err := l.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
	require.NoError(t, err)
	require.Greater(t, next.Fence(), lease.Fence())
	require.NoError(t, next.Release(t.Context()))
	_, err = l.Redeem(t.Context(), ticket)
	require.ErrorIs(t, err, redlock.ErrTicket)
}

// awaitQuarantine waits until every node that serves votes again.
func awaitQuarantine(t *testing.T, mems []*memnode.Node) {
	t.Helper()
	l := locktest.OverMem(t, mems, locktest.NoLog)
	for range 2 {
		require.NoError(t, l.Do(t.Context(), "another", func(context.Context) error { return nil }))
		time.Sleep(time.Minute)
	}
}

// Every kind of call gets past the keys of a used ticket, at its first try.
func TestAcquire_PassesAUsedTicket(t *testing.T) {
	leftovers := map[string]func(t *testing.T, mems []*memnode.Node){
		"one node missed the Redeem, and another is down": func(t *testing.T, mems []*memnode.Node) {
			ticket := longTicket(t, mems)
			mems[2].Kill()
			useUp(t, mems, ticket)
			mems[2].Start()
			awaitQuarantine(t, mems)
			mems[0].Kill()
		},
		"two nodes are back from snapshots": func(t *testing.T, mems []*memnode.Node) {
			ticket := longTicket(t, mems)
			old := mems[0].Snapshot()
			older := mems[1].Snapshot()
			useUp(t, mems, ticket)
			mems[0].Restore(old)
			mems[1].Restore(older)
			mems[2].Forget()
			awaitQuarantine(t, mems)
		},
	}
	calls := map[string]func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error){
		"Acquire": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.Acquire(ctx, "x") },
		"fair": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(ctx, "x", redlock.WithFair())
		},
		"AcquireShared": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.AcquireShared(ctx, "x") },
		"AcquireAll": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"w", "x"})
		},
	}
	for name, leave := range leftovers {
		for kind, call := range calls {
			for _, wait := range []time.Duration{0, 2 * time.Second} {
				t.Run(name+"/"+kind+"/"+wait.String(), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						mems := locktest.InitialisedNodes(t, 3)
						leave(t, mems)
						_, err := call(t.Context(), locktest.OverMem(t, mems, locktest.NoLog, redlock.WithWait(wait)))
						require.NoError(t, err)
					})
				})
			}
		}
	}
}

// A holder frees a node from a used ticket, so that its lease outlives another node.
func TestRenewal_SweepsAUsedTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		ticket := longTicket(t, mems)
		mems[2].Kill()
		useUp(t, mems, ticket)
		mems[2].Start()
		awaitQuarantine(t, mems)
		lease, err := locktest.OverMem(t, mems, locktest.NoLog).Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(2 * locktest.DefaultTTL)
		mems[0].Kill()
		time.Sleep(time.Minute)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// The redeemer owes the delete to a node that was away.
func TestRedeem_SpendsTheTicketOnANodeThatComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		ticket := longTicket(t, mems)
		mems[2].Kill()
		lease, err := locktest.OverMem(t, mems, locktest.NoLog).Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		time.Sleep(time.Minute)
		mems[2].Start()
		time.Sleep(locktest.DefaultTTL)
		require.NotContains(t, mems[2].Keys(), "lock:x")
	})
}

// A node that was away when a ticket was redeemed does not keep the old token for the time of the ticket.
func TestTicketAndANodeThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		l := locktest.OverMem(t, nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, l.Init(t.Context()))
		old, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait() // until all nodes have it
		ticket, err := old.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		synctest.Wait()
		nodes[2].Kill()
		lease, err := l.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		nodes[2].Start()
		time.Sleep(5 * time.Minute)
		token, _, _ := nodes[2].Get("lock:x")
		require.Equal(t, lease.Token(), token)
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestRedeem_LeavesTheTicketWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		ticket, l := longTicket(t, mems, redlock.WithLabel("web")), locktest.OverMem(t, mems, locktest.NoLog)
		mems[0].RefuseNew(true)
		mems[1].RefuseNew(true)
		_, err := l.Redeem(t.Context(), ticket, redlock.WithLabel("worker"))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrRedeemUnknown)
		label, ttl, _ := mems[2].Get(backend.LabelKey("lock:x"))
		require.Equal(t, "web", label)
		require.InDelta(t, 6*time.Hour, ttl, float64(time.Minute))
		mems[0].RefuseNew(false)
		time.Sleep(time.Minute)
		_, err = l.Redeem(t.Context(), ticket)
		require.NoError(t, err)
	})
}

// Where its answers are lost, Redeem says so. Its undoing is owed, so the ticket is back if the nodes soon are.
func TestRedeem_FailsWithErrRedeemUnknownWhenAnswersAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		ticket := longTicket(t, mems)
		var cut [3]atomic.Bool
		var mended atomic.Bool
		l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if !cut[node].Load() || mended.Load() {
				err := next(calls, replies)
				if mended.Load() || !slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Step == backend.TicketTake }) {
					return err
				}
			}
			cut[node].Store(true)
			clear(replies)
			return io.EOF
		})
		_, err := l.Redeem(t.Context(), ticket)
		require.ErrorIs(t, err, redlock.ErrRedeemUnknown)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		mended.Store(true)
		time.Sleep(time.Hour)
		_, err = l.Redeem(t.Context(), ticket)
		require.NoError(t, err)
	})
}

// A redeemer stands still until its keys have expired. The ticket is lost, and nobody is told that it was used.
func TestRedeem_LosesTheTicketAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		ticket := longTicket(t, mems)
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if calls[0].Step == backend.TicketTake {
				defer time.Sleep(15 * time.Second)
			}
			return next(calls, replies)
		}, redlock.WithNodeTimeout(time.Minute))
		for range 2 {
			_, err := l.Redeem(t.Context(), ticket)
			require.Equal(t, &redlock.TicketError{Name: "x"}, err)
		}
		_, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err, "as the error advises")
	})
}

// Two workers each reach another node first, while the third is down. One gets the lease.
func TestRedeem_ResolvesASplitVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		ticket := longTicket(t, mems)
		mems[2].Kill()
		errs := make([]error, 2)
		var workers sync.WaitGroup
		for near := range errs {
			l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
				if node != near {
					time.Sleep(40 * time.Millisecond)
				}
				return next(calls, replies)
			})
			workers.Go(func() { _, errs[near] = l.Redeem(t.Context(), ticket) })
		}
		workers.Wait()
		require.ElementsMatch(t, []error{nil, &redlock.TicketError{Name: "x", Used: true}}, errs)
	})
}

// cutDialer breaks the connection once a lock was taken over, before the answer is out.
type cutDialer struct {
	backend.Dialer
	cut *atomic.Bool
}

func (d cutDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	c, err := d.Dialer.Dial(ctx, timeout)
	return locktest.Intercept(c, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		err := next(calls, replies)
		for i := range calls {
			if calls[i].From != "" && d.cut.Swap(false) {
				clear(replies)
				c.Close()
				return io.EOF
			}
		}
		return err
	}), err
}

// A connection that breaks in the middle of a Redeem does not use up the ticket.
func TestRedeem_SurvivesABrokenConnection(t *testing.T) {
	var cut atomic.Bool
	cut.Store(true)
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(cutDialer{locktest.MemNodes(1)[0].Dialer(), &cut})})
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	ticket, err := lease.Ticket(t.Context(), time.Minute)
	require.NoError(t, err)
	lease, err = l.Redeem(t.Context(), ticket)
	require.NoError(t, err)
	require.False(t, cut.Load())
	require.NoError(t, lease.Release(t.Context()))
}

// A ticket that most nodes have forgotten is over, and to see that takes one round.
func TestRedeem_FailsAtOnceWhenOnlyAMinorityHasTheTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		ticket, err := lease.Ticket(t.Context(), time.Minute)
		require.NoError(t, err)
		synctest.Wait()
		nodes[0].Delete("lock:x")
		nodes[1].Delete("lock:x")
		start := time.Now()
		_, err = l.Redeem(t.Context(), ticket)
		require.Equal(t, &redlock.TicketError{Name: "x"}, err)
		require.Zero(t, time.Since(start))
		_, err = l.TryAcquire(t.Context(), "x")
		require.NoError(t, err, "and nothing of it is left")
	})
}

// The redeemer's lease has no key on one node, so its release deletes no crash marker there.
func TestRedeem_LeavesNoCrashPauseOnANodeItMissed(t *testing.T) {
	for name, rival := range map[string]bool{"the take is not sent": false, "a rival has taken the node": true} {
		synctest.Test(t, func(t *testing.T) {
			mems, pause := locktest.InitialisedNodes(t, 3), redlock.WithCrashPause(time.Hour)
			ticket := longTicket(t, mems, pause)
			giver, _, _ := mems[2].Get("lock:x")
			l := locktest.OverMem(t, mems, locktest.NoLog)
			step := func(op backend.Op, step backend.TicketStep) {
				c := locktest.NodesOf(l).Deployment.TicketCall(step, "lock:x", giver)
				c.Op, c.Token, c.TTL, c.KeepFor = op, "rival", time.Second, time.Minute
				require.NoError(t, mems[2].Exec(mems[2].NewSession(), []backend.Call{c}, make([]backend.Reply, 1)))
			}
			if rival {
				step(backend.Acquire, backend.TicketTake)
			} else {
				mems[2].Refuse(backend.Acquire, errors.New("BUSY"))
			}
			lease, err := l.Redeem(t.Context(), ticket)
			require.NoError(t, err)
			inner, err := l.Acquire(lease.Context(), "x", pause, redlock.WithReentry())
			require.NoError(t, err, "the ticket has brought the pause")
			require.NoError(t, errors.Join(inner.Release(t.Context()), lease.Release(t.Context())))
			synctest.Wait()
			step(backend.Ticket, backend.TicketRestore)
			mems[2].Refuse(backend.Acquire, nil)
			_, err = l.TryAcquire(t.Context(), "x", pause)
			require.NoError(t, err, name)
		})
	}
}
