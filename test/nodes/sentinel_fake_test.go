package nodes_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A connection to the old master that was begun before the switch and is there
// after it serves nobody either.
func TestSentinelSwitchWhileALaneConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *redlock.Locker
		_, held := locktest.TwoMasters(t, func(mems []*memnode.Node) {
			f := locktest.NewFakeGroup(mems).Names(0, 1)
			f.Slow = 3 * locate.LookupTTL
			l = locktest.OverGroup(t, f)
			go func() { _, _ = l.TryAcquire(t.Context(), "warm") }()
			time.Sleep(f.Slow / 2)
			f.Names(1, 2)
			time.Sleep(locate.LookupTTL)
			subscription, err := locktest.NodesOf(l).Voters[0].Dialer().(backend.Listener).Listen(t.Context(), "c", time.Second)
			require.NoError(t, err)
			subscription.Close()
		})
		require.Empty(t, locktest.FindSecondHolder(t, l, held))
	})
}

// A machine that was suspended asks the sentinels before it sends anything: the
// background has not had its turn yet.
func TestSentinelIsAskedAfterASuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := &locktest.SuspendedClock{Start: time.Now()}
		var f *locktest.FakeGroup
		var l *redlock.Locker
		mems, held := locktest.TwoMasters(t, func(mems []*memnode.Node) {
			f = locktest.NewFakeGroup(mems).Names(0, 1)
			l = locktest.OverGroup(t, f, redlock.WithClock(clock))
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		})
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }), "it was there in time")
		clock.Suspended.Add(int64(30 * time.Second))
		f.Cut(1, 2)
		sent := mems[0].Commands()
		require.Empty(t, locktest.FindSecondHolder(t, l, held))
		require.Equal(t, sent, mems[0].Commands(), "sent before anybody was asked")
	})
}

