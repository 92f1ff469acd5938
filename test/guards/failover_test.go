package guards_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// scenarioSilentReplica is a cut through everything: on the old master's side the address goes
// on leading there. Only its replica, which was promoted on the other side, is missing.
func scenarioSilentReplica(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		locktest.TimeToAcquire(t, p.A, "warm")
		locktest.TimeToAcquire(t, p.B, "warm")

		p.Old.Cut(true)
		p.Promote()
		p.Two.Lead(p.Heir)

		for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(100 * time.Millisecond) {
			first, err := p.A.TryAcquire(t.Context(), "x", redlock.WithoutRenewal())
			if err == nil {
				defer func() { _ = first.Release(t.Context()) }()
			}
			second, err := p.B.TryAcquire(t.Context(), "x")
			if err != nil {
				continue
			}
			if first != nil && first.Err() == nil {
				violation = "a promoted replica and its old master gave away one name"
			}
			require.NoError(t, second.Release(t.Context()))
		}
	})
	return violation
}

// scenarioLedBack is an address that leads to the promoted replica for a while and then back to
// the old master, which nobody stopped.
func scenarioLedBack(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		locktest.TimeToAcquire(t, p.A, "warm")
		synctest.Wait() // a probe that outlasted the reset below would give A a way to make the old seal stale

		p.Promote()
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
		p.Old.Reset()
		locktest.TimeToAcquire(t, p.A, "warm")
		held, err := p.B.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)

		p.One.Lead(p.Old)
		p.Heir.Reset()
		synctest.Wait() // or the acquire may be lost with the connection
		second, err := p.A.TryAcquire(t.Context(), "x")
		if err == nil {
			if held.Err() == nil {
				violation = "an old master to which the address leads back gave away what its successor had given"
			}
			require.NoError(t, second.Release(t.Context()))
		}
		_ = held.Release(t.Context()) // on whichever server
	})
	return violation
}

// scenarioNoLag is one vote with two truths (hazard H12): A's side of a cut still
// has the old master, which stops for want of replicas after ten seconds; B's
// side has the new one.
func scenarioNoLag(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		old, promoted := memnode.New("old", nil), memnode.New("promoted", nil)
		over := func(n *memnode.Node) *redlock.Locker {
			l, err := redlock.New([]redlock.Node{redlock.NodeOver(locktest.LaggingDialer{Dialer: n.Dialer(), By: trust.DeposedFor})}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return l
		}
		a, b := over(old), over(promoted)
		require.NoError(t, a.InitForce(t.Context()))

		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		stops := time.AfterFunc(10*time.Second, func() {
			for _, op := range []backend.Op{backend.Acquire, backend.Extend} {
				old.Refuse(op, errors.New("NOREPLICAS Not enough good replicas to write.")) //nolint:revive // as Redis says it
			}
		})
		defer stops.Stop()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		_, err = b.Acquire(ctx, "x")
		require.NoError(t, err)

		if lease.Err() == nil {
			violation = "two holders, one on each side of a cut through a group"
		}
		require.Equal(t, !mutant.Off("NoLag"), time.Since(start) > trust.DeposedFor)
	})
	return violation
}

