package guards_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// bareMajority is the scenario of a node that restarts empty under a lease that
// stands on a bare majority, and says what a second client got meanwhile.
func bareMajority(t *testing.T) (second error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
		a, b := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
		require.NoError(t, a.InitForce(t.Context()))
		warm, err := b.TryAcquire(t.Context(), "other") // b's pipelines are open before anything happens
		require.NoError(t, err)
		require.NoError(t, warm.Release(t.Context()))

		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[1].Forget()

		stolen, err := b.TryAcquire(t.Context(), "x")
		if second = err; err == nil {
			_ = stolen.Release(t.Context())
			return
		}
		time.Sleep(900 * time.Millisecond) // renewals put the key back, also on the node that was never asked
		synctest.Wait()
		v, _, ok := mems[1].Get("lock:x")
		require.True(t, ok)
		require.Equal(t, lease.Token(), v)
		require.NoError(t, lease.Err())
		_, err = b.TryAcquire(t.Context(), "y")
		require.NoError(t, err, "two of three still vote")

		time.Sleep(1900 * time.Millisecond) // Q is 3.01 s
		require.True(t, locktest.NodesOf(b).Voters[1].Quarantined())
		time.Sleep(time.Second)
		require.False(t, locktest.NodesOf(b).Voters[1].Quarantined())
		require.NoError(t, lease.Err(), "the lease was carried through")
		require.NoError(t, lease.Release(t.Context()))
	})
	return second
}

// A lease is on two of three nodes, and one of the two restarts empty. A second client still gets ErrHeld, and the lease
// outlives that node's quarantine.
func TestRestartUnderABareMajority(t *testing.T) {
	require.ErrorIs(t, bareMajority(t), redlock.ErrHeld)
}

// lagging is the recipe of design section 5 on real servers: REPLICAOF a copy
// that lacks the lock, and back, under live connections. It keeps the
// connection, its CLIENT ID, and an unchanged seal in the copied data; only the
// replid tells. What a second client got is returned.
func lagging(t *testing.T) error {
	t.Helper()
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	a, b := locktest.OverServers(t, servers[:1], opts...), locktest.OverServers(t, servers[:1], opts...)
	one := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	two := redis.NewClient(&redis.Options{Addr: servers[1].Addr()})
	defer one.Close()
	defer two.Close()

	locktest.MakeReplica(t, two, servers[0]) // before the seal: the first replica ever gives a master a new replid
	require.NoError(t, a.InitForce(t.Context()))
	require.Eventually(t, func() bool { // the copy has the seal…
		return two.Exists(context.Background(), locktest.NodesOf(a).Deployment.SealKey).Val() == 1
	}, 5*time.Second, time.Millisecond)
	alone(t, two)

	warm, err := b.TryAcquire(t.Context(), "other")
	require.NoError(t, err)
	require.NoError(t, warm.Release(t.Context()))

	lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
	require.NoError(t, err)
	locktest.MakeReplica(t, one, servers[1]) // …and lacks the lock
	alone(t, one)
	require.NoError(t, lease.Err(), "the machine was too slow for this TTL")

	stolen, err := b.TryAcquire(t.Context(), "x")
	if err == nil {
		require.NoError(t, lease.Err(), "two holders at once")
		require.NoError(t, stolen.Release(t.Context()))
	}
	return err
}

func alone(t *testing.T, c *redis.Client) {
	t.Helper()
	require.NoError(t, c.Do(t.Context(), "replicaof", "NO", "ONE").Err())
}

func TestNode_IsQuarantinedAfterReplicatingALaggingCopy(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	err := lagging(t)
	require.ErrorIs(t, err, redlock.ErrQuarantined)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
}

// sealsDialer counts the Seals of its connections, and breaks those that carry one
// while cut is set.
type sealsDialer struct {
	backend.Dialer
	seals *atomic.Int32
	cut   *atomic.Bool
}

func (d sealsDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	conn, err := d.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return locktest.Intercept(conn, d.carry), nil
}

func (d sealsDialer) carry(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
	for i := range calls {
		if calls[i].Op == backend.Seal {
			d.seals.Add(1)
			if d.cut.Load() {
				return io.EOF
			}
		}
	}
	return next(calls, replies)
}

// scenarioSealAtOnce: three new nodes refuse their seal for ten seconds, or break the
// connection that carries it. The wait between two tries grows from 10 ms to a second.
func scenarioSealAtOnce(t *testing.T) (violation string) {
	for _, cut := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			var nodes []redlock.Node
			d := sealsDialer{seals: new(atomic.Int32), cut: new(atomic.Bool)}
			d.cut.Store(cut)
			for _, mem := range mems {
				mem.Delay(time.Millisecond)
				if !cut {
					mem.Refuse(backend.Seal, errors.New("OOM command not allowed"))
				}
				d.Dialer = mem.Dialer()
				nodes = append(nodes, redlock.NodeOver(d))
			}
			l, err := redlock.New(nodes, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
			require.NoError(t, err)

			_, err = l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
			time.Sleep(10 * time.Second)
			const maxSealsPerNode = 20
			if n := d.seals.Load(); n > 3*maxSealsPerNode {
				violation = "a seal was written at full speed, although the node does not take it"
			}

			// The caller is told why the nodes have no seal.
			_, err = l.TryAcquire(t.Context(), "x")
			if !mutant.Off("SealAtOnce") && !cut {
				require.ErrorContains(t, err, "OOM command not allowed (raise maxmemory")
			}

			// Once the nodes take the seal, the lock works without a new Locker.
			d.cut.Store(false)
			for _, mem := range mems {
				mem.Refuse(backend.Seal, nil)
			}
			time.Sleep(node.MaxSealWait + 4*time.Second) // and a quarantine of 3.01 s
			require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)))
			require.NoError(t, l.Close())
		})
	}
	return violation
}