// Sentinels that restart, all at once, cost nothing where somebody is at work: whoever
// has followed the master knows that it is the same, and writes that down for others.
func TestSentinelsThatRestartCostNothing(t *testing.T) {
	for _, epoch := range []int64{0, 7} { // they kept their data, or were made anew
		t.Run(fmt.Sprint("with epoch ", epoch), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(1)
				f := locktest.NewFakeGroup(mems).Names(0, 7)
				l := locktest.OverGroup(t, f)
				require.NoError(t, l.InitForce(t.Context()))
				lease, err := l.Acquire(t.Context(), "x")
				require.NoError(t, err)
				time.Sleep(time.Minute)

				f.Names(0, epoch).Now()
				time.Sleep(2 * time.Second)
				require.NoError(t, lease.Err())

				second, err := l.TryAcquire(t.Context(), "y")
				require.NoError(t, err)
				require.NoError(t, second.Release(t.Context()))
				synctest.Wait()
				third, err := locktest.OverGroup(t, f).TryAcquire(t.Context(), "y")
				require.NoError(t, err, "a new process")
				require.NoError(t, third.Release(t.Context()))
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

// A group that is sealed right after its sentinels were started votes at once.
func TestANewGroupVotesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeGroup([]*memnode.Node{locktest.MemNodes(1)[0]}).Names(0, 0).Now()
		time.Sleep(time.Second)
		require.NoError(t, locktest.OverGroup(t, f).InitForce(t.Context()))
		lease, err := locktest.OverGroup(t, f).TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// duos are Sentinel groups of a master and a replica, in memory.
type duos []*duo

type duo struct {
	*locktest.FakeGroup
	master int
	epoch  int64
}

func newDuos(n int) duos {
	var all duos
	for i := range n {
		p := &duo{FakeGroup: locktest.NewFakeGroup([]*memnode.Node{
			memnode.New(fmt.Sprintf("group%d-a", i), nil), memnode.New(fmt.Sprintf("group%d-b", i), nil),
		}), epoch: 1}
		p.Names(0, p.epoch)
		p.Mems[1].Demote()
		all = append(all, p)
	}
	return all
}

// client makes a Locker over all of them, as another process would.
func (all duos) client(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	var nodes []redlock.Node
	for i, p := range all {
		name := fmt.Sprint("group", i)
		g := &sentinel.Group{Name: name, Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: p}
		nodes = append(nodes, redlock.NodeOver(g))
	}
	return locktest.OverRealGroup(t, nodes, opts...)
}

// copied is what the replica has, if it is in sync now.
func (p *duo) copied() memnode.Snapshot { return p.Mems[p.master].Snapshot() }

// failover promotes the replica with the data that it has. The old master stays
// up as a replica, and cuts no connection: SENTINEL FAILOVER.
func (p *duo) failover(data memnode.Snapshot) {
	old := p.Mems[p.master]
	p.master = 1 - p.master
	heir := p.Mems[p.master]
	heir.Restore(data)
	heir.Promote()
	old.Demote()
	p.epoch++
	p.Names(p.master, p.epoch).Now()
}

// turns are two clients that take a name in turn, for 200 ms each.
type turns struct {
	inside atomic.Int32
	grants [2]atomic.Int32
	wg     sync.WaitGroup
}

func (all duos) takeTurns(ctx context.Context, t *testing.T) *turns {
	t.Helper()
	s := &turns{}
	for i := range s.grants {
		l := all.client(t)
		s.wg.Go(func() {
			for ctx.Err() == nil {
				_ = l.Do(ctx, "x", func(held context.Context) error {
					s.grants[i].Add(1)
					if s.inside.Add(1) > 1 {
						t.Error("two hold the name")
					}
					select {
					case <-held.Done():
					case <-time.After(200 * time.Millisecond):
					}
					s.inside.Add(-1)
					return nil
				})
			}
		})
	}
	return s
}

// progress is whether both get the name within d.
func (s *turns) progress(d time.Duration) bool {
	before := [2]int32{s.grants[0].Load(), s.grants[1].Load()}
	time.Sleep(d)
	return s.grants[0].Load() > before[0] && s.grants[1].Load() > before[1]
}

// After a failover both clients go on, not only the one that held the name.
func TestAllClientsAcquireAfterAFailover_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	synctest.Test(t, func(t *testing.T) {
		all := newDuos(3)
		require.NoError(t, all.client(t).InitForce(t.Context()))
		quarantine := locktest.NodesOf(all.client(t)).Voters[0].Quarantine()
		ctx, cancel := context.WithCancel(t.Context())
		s := all.takeTurns(ctx, t)
		require.True(t, s.progress(5*time.Second))

		for range 2 {
			for i, p := range all {
				p.failover(p.copied())
				require.True(t, s.progress(5*time.Second), "group %d", i)
				time.Sleep(quarantine)
			}
		}

		// Two groups at once leave nothing to lock until one of them has a vote again.
		all[0].failover(all[0].copied())
		all[1].failover(all[1].copied())
		time.Sleep(time.Second)
		require.False(t, s.progress(quarantine-2*time.Second))
		time.Sleep(2 * time.Second)
		require.True(t, s.progress(5*time.Second))

		cancel()
		s.wg.Wait()
	})
}

// A failover to a replica that lacks the lock makes no second holder: of three
// groups two still have it. One alone does not vote, and its holder is told.
func TestAReplicaThatLacksTheLock_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint("groups=", n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := newDuos(n)
				a, b := all.client(t), all.client(t)
				require.NoError(t, a.InitForce(t.Context()))
				stale := all[0].copied()
				lease, err := a.Acquire(t.Context(), "x")
				require.NoError(t, err)

				all[0].failover(stale)
				began := time.Now()
				quarantine := locktest.NodesOf(a).Voters[0].Quarantine()
				for time.Since(began) < quarantine-time.Second {
					_, err = b.TryAcquire(t.Context(), "x")
					if n == 1 {
						require.ErrorIs(t, err, redlock.ErrQuarantined)
					} else {
						require.ErrorIs(t, err, redlock.ErrHeld)
					}
					time.Sleep(200 * time.Millisecond)
				}

				if n == 1 {
					lost, ok := errtype.As[*redlock.LostError](lease.Err())
					require.True(t, ok)
					require.Equal(t, redlock.LostTaken, lost.Reason)
					require.Less(t, lost.Until.Sub(began), 10*time.Second)
					next, err := b.Acquire(t.Context(), "x")
					require.NoError(t, err)
					require.NoError(t, next.Release(t.Context()))
					return
				}

				time.Sleep(time.Minute)
				_, err = b.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.NoError(t, lease.Err(), "the holder keeps it")
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

// A master of a list gets sentinels: while some clients have its own address and others
// the group's, they exclude each other, and nothing is moved.
func TestSentinel_ClientsOfGroupAndMasterExcludeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		before := locktest.ListOf(mems, []int{0, 1, 2})
		after := append(locktest.ListOf(mems, []int{0, 1}), groupOf(locktest.NewFakeGroup(mems).Names(2, 1), "g"))
		was, now := locktest.OverList(t, before, 0), locktest.OverList(t, after, 0)
		require.NoError(t, was.InitForce(t.Context()))
		for range 2 {
			lease, err := was.Acquire(t.Context(), "x")
			require.NoError(t, err)
			_, err = now.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
			time.Sleep(time.Second / 2) // and renewed where it came late
			for i, m := range mems {
				token, _, _ := m.Get("lock:x")
				require.Equal(t, lease.Token(), token, "server %d", i)
			}
			require.NoError(t, lease.Release(t.Context()))
			was, now = now, was
		}

		err := locktest.OverList(t, after, 1).Reconfigure(t.Context(), before)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "only the address that clients have for it changes")
	})
}