// beside plays a master of its own, of which a copy is promoted while it goes on for a
// client of its side until stop is called, ten seconds after the promotion. It says whether
// two held the name.
func beside(t *testing.T, stop func(old *memnode.Node)) (double bool) {
	synctest.Test(t, func(t *testing.T) {
		old, heir := memnode.New("old", nil), memnode.New("heir", nil)
		old.MinReplicas(true)
		over := func(n *memnode.Node) *redlock.Locker {
			l, err := redlock.New([]redlock.Node{redlock.NodeOver(n.Dialer())}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return l
		}
		a, b := over(old), over(heir)
		require.NoError(t, a.InitForce(t.Context()))

		// The heir becomes a master with a copy of the old one's data, while the old one goes on.
		heir.Demote()
		heir.Restore(old.Snapshot())
		heir.Promote()
		stops := time.AfterFunc(10*time.Second, func() { stop(old) })
		defer stops.Stop()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		held, err := a.Acquire(ctx, "x", redlock.WithLabel("old side"))
		require.NoError(t, err)
		_, err = b.Acquire(ctx, "x")
		require.NoError(t, err)
		double = held.Err() == nil
	})
	return double
}

// scenarioPlainHeir is an address that leads to a promoted replica, and is listed as a master
// of its own. The old master has min-replicas-to-write.
func scenarioPlainHeir(t *testing.T) (violation string) {
	if beside(t, func(old *memnode.Node) {
		for _, op := range []backend.Op{backend.Acquire, backend.Extend} {
			old.Refuse(op, errors.New("NOREPLICAS Not enough good replicas to write.")) //nolint:revive // as Redis says it
		}
	}) {
		violation = "a promoted replica gave away what its old master had given"
	}
	return violation
}

// scenarioLaxScripts is the same on Redis 6.2.6, where min-replicas-to-write does not bind what
// scripts write, such as an extend.
func scenarioLaxScripts(t *testing.T) (violation string) {
	if beside(t, func(old *memnode.Node) { old.MinReplicas(false) }) {
		violation = "an old master without replicas let a script extend"
	}
	return violation
}

// cutOff is a group whose master, mems[0], goes on for client b, on its side of a cut,
// while here tells client a of a successor. a holds x, with a TTL of 3 s.
type cutOff struct {
	mems        []*memnode.Node
	here, there *locktest.FakeGroup
	a, b        *redlock.Locker
	held        *redlock.Lease
}

func newCutOff(t *testing.T) *cutOff {
	t.Helper()
	mems := locktest.MemNodes(3)
	c := &cutOff{mems: mems, here: locktest.NewFakeGroup(slices.Clone(mems)).Names(0, 1), there: locktest.NewFakeGroup(mems).Names(0, 1)}
	opts := []redlock.Option{redlock.WithMaxTTL(3 * time.Second), redlock.WithTTL(3 * time.Second)}
	c.a, c.b = locktest.OverGroup(t, c.here, opts...), locktest.OverGroup(t, c.there, opts...)
	require.NoError(t, c.a.InitForce(t.Context()))
	require.NoError(t, c.b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
	var err error
	c.held, err = c.a.Acquire(t.Context(), "x")
	require.NoError(t, err)
	time.Sleep(node.SentinelEvery - 100*time.Millisecond) // the sentinels are asked next in 100 ms
	return c
}

// promote makes server i the master, with the data of another one.
func (c *cutOff) promote(i, of int, epoch int64) {
	c.mems[i].Restore(c.mems[of].Snapshot())
	c.mems[i].Promote()
	c.here.Names(i, epoch)
}

// double lets b try until it leaves the old master, and says whether it got what a has.
func (c *cutOff) double(t *testing.T) (double bool) {
	t.Helper()
	for began := time.Now(); time.Since(began) < trust.ConfirmationTTL; time.Sleep(50 * time.Millisecond) {
		second, err := c.b.TryAcquire(t.Context(), "x")
		if err != nil {
			continue
		}
		double = double || c.held.Err() == nil
		require.NoError(t, second.Release(t.Context()))
	}
	_ = c.held.Release(t.Context()) // it may be lost
	return double
}

// scenarioLastAsked: the successor of an old master that goes on is itself replaced, by
// hand, and stands down.
func scenarioLastAsked(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutOff(t)
		c.promote(1, 0, 2)
		c.there.Cut(1, 2)
		time.Sleep(node.SentinelEvery)
		c.promote(2, 1, 3)
		c.mems[1].Demote()
		if c.double(t) {
			violation = "the second of two old masters stood down, and the first gave the name away"
		}
	})
	return violation
}

// scenarioAnyRetired: a replica has the address now that the old master had, which goes on
// where nobody of this side reaches it.
func scenarioAnyRetired(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutOff(t)
		c.promote(1, 0, 2)
		c.there.Cut(1, 2)
		c.mems[2].Demote()
		c.here.Mu.Lock()
		c.here.Mems[0] = c.mems[2]
		c.here.Mu.Unlock()
		if c.double(t) {
			violation = "a replica at the old master's address spoke for it, and it gave the name away"
		}
	})
	return violation
}

// wayDialer is one client's way to a server, which may be cut or long.
type wayDialer struct {
	backend.Dialer
	cut  *atomic.Bool
	long *atomic.Int64
}

func (d wayDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	if d.cut.Load() {
		return nil, errors.New("no route to host")
	}
	conn, err := d.Dialer.Dial(ctx, timeout)
	return locktest.Intercept(conn, d.carry), err
}

func (d wayDialer) carry(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
	if d.cut.Load() {
		return io.EOF
	}
	if calls[0].Op != backend.Identify { // a probe
		time.Sleep(time.Duration(d.long.Load()))
	}
	return next(calls, replies)
}

