package nodes_test

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is about nodes that answer later than the node timeout, and connections that are silently dropped.

const slowReply = 600 * time.Millisecond

func holding(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context(), "job", opts...)
	require.NoError(t, err)
	return lease
}

// holdingMany returns n leases whose renewals are due at even intervals.
func holdingMany(t *testing.T, l *redlock.Locker, n int) (leases []*redlock.Lease) {
	t.Helper()
	for i := range n {
		lease, err := l.Acquire(t.Context(), fmt.Sprint("job", i))
		require.NoError(t, err)
		leases = append(leases, lease)
		time.Sleep(locktest.DefaultTTL / 3 / time.Duration(n))
	}
	return leases
}

func (d farDeployment) slowDown(by time.Duration) { d.each(func(m *memnode.Node) { m.Delay(by) }) }

// requireNoLocks fails if a lock's key is left on a node.
func (d farDeployment) requireNoLocks(t *testing.T) {
	t.Helper()
	d.each(func(m *memnode.Node) {
		for _, key := range m.Keys() {
			require.Contains(t, key, backend.OwnKeys)
		}
	})
}

func TestALeaseLivesThroughASlowMinute(t *testing.T) {
	testmain.Long(t)
	// Each function is called again and again, while every reply is slow.
	for name, meanwhile := range map[string]func(t *testing.T, d farDeployment, l *redlock.Locker, lease *redlock.Lease){
		"and nothing else happens": func(*testing.T, farDeployment, *redlock.Locker, *redlock.Lease) { time.Sleep(time.Minute) },
		"and far slower": func(_ *testing.T, d farDeployment, l *redlock.Locker, _ *redlock.Lease) {
			delay := 3 * slowReply
			if c := locktest.NodesOf(l).Voters[0].Config(); c.Kind == trust.Address && c.Lag == 0 {
				delay = 1500 * time.Millisecond // each renewal waits for a probe, and perhaps for the end of the one before
			}
			d.slowDown(delay)
			time.Sleep(time.Minute)
		},
		"because the server runs its calls late": func(_ *testing.T, d farDeployment, _ *redlock.Locker, _ *redlock.Lease) {
			d.slowDown(time.Millisecond)
			d.each((*memnode.Node).Hang)
			time.Sleep(slowReply)
			d.each((*memnode.Node).Resume)
		},
		"and connections break": func(_ *testing.T, d farDeployment, _ *redlock.Locker, _ *redlock.Lease) {
			d.each((*memnode.Node).Reset)
			time.Sleep(20 * time.Second)
		},
		"and connections are dropped": func(_ *testing.T, d farDeployment, _ *redlock.Locker, _ *redlock.Lease) {
			d.each((*memnode.Node).DropSilently)
			time.Sleep(20 * time.Second)
		},
		"and new connections are swallowed for a while": func(_ *testing.T, d farDeployment, _ *redlock.Locker, _ *redlock.Lease) {
			d.slowDown(400 * time.Millisecond)
			d.each(func(m *memnode.Node) { m.LoseReplies(true) })
			time.Sleep(1500 * time.Millisecond)
			d.each(func(m *memnode.Node) { m.LoseReplies(false) })
			time.Sleep(time.Minute)
		},
		"and callers give up": func(t *testing.T, _ farDeployment, l *redlock.Locker, _ *redlock.Lease) {
			began := time.Now()
			_, err := l.TryAcquire(t.Context(), "other")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.Less(t, time.Since(began), slowReply)
			time.Sleep(30 * time.Millisecond)
		},
		"and the holder calls Extend": func(t *testing.T, _ farDeployment, _ *redlock.Locker, lease *redlock.Lease) {
			require.ErrorIs(t, lease.Extend(t.Context(), locktest.DefaultTTL), redlock.ErrNoQuorum)
			time.Sleep(50 * time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				l := d.locker(t)
				others := holdingMany(t, l, 5)
				lease := holding(t, l)

				d.slowDown(slowReply)
				for began := time.Now(); time.Since(began) < time.Minute; {
					meanwhile(t, d, l, lease)
					require.NoError(t, lease.Err(), "after %v", time.Since(began))
				}

				// Once the nodes are quick again, acquires and releases work, and no lock is left.
				d.slowDown(0)
				time.Sleep(4 * slowReply)
				pairTimes(t, l, "other")
				for _, lease := range append(others, lease) {
					require.NoError(t, lease.Release(t.Context()))
				}
				synctest.Wait()
				d.requireNoLocks(t)
			})
		})
	}
}