// A switch of masters without any connection lost costs a holder nothing.
func TestASwitchWithoutALostConnection_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint("groups=", n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := newDuos(n)
				var missed atomic.Int32
				l := all.client(t, redlock.WithHooks(redlock.Hooks{Renewed: func(e redlock.RenewEvent) {
					if e.Err != nil {
						missed.Add(1)
					}
				}}))

				require.NoError(t, l.InitForce(t.Context()))
				lease, err := l.Acquire(t.Context(), "x")
				require.NoError(t, err)

				for _, p := range all {
					time.Sleep(30 * time.Second)
					missed.Store(0)
					p.failover(p.copied())
					time.Sleep(30 * time.Second)
					require.NoError(t, lease.Err())
					require.LessOrEqual(t, missed.Load(), int32(1))
					token, _, _ := p.Mems[p.master].Get("lock:x")
					require.Equal(t, lease.Token(), token)
				}

				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

// A failover of real servers, which the sentinels decide, costs a holder at most one renewal.
func TestSentinelFailover_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	nodes := []redlock.Node{locktest.GroupNode(g)}
	for _, s := range redistest.Start(t, 2, redisproc.Options{}) {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}

	var missed atomic.Int32
	l := locktest.OverRealGroup(t, nodes, redlock.WithTTL(3*time.Second), redlock.WithHooks(redlock.Hooks{Renewed: func(e redlock.RenewEvent) {
		if e.Err != nil {
			missed.Add(1)
		}
	}}))

	require.NoError(t, l.InitForce(t.Context()))
	alone := locktest.OverRealGroup(t, nodes[:1], redlock.WithTTL(3*time.Second), redlock.WithKeyPrefix("alone:"))
	require.NoError(t, alone.InitForce(t.Context()))
	sole, err := alone.Acquire(t.Context(), "x", redlock.WithTTL(10*time.Second)) // which is longer than the sentinels take to tell the old master
	require.NoError(t, err)
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)

	old := g.Master
	admin := redis.NewClient(&redis.Options{Addr: g.Replicas[0].Addr()})
	defer admin.Close()
	// A new replica may get nothing for its first second, and a lease that it lacks is rightly lost.
	require.Eventually(t, func() bool { return admin.Exists(context.Background(), "alone:x").Val() == 1 }, 5*time.Second, 10*time.Millisecond)

	require.NoError(t, g.Failover(t.Context()))
	require.Eventually(t, func() bool {
		ttl := admin.PTTL(context.Background(), "lock:x").Val()
		return admin.Get(context.Background(), "lock:x").Val() == lease.Token() && ttl > 2*time.Second
	}, 10*time.Second, 10*time.Millisecond, "the new master is asked to renew it")
	require.NoError(t, lease.Err())
	require.LessOrEqual(t, missed.Load(), int32(1))
	require.NoError(t, lease.Release(t.Context()))

	// The old master is up and says itself that it is a replica: what was locked with
	// this group alone is renewed on the new one, quarantine or not. The sentinels tell it
	// at once, or, if that fails on a busy machine, after eight seconds, which is too late here.
	was := redis.NewClient(&redis.Options{Addr: old.Addr()})
	defer was.Close()
	host, port, err := net.SplitHostPort(g.Master.Addr())
	require.NoError(t, err)
	require.NoError(t, was.Do(t.Context(), "replicaof", host, port).Err())

	told := time.Now()
	require.Eventually(t, func() bool { return sole.Err() != nil || sole.Until().After(told.Add(9800*time.Millisecond)) }, 10*time.Second, 10*time.Millisecond)
	require.NoError(t, sole.Err())
	require.NoError(t, sole.Release(t.Context()))
}