// scenarioAnyHeir: of a holder's three votes one is a group whose old master goes on, where
// its key has ended. While it loses another vote, a second client has that old master's,
// which stands down then, and waits for the other vote.
func scenarioAnyHeir(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(4)
		here, there := locktest.NewFakeGroup(mems).Names(0, 1), locktest.NewFakeGroup(mems).Names(0, 1)
		over := func(f *locktest.FakeGroup) (*redlock.Locker, wayDialer) {
			way := wayDialer{mems[3].Dialer(), new(atomic.Bool), new(atomic.Int64)}
			g := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: f}
			l, err := redlock.New([]redlock.Node{redlock.NodeOver(g), redlock.NodeOver(mems[2].Dialer()), redlock.NodeOver(way)},
				redlock.WithMaxTTL(2*time.Second), redlock.WithTTL(2*time.Second), redlock.WithNodeTimeout(2*time.Second))
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return l, way
		}
		a, cut := over(here)
		b, long := over(there)
		require.NoError(t, a.InitForce(t.Context()))
		require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(node.SentinelEvery - 100*time.Millisecond)
		mems[1].Restore(mems[0].Snapshot())
		mems[1].Promote()
		here.Names(1, 2)
		there.Cut(1, 2)
		time.Sleep(2200 * time.Millisecond)
		_, _, stands := mems[0].Get("lock:x")
		require.False(t, stands, "nobody extended it on the old master")
		require.NoError(t, held.Err(), "two votes carry it")

		cut.cut.Store(true)
		_, left, _ := mems[3].Get("lock:x")
		time.Sleep(left - 1200*time.Millisecond)
		long.long.Store(int64(1300 * time.Millisecond))
		time.AfterFunc(10*time.Millisecond, mems[0].Demote)
		second, err := b.TryAcquire(t.Context(), "x")
		if err == nil && held.Err() == nil {
			violation = "what an old master had granted before it stood down was extended on its copy"
		}
		require.NoError(t, err)
		_ = second.Release(t.Context())
		_ = held.Release(t.Context()) // it may be lost
	})
	return violation
}

// sentinelRuns is how often a lagging replica is promoted: REDLOCK_TEST_SENTINEL_RUNS.
func sentinelRuns(t *testing.T) int {
	text := os.Getenv("REDLOCK_TEST_SENTINEL_RUNS")
	if text == "" {
		return 1
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, "REDLOCK_TEST_SENTINEL_RUNS")
	return n
}

// lag keeps replicas from what their master takes from now on. They go on as far as the
// sentinels see, and may be promoted. What it returns ends that.
func lag(t *testing.T, master *redisproc.Server) (end func()) {
	t.Helper()
	admin := redistest.Admin(t, master)
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-psync", "-sync").Err())
	require.NoError(t, admin.Do(t.Context(), "client", "kill", "type", "replica").Err())
	return func() {
		require.NoError(t, admin.Do(context.Background(), "acl", "setuser", "default", "+psync", "+sync").Err())
	}
}

// promoted is hazard H11: a replica that lacks a lock is promoted right after it was
// taken, and another lock is taken on the old master when there is a new one already, but
// the sentinels have not agreed on it. It says how often each had a second holder, and how
// long after each promotion the next lock was granted.
func promoted(t *testing.T, runs int) (doubles map[string]int, after []time.Duration) {
	t.Helper()
	doubles = make(map[string]int)
	g := locktest.StartGroup(t)
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	a := locktest.ShortenLag(locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, opts...))
	b := locktest.ShortenLag(locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, opts...))
	require.NoError(t, a.InitForce(t.Context()))

	for range runs {
		// Both clients are connected to the present master before it is replaced.
		for _, l := range []*redlock.Locker{a, b} {
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		}

		// The master grants a lock that its replica does not receive.
		heir := g.Replicas[0].Addr()
		endLag := lag(t, g.Master)
		held, err := a.Acquire(t.Context(), "lacked", redlock.WithoutRenewal())
		require.NoError(t, err)

		require.NoError(t, g.OrderFailover(t.Context(), 0))
		require.Eventually(t, func() bool {
			_ = held.Extend(t.Context(), time.Second) // on the old master, so that it outlasts the promotion
			addr, err := g.Named(context.Background(), 0)
			return err == nil && addr == heir
		}, 10*time.Second, 2*time.Millisecond)
		promotion := time.Now()

		standing := []*redlock.Lease{held}
		if lease, err := a.TryAcquire(t.Context(), "late", redlock.WithoutRenewal()); err == nil {
			standing = append(standing, lease)
		} else {
			require.True(t, errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld), "%v", err) // all have switched
		}

		// The second client tries each lock until it acquires it or the first lease has ended.
		for len(standing) > 0 {
			standing = slices.DeleteFunc(standing, func(lease *redlock.Lease) (over bool) {
				name := lease.Names()[0]
				second, err := b.TryAcquire(t.Context(), name)
				if err != nil {
					return lease.Err() != nil
				}
				if lease.Err() == nil {
					doubles[name]++
				}
				require.NoError(t, second.Release(t.Context()))
				return true
			})
		}

		next, err := b.Acquire(t.Context(), "lacked")
		require.NoError(t, err)
		after = append(after, time.Since(promotion))
		require.NoError(t, next.Release(t.Context()))

		// The group is whole again before the next run.
		endLag()
		require.NoError(t, g.Settled(t.Context()))
	}
	return doubles, after
}