// scenarioSealAge is a node that restarts before our eyes. Its clock is set once it is up, which
// ends its quarantine, and whoever sealed it has a clock that is two minutes slow.
func scenarioSealAge(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, _ *memnode.Node) {
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		v := locktest.NodesOf(l).Voters[0]
		text := v.Spec().Text(time.Duration(time.Now().Add(-2*time.Minute).UnixNano()), "restarted")
		restarted := batchFault{op: backend.Check, shows: func(r *backend.Reply) { r.Replid, r.Seal = "restarted", text }}
		link.plan(restarted, restarted)
		if _, err := l.TryAcquire(t.Context(), "x"); err == nil {
			violation = "a node that had just restarted voted"
		}
		time.Sleep(v.Quarantine())
		_, err := l.TryAcquire(t.Context(), "y")
		require.NoError(t, err)
	})
	return violation
}

// The scenarios of a change of the list, in virtual time.

// scenarioOldStaysOpen: the operator reaches the new list and one node of the old one,
// and a client of that works on with the others.
func scenarioOldStaysOpen(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(6)
		require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0).InitForce(t.Context()))
		lease, err := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}, 2), 0).Acquire(t.Context(), "x")
		require.NoError(t, err)
		now := locktest.OverList(t, locktest.ListOf(mems, []int{3, 4, 5}), 1)
		_ = now.Reconfigure(t.Context(), locktest.ListOf(mems, []int{0, 1, 2}, 0, 1))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		client := locktest.OverList(t, locktest.ListOf(mems, []int{3, 4, 5}), 1)
		locktest.NodesOf(client).Deployment.BeginManualSeal() // no list starts by itself while another is in force
		if _, err := client.Acquire(ctx, "x"); err == nil && lease.Err() == nil {
			violation = "a client of the old list and one of the new one held x together"
		}
	})
	return violation
}

// heldSeals is a way to a server on which a seal of some mode waits before it is
// written.
type heldSeals struct {
	backend.Dialer
	mode    string
	arrived chan struct{}
	open    chan struct{}
}

// holdSeals puts it before all nodes.
func holdSeals(nodes []redlock.Node, mode string) *heldSeals {
	h := &heldSeals{mode: mode, arrived: make(chan struct{}, len(nodes)), open: make(chan struct{})}
	for i := range nodes {
		own := *h
		own.Dialer = locktest.DialerOf(nodes[i])
		locktest.SetDialer(&nodes[i], own)
	}
	return h
}

// wait waits until one is on its way to each of n nodes.
func (d *heldSeals) wait(n int) {
	for range n {
		<-d.arrived
	}
}

func (d heldSeals) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	conn, err := d.Dialer.Dial(ctx, timeout)
	return locktest.Intercept(conn, d.carry), err
}

func (d heldSeals) carry(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
	for _, call := range calls {
		if s, ok := seal.Parse(call.Value); ok && call.Op == backend.Seal && s.Mode == d.mode {
			d.arrived <- struct{}{}
			<-d.open
		}
	}
	return next(calls, replies)
}

// scenarioUndoAtOnce: the second phase of a change is on its way when somebody takes
// the change back, and arrives in the middle of that.
func scenarioUndoAtOnce(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(6)
		from, to := []int{0, 1, 2}, []int{3, 4, 5}
		was := locktest.OverList(t, locktest.ListOf(mems, from), 0)
		require.NoError(t, was.InitForce(t.Context()))

		// The seals that open the new list, and those that retire it, are held on their way.
		toOpen, toRetire := locktest.ListOf(mems, to), locktest.ListOf(mems, to)
		opens, retires := holdSeals(toOpen, seal.Strict), holdSeals(toRetire, seal.Retired)
		done := make(chan error, 2)
		next := locktest.OverList(t, toOpen, 1)
		go func() { done <- next.Reconfigure(t.Context(), locktest.ListOf(mems, from)) }()
		opens.wait(len(to))
		go func() { done <- was.UndoReconfigure(t.Context(), toRetire) }()
		retires.wait(len(to))

		// The opening arrives first, while the undo is under way.
		close(opens.open)
		<-done
		close(retires.open)
		<-done

		// The new list must grant no lock beside the old one.
		lease, err := was.Acquire(t.Context(), "x")
		require.NoError(t, err, "the old list is in force again")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		client := locktest.OverList(t, locktest.ListOf(mems, to), 1)
		if _, err := client.Acquire(ctx, "x"); err == nil && lease.Err() == nil {
			violation = "both lists were opened"
		}
		require.NoError(t, lease.Release(t.Context()))
	})
	return violation
}