// Where a vote's master cannot be found out, Check says who said what, and what to do.
func TestCheck_AdvisesWhenNoMasterIsFound(t *testing.T) {
	for _, c := range []struct{ sentinels, says string }{
		{"one is left", "1 of its 3 sentinels answered, and 2 must agree on the master (10.0.0.2:6379, 10.0.0.3:6379: connection refused) -> start the others"},
		{"two that differ", "they name different masters: 10.0.0.1:6379, 10.0.0.2:6379 -> wait"},
	} {
		t.Run("sentinels: "+c.sentinels, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1, 0)
				if c.sentinels == "two that differ" {
					f.Names(1, 2, 1)
				}
				r := locktest.OverGroup(t, f).Check(t.Context())[0]
				require.Contains(t, found(r, redlock.Problem), c.says)
			})
		})
	}

	t.Run("a Cluster with one master left", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeCluster(3, 3)
			f.Mems[1].Kill()
			f.Mems[2].Kill()
			r := locktest.OverFake(t, f.Votes(3)).Check(t.Context())[0]
			require.Contains(t, found(r, redlock.Problem), "1 of the Cluster's 3 masters answered")
			require.Contains(t, found(r, redlock.Problem), "-> start the others")
		})
	})

	t.Run("a Cluster without slots", func(t *testing.T) {
		alone := redistest.Start(t, 1, redisproc.Options{Args: []string{"--cluster-enabled", "yes"}})[0]
		r := locktest.OverRealGroup(t, redlock.Cluster(&redis.ClusterOptions{Addrs: []string{alone.Addr()}}, 1), redlock.WithNodeTimeout(5*time.Second)).Check(t.Context())[0]
		require.Contains(t, found(r, redlock.Problem), "the Cluster has no slots yet -> join its nodes with redis-cli --cluster create")
	})
}

// newsGroup is a group of which one sentinel is silent, and the others tell of switches.
type newsGroup struct {
	*locktest.FakeGroup
	news chan string
}

func (g newsGroup) Ask(ctx context.Context, addr, name string, timeout time.Duration) (sentinel.Report, error) {
	if addr == locktest.FakeAddr(0) {
		time.Sleep(timeout)
		return sentinel.Report{}, os.ErrDeadlineExceeded
	}
	return g.FakeGroup.Ask(ctx, addr, name, timeout)
}

func (g newsGroup) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	return &newsEar{news: g.news, done: make(chan struct{})}, nil
}

type newsEar struct {
	news chan string
	done chan struct{}
	once sync.Once
}

func (e *newsEar) Next() (string, error) {
	select {
	case text := <-e.news:
		return text, nil
	case <-e.done:
		return "", io.EOF
	}
}

func (e *newsEar) Close() { e.once.Do(func() { close(e.done) }) }

// A silent sentinel costs nobody time, and a switch that another one tells of is followed at
// once, not with the next question a second later.
func TestSentinel_AnnouncedSwitchIsFollowedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		f := newsGroup{locktest.NewFakeGroup(mems).Names(0, 1), make(chan string)}
		g := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: f}
		l := locktest.OverRealGroup(t, []redlock.Node{redlock.NodeOver(g)})
		began := time.Now()
		require.NoError(t, l.InitForce(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		require.Zero(t, time.Since(began), "virtual time goes on only where somebody waits")

		time.Sleep(node.SentinelEvery / 2)
		f.Names(1, 2)
		f.news <- "other 10.0.0.1 6379 10.0.0.2 6379"
		synctest.Wait()
		follows := func() string {
			m, err := locktest.NodesOf(l).Groups[0].Master(time.Hour) // without asking
			require.NoError(t, err)
			return m.Addr
		}
		require.Equal(t, locktest.FakeAddr(0), follows(), "that was about another group")
		f.news <- "g 10.0.0.1 6379 10.0.0.2 6379"
		synctest.Wait()
		require.Equal(t, locktest.FakeAddr(1), follows())
	})
}