// The server takes no second connection, so only the first can have carried the renewals.
func TestASlowRenewalKeepsItsConnectionAndIsDatedByItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1) // an address would need new connections
		mems := g.Mems
		renewed := make(chan redlock.RenewEvent, 100)
		l := locktest.OverGroup(t, g, locktest.NoLog, redlock.WithMaxTTL(locktest.DefaultTTL), redlock.WithTTL(locktest.DefaultTTL),
			redlock.WithHooks(redlock.Hooks{Renewed: func(e redlock.RenewEvent) { renewed <- e }}))
		require.NoError(t, l.InitForce(t.Context()))
		lease := holding(t, l)
		validity := time.Until(lease.Until())

		mems[0].RefuseNew(true)
		mems[0].Delay(slowReply)
		for range 10 {
			e := <-renewed
			require.NoError(t, e.Err)
			require.GreaterOrEqual(t, e.Took, slowReply)
			require.Equal(t, validity-e.Took, time.Until(lease.Until()))
		}
	})
}

// A proxy answers the handshake of a second connection at once, although its server is slow.
func TestAQuickHandshakeReplacesNoSlowConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		lease := holding(t, locktest.Through(t, locktest.InitialisedNodes(t, 1), func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			time.Sleep(time.Duration(delay.Load()))
			return next(calls, replies)
		}))
		delay.Store(int64(slowReply))
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err())
	})
}

// A second connection always answers its check first, and is no quicker with the renewal.
func TestLeasesLiveWhileOnlyWritesAreSlow(t *testing.T) {
	counts := []int{10, 1, 50}
	if testmain.Short(t) {
		counts = counts[:1]
	}
	for _, n := range counts {
		for _, delay := range []time.Duration{400 * time.Millisecond, slowReply} {
			t.Run(fmt.Sprint(n, " leases, ", delay), func(t *testing.T) {
				eachKind(t, func(t *testing.T, d farDeployment) {
					d.slowDown(time.Millisecond)
					leases := holdingMany(t, d.locker(t), n)

					d.each(func(m *memnode.Node) { m.DelayOp(backend.Extend, delay) })
					time.Sleep(time.Minute)
					for _, lease := range leases {
						require.NoError(t, lease.Err())
					}
				})
			})
		}
	}
}

func TestAReleaseWaitsOneTimeoutForASlowNodeThatRefusesConnections(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		l := d.locker(t)
		lease := holding(t, l)

		d.slowDown(slowReply)
		d.each(func(m *memnode.Node) { m.RefuseNew(true) })
		_, err := l.TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		time.Sleep(time.Second)
		d.each((*memnode.Node).Hang)
		time.Sleep(1500 * time.Millisecond)
		began := time.Now()
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		require.LessOrEqual(t, time.Since(began), locktest.NodeTimeoutOf(l))
	})
}

func TestCloseDoesNotWaitForTheSealOfANodeThatHungWhileConnecting(t *testing.T) {
	const trip = 40 * time.Millisecond
	for hangsAfter := trip / 2; hangsAfter < 8*trip; hangsAfter += trip {
		t.Run(hangsAfter.String(), func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				d.slowDown(trip)
				l := d.locker(t)
				go l.TryAcquire(t.Context(), "job")
				time.Sleep(hangsAfter)
				d.each((*memnode.Node).Hang)
				time.Sleep(2 * time.Second)

				began := time.Now()
				_ = l.Close() // it cannot release a lock that it may have won
				require.LessOrEqual(t, time.Since(began), 4*locktest.NodeTimeoutOf(l))
			})
		})
	}
}

func TestADroppedConnectionCostsOneCallerOneTimeout(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		const trip = 40 * time.Millisecond
		d.slowDown(trip)
		l := d.locker(t)
		lease := holding(t, l)
		pairTimes(t, l, "x")
		time.Sleep(time.Second)

		d.each((*memnode.Node).DropSilently)
		began := time.Now()
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, locktest.NodeTimeoutOf(l), time.Since(began))

		synctest.Wait()
		acquire, _ := pairTimes(t, l, "x")
		require.LessOrEqual(t, acquire, time.Duration(d.cold)*trip, "no more than a first connection")

		for range 10 {
			d.each((*memnode.Node).DropSilently)
			time.Sleep(5 * time.Second)
		}

		require.NoError(t, lease.Release(t.Context()))
		time.Sleep(time.Second)
		d.requireNoLocks(t)
	})
}