// A replica that takes over without a held lock is in quarantine, so a second client cannot acquire that lock.
func TestClusterTakeoverByALaggingReplica(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	err := takenOver(t)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorIs(t, err, redlock.ErrQuarantined)
}

// TestSentinelPromotesALaggingReplica: no two hold, and the time without locks is at
// most the promotion, the quarantine and 1 s, in which the clients hear of it.
func TestSentinelPromotesALaggingReplica(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	doubles, after := promoted(t, sentinelRuns(t))
	require.Empty(t, doubles)
	slices.Sort(after)
	t.Logf("%d promotions; then without locks: median %v, most %v", len(after), after[len(after)/2], after[len(after)-1])
	require.Less(t, after[len(after)-1], seal.Quarantine(time.Second)+locktest.ShortLag+time.Second+2*locktest.RealTimeout, "with a look-up and a connection")
}

// scenarioNoWitness is hazard H21 after a change of the list is complete: two of the old
// nodes forget that, and are cut off with a client that has the old list yet.
func scenarioNoWitness(t *testing.T) (violation string) {
	for what, forget := range map[string]func(n *memnode.Node, before memnode.Snapshot){
		"restarted empty": func(n *memnode.Node, _ memnode.Snapshot) { n.Forget() },
		"came back from an old snapshot": func(n *memnode.Node, before memnode.Snapshot) {
			n.KeepSnapshots()
			n.Reset()
			n.Restore(before)
		},
	} {
		for _, running := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(7)
				was, all := []int{0, 1, 2}, []int{0, 1, 2, 3, 4, 5, 6}
				quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
				old := locktest.OverList(t, locktest.ListOf(mems, was), 0, quiet)
				require.NoError(t, old.InitForce(t.Context()))
				require.NoError(t, old.Do(t.Context(), "warm", func(context.Context) error { return nil }))

				before := []memnode.Snapshot{mems[0].Snapshot(), mems[1].Snapshot()}
				require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, all), 1).Reconfigure(t.Context(), locktest.ListOf(mems, was)))
				time.Sleep(time.Minute)

				for i, b := range before {
					forget(mems[i], b)
				}
				if running {
					mems[2].Hang() // its connection is there, and carries nothing
				} else {
					old = locktest.OverList(t, locktest.ListOf(mems, was, 2), 0, quiet)
				}

				// A client of the new list holds the lock on the four added nodes alone.
				held, err := locktest.OverList(t, locktest.ListOf(mems, all, 0, 1, 2), 1, quiet).Acquire(t.Context(), "x")
				require.NoError(t, err)
				second, err := old.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
				if err == nil && held.Err() == nil {
					violation = "two nodes of the old list that " + what + " were sealed for it again, and granted"
					_ = second.Release(t.Context())
				}

				mems[2].Resume()
				require.NoError(t, held.Release(t.Context()))
			})
		}
	}
	return violation
}

// scenarioShortSeal: the max TTL was made shorter, and while leases of the old one last two
// nodes of three restart empty.
func scenarioShortSeal(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		long := []redlock.Option{redlock.WithMaxTTL(20 * time.Second), redlock.WithTTL(20 * time.Second)}
		old := locktest.OverMem(t, mems, long...)
		require.NoError(t, old.InitForce(t.Context()))
		held, err := old.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)

		require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0).Reseal(t.Context()))
		time.Sleep(time.Second)
		mems[0].Forget()
		mems[1].Forget()

		l := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		second, err := l.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		require.NoError(t, err)
		if held.Err() == nil {
			violation = "nodes that restarted abstained for the new max TTL, and a lease of the old one lasted"
		}
		_ = second.Release(t.Context())
	})
	return violation
}

// scenarioSlowSealer is hazard H22 twice: a node restarts with a clock that is set only later,
// which ends its quarantine, and whoever sealed it has a clock that is late as well.
func scenarioSlowSealer(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		require.NoError(t, locktest.OverMem(t, mems).InitForce(t.Context()))

		// The lease has the votes of nodes 0 and 1 alone.
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		held, err := locktest.OverMem(t, mems).Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)

		mems[1].Forget()
		mems[1].StepClock(-time.Minute)
		slow := locktest.OverMem(t, mems, redlock.WithClock(locktest.OffClock{By: -time.Minute}))
		_, _ = slow.TryAcquire(t.Context(), "y")
		synctest.Wait()
		mems[1].StepClock(time.Minute)

		second, err := locktest.OverMem(t, mems).TryAcquire(t.Context(), "x")
		if err == nil && held.Err() == nil {
			violation = "a node that had just restarted voted"
			_ = second.Release(t.Context())
		}
		_ = held.Release(t.Context())
	})
	return violation
}