// A lease that is renewed rarely outlives a restart of all sentinels, since its Locker has followed the master meanwhile.
func TestSentinel_RarelyRenewedLeaseSurvivesARestartOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1)
		l := locktest.OverGroup(t, f, redlock.WithMaxTTL(time.Minute), redlock.WithTTL(time.Minute))
		require.NoError(t, l.InitForce(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(30 * time.Second)
		f.Now()
		time.Sleep(5 * time.Minute)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// restartingGroup is a group whose sentinels end their subscriptions when they restart.
type restartingGroup struct {
	*locktest.FakeGroup
	ears chan *newsEar
}

func (g restartingGroup) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	ear := &newsEar{done: make(chan struct{})}
	g.ears <- ear
	return ear, nil
}

func TestAnIdleLockerFollowsSentinelsThatRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := restartingGroup{locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1), make(chan *newsEar, 10)}
		g := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: f}
		l := locktest.OverRealGroup(t, []redlock.Node{redlock.NodeOver(g)})
		require.NoError(t, l.InitForce(t.Context()))
		time.Sleep(time.Hour)

		(<-f.ears).Close() // the first one goes
		time.Sleep(2 * time.Second)
		f.Now() // and then the others
		for range 2 {
			time.Sleep(2 * trust.ConfirmationTTL)
			lease, err := l.TryAcquire(t.Context(), "x")
			require.NoError(t, err)
			require.NoError(t, lease.Release(t.Context()))
		}

		time.Sleep(time.Minute)
		asked := f.Asked()
		time.Sleep(time.Hour)
		require.Equal(t, asked, f.Asked(), "it has come to rest again")
	})
}

// An address that leads to a sentinel of another group at first, as a Service may, is dialled anew.
func TestASentinelThatDoesNotKnowTheGroupIsNotKept(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	stranger := redistest.Start(t, 1, redisproc.Options{Sentinel: "sentinel monitor other " + strings.Replace(redistest.Start(t, 1, redisproc.Options{})[0].Addr(), ":", " ", 1) + " 1\n"})[0]
	var dials atomic.Int32
	l := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{
		MasterName: g.Name, SentinelAddrs: []string{"service:26379"},
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "service:26379" {
				if addr = g.Addrs()[0]; dials.Add(1) == 1 {
					addr = stranger.Addr()
				}
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	})}, locktest.NoLog)

	require.Eventually(t, func() bool { return l.InitForce(t.Context()) == nil }, redisproc.Patience, 10*time.Millisecond)
}

// startLoneSentinel starts a master, and a sentinel of it for the group "main".
func startLoneSentinel(t *testing.T, quorum int) *redisproc.Server {
	t.Helper()
	master := strings.Replace(redistest.Start(t, 1, redisproc.Options{})[0].Addr(), ":", " ", 1)
	return redistest.Start(t, 1, redisproc.Options{Sentinel: fmt.Sprintf("sentinel monitor main %s %d\n", master, quorum)})[0]
}

// A stray sentinel is refused with advice that works, and a waiting caller gets on once the address leads to another.
func TestAStraySentinelIsRefusedAndNotKept(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	stray, only := startLoneSentinel(t, 2), startLoneSentinel(t, 2)
	direct := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: []string{only.Addr()}})})
	_, err := direct.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "SENTINEL SET main quorum 1")
	require.NoError(t, redistest.Admin(t, only).Do(t.Context(), "sentinel", "set", "main", "quorum", 1).Err())
	require.NoError(t, direct.Close())
	direct = locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: []string{only.Addr()}})})
	require.NoError(t, direct.InitForce(t.Context()))

	var dials atomic.Int32
	l := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{
		MasterName: "main", SentinelAddrs: []string{"service:26379"},
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "service:26379" {
				if addr = only.Addr(); dials.Add(1) <= 2 {
					addr = stray.Addr()
				}
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	})})
	lease, err := l.Acquire(t.Context(), "x", redlock.WithWait(30*time.Second))
	require.NoError(t, err)
	require.ErrorIs(t, direct.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)), redlock.ErrHeld)
	require.NoError(t, lease.Release(t.Context()))
}