// The renewal that is sent again may be late. Once it is answered, the next silence gets no such allowance.
func TestAConnectionDroppedRightAfterARepeatedRenewalIsReplacedAtOnce(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		// Without a delay, a Cluster's link is replaced in the instant in which the caller times out, and either may win.
		d.slowDown(time.Millisecond)
		l := d.locker(t)
		lease := holding(t, l)
		time.Sleep(locktest.DefaultTTL / 4)

		d.each((*memnode.Node).DropSilently)
		for until := lease.Until(); lease.Until().Equal(until); time.Sleep(10 * time.Millisecond) {
			require.NoError(t, lease.Err())
		}

		time.Sleep(100 * time.Millisecond)
		d.each((*memnode.Node).DropSilently)
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		synctest.Wait()
		pairTimes(t, l, "x")
	})
}

func TestANodeThatHangsForLongCostsFewGoroutines(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		l := d.locker(t)
		pairTimes(t, l, "x")
		before := runtime.NumGoroutine()

		d.each((*memnode.Node).Hang)
		const calls = 300
		for range calls {
			_, err := l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			time.Sleep(time.Second)
		}
		synctest.Wait()
		require.Less(t, runtime.NumGoroutine(), before+calls, "a Cluster has two for each bucket that is dialling, but no call may leave one behind")

		d.each((*memnode.Node).Resume)
		time.Sleep(time.Second)
		pairTimes(t, l, "x")
	})
}

// The round waits for the hung node, and needs the one that refuses at first.
func TestARenewalThatWaitsForOneNodeAsksAnotherAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		lease := holding(t, locktest.OverMem(t, mems, locktest.NoLog))
		synctest.Wait()
		until := lease.Until()

		mems[0].Hang()
		mems[1].Refuse(backend.Extend, errors.New("BUSY a script runs"))
		time.Sleep(locktest.DefaultTTL / 2)

		mems[1].Refuse(backend.Extend, nil)
		time.Sleep(locktest.DefaultTTL / 20)
		require.True(t, lease.Until().After(until))
	})
}

func TestASlowNodeIsDownOnceAndGetsNoAcquires(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		var downs atomic.Int32
		l, err := redlock.New(d.nodes(), locktest.NoLog, redlock.WithHooks(redlock.Hooks{NodeDown: func(redlock.NodeEvent) { downs.Add(1) }}))
		require.NoError(t, err)
		defer l.Close()
		lease := holding(t, l)
		d.slowDown(slowReply)
		go l.Acquire(t.Context(), "other")
		time.Sleep(10 * time.Second)

		began := time.Now()
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrNoQuorum)
		require.Zero(t, time.Since(began))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum, "the delete is sent, but answered late")
		if locktest.NodesOf(l).Voters[0].Config().Kind == trust.Address {
			time.Sleep(3 * slowReply) // the delete may wait for a probe
		}

		before, _ := d.mems[0].Connections()
		for range 200 {
			d.requireNoLocks(t)
			time.Sleep(100 * time.Millisecond)
		}

		if after, _ := d.mems[0].Connections(); locktest.NodesOf(l).Voters[0].Config().Kind != trust.Address {
			require.LessOrEqual(t, after-before, 10, "one try for a quicker connection in 2 s")
		}
		require.EqualValues(t, len(d.nodes()), downs.Load())
		require.LessOrEqual(t, locktest.NodesOf(l).RoundTrip(), locktest.NodeTimeoutOf(l), "split votes and polls are timed by this")
	})
}

// With so many renewals the connection is never silent.
func TestABusyConnectionThatAloneIsSlowIsReplaced(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.slowDown(40 * time.Millisecond)
		l := d.locker(t)
		leases := holdingMany(t, l, 50)

		d.each(func(m *memnode.Node) { m.DelayOpen(270 * time.Millisecond) })
		time.Sleep(5 * time.Second)
		pairTimes(t, l, "x")
		for _, lease := range leases {
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}