// scenarioFirstSentinel is hazard H12: one sentinel is on the old master's side of a
// cut, with a client.
func scenarioFirstSentinel(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems, held := locktest.TwoMasters(t, nil)
		violation = locktest.FindSecondHolder(t, locktest.OverGroup(t, locktest.NewFakeGroup(mems).Names(0, 1, 2)), held)
	})
	return violation
}

// scenarioKeptPipelines is hazard H12: a client has a connection to the old master, which
// still serves, and all sentinels know of the new one.
func scenarioKeptPipelines(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		var l *redlock.Locker
		_, held := locktest.TwoMasters(t, func(mems []*memnode.Node) {
			f := locktest.NewFakeGroup(mems).Names(0, 1)
			l = locktest.OverGroup(t, f)
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
			f.Names(1, 2)
			synctest.Wait()
			asVersion1(mems[0], "")
		})
		violation = locktest.FindSecondHolder(t, l, held)
	})
	return violation
}

// scenarioUnheard is hazard H12 on the old master's side of a cut: a client has a
// connection to it, it still serves, and one sentinel of three is in reach.
func scenarioUnheard(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		var l *redlock.Locker
		_, held := locktest.TwoMasters(t, func(mems []*memnode.Node) {
			f := locktest.NewFakeGroup(mems).Names(0, 1)
			l = locktest.OverGroup(t, f)
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
			f.Cut(1, 2)
		})
		violation = locktest.FindSecondHolder(t, l, held)
	})
	return violation
}

// scenarioCopyCounts is hazard H12 in the keys that a promoted copy has: a holder follows the
// sentinels to it and extends there, so its key on the old master expires, which goes on
// granting for who is cut off with it.
func scenarioCopyCounts(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		here, there := locktest.NewFakeGroup(mems).Names(0, 1), locktest.NewFakeGroup(mems).Names(0, 1)
		a, b := locktest.OverGroup(t, here), locktest.OverGroup(t, there)
		require.NoError(t, a.InitForce(t.Context()))
		require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))

		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)

		time.Sleep(node.SentinelEvery - 100*time.Millisecond) // the sentinels are asked next before the copied key expires
		mems[1].Restore(mems[0].Snapshot())
		mems[1].Promote()
		here.Names(1, 2)
		there.Cut(1, 2)

		for began := time.Now(); time.Since(began) < trust.ConfirmationTTL; time.Sleep(100 * time.Millisecond) {
			second, err := b.TryAcquire(t.Context(), "x")
			if err != nil {
				continue
			}
			if held.Err() == nil {
				violation = "a lease was extended on a copy, and the old master gave its name away"
			}
			require.NoError(t, second.Release(t.Context()))
			break
		}

		_ = held.Release(t.Context()) // it was lost
	})
	return violation
}

// scenarioOldTerm is hazard H11 in a master that is back: it was frozen or cut off, and
// another one granted meanwhile. It did not restart, so its replid is what it was. The
// clocks of its sentinels were set since, so that the times that they tell are no help.
func scenarioOldTerm(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems, held := locktest.TwoMasters(t, nil)
		back := locktest.NewFakeGroup(mems).Names(0, 3)
		if violation = locktest.FindSecondHolder(t, locktest.OverGroup(t, back), held); violation != "" {
			return
		}
		time.Sleep(seal.Quarantine(time.Second) + trust.DeposedFor + time.Second)
		lease, err := locktest.OverGroup(t, back).TryAcquire(t.Context(), "x")
		require.NoError(t, err, "after a quarantine it votes")
		require.NoError(t, lease.Release(t.Context()))
	})
	return cmp.Or(violation, slotBack(t, backend.TermPrefix+locktest.DefaultPrefix))
}

// asVersion1 leaves a seal as clients before version 2 of the format write it.
func asVersion1(n *memnode.Node, tag string) {
	n.Delete(tag + backend.TermPrefix + locktest.DefaultPrefix)
	text, _, _ := n.Get(tag + "redlock:seal:" + locktest.DefaultPrefix)
	n.Put(tag+"redlock:seal:"+locktest.DefaultPrefix, strings.Replace(text, "|+", "|", 1), 0)
}

// slotBack is the same in a Cluster: a slot was moved away and is back, and in between its
// master was replaced by a copy that had the seal and neither the lock nor the term.
func slotBack(t *testing.T, lost ...string) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		require.NoError(t, locktest.OverFake(t, f.Votes(1)).InitForce(t.Context()))
		name := locktest.NameInBucket(t, 5)
		held, err := locktest.OverFake(t, f.Votes(1)).Acquire(t.Context(), name, redlock.WithoutRenewal())
		require.NoError(t, err)

		for _, key := range append(lost, "lock:"+name) {
			f.Mems[0].Delete(cluster.BucketTags()[5] + key)
		}
		f.Give([]int{5}, 0, 9)

		second, err := locktest.OverFake(t, f.Votes(1)).TryAcquire(t.Context(), name)
		if err == nil && held.Err() == nil {
			violation = "a bucket that came back gave away what it had lost elsewhere"
			_ = second.Release(t.Context())
		}
		_ = held.Release(t.Context())
	})
	return violation
}

// scenarioNamedAnew: the sentinels know nothing of the failover any more. They were told to
// monitor the old master anew, or restored from a time before.
func scenarioNamedAnew(t *testing.T) (violation string) {
	for _, running := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems, held := locktest.TwoMasters(t, nil)
			f := locktest.NewFakeGroup(mems).Names(1, 2)
			l := locktest.OverGroup(t, f)
			if running {
				_, err := l.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, redlock.ErrHeld)
			}

			f.Names(0, 1).Now()
			time.Sleep(1500 * time.Millisecond)
			if again := locktest.FindSecondHolder(t, l, held); again != "" {
				violation = again
				return
			}

			time.Sleep(seal.Quarantine(time.Second) + trust.DeposedFor)
			lease, err := l.TryAcquire(t.Context(), "x")
			require.NoError(t, err, "and no process needs a restart")
			require.NoError(t, lease.Release(t.Context()))
		})
	}
	return violation
}

// scenarioRestedLocker is hazard H11: while a Locker rests, its master is replaced, and then named anew by sentinels that
// know nothing of that. The Locker has kept its connection.
func scenarioRestedLocker(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		f := locktest.NewFakeGroup(mems).Names(0, 1).Now()
		l := locktest.OverGroup(t, f, locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		time.Sleep(time.Hour)
		held, err := locktest.OverGroup(t, locktest.NewFakeGroup(mems).Names(1, 2)).Acquire(t.Context(), "x")
		require.NoError(t, err)
		f.Now()
		for range 3 {
			if _, err := l.TryAcquire(t.Context(), "x"); err == nil && held.Err() == nil {
				violation = "a master that was named anew gave away what its successor had given"
			}
		}
	})
	return violation
}

// scenarioOutlasted: the key of a lease expires on the old master while a client that is cut off with it still counts its
// votes. The holder has followed the group for long.
func scenarioOutlasted(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutOff(t)
		time.Sleep(time.Minute)
		locktest.TimeToAcquire(t, c.b, "warm")
		c.promote(1, 0, 2)
		c.there.Cut(1, 2)
		if c.double(t) {
			violation = "a lease went on at the new master, and the old one gave its lock away"
		}
	})
	return violation
}

// scenarioNamedBefore: the master steps down and is promoted again, while its confirmation from before lasts. Its
// successor's quarantine may have been shortened meanwhile.
func scenarioNamedBefore(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutOff(t)
		time.Sleep(time.Minute)
		c.here.Cut(1, 2)
		c.mems[0].TakeOver(c.mems[0].Snapshot())
		if c.held.Extend(t.Context(), 3*time.Second) == nil {
			violation = "an extend counted on a master that no sentinel had named since its promotion"
		}
	})
	return violation
}
