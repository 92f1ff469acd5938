package nodes_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// found are the findings of a severity, as text.
func found(r redlock.NodeReport, s redlock.Severity) string {
	var b strings.Builder
	for _, f := range r.Findings {
		if f.Severity == s {
			fmt.Fprintf(&b, "%s -> %s\n", f.What, f.Do)
		}
	}
	return b.String()
}

func TestCheck_WarnsOfClockSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0)
		require.NoError(t, l.InitForce(t.Context()))
		for _, r := range l.Check(t.Context()) {
			require.True(t, r.OK)
			require.Empty(t, found(r, redlock.Warning))
		}

		mems[1].StepClock(time.Minute)
		r := l.Check(t.Context())
		require.Contains(t, found(r[1], redlock.Warning), "its clock is 1m0s from this machine's -> synchronize both clocks with NTP")
		require.Contains(t, found(r[0], redlock.Warning), "the nodes' clocks are 1m0s apart, and a node that is more than 753ms from the median does not vote on fencing tokens")
	})
}

// A far node reads its clock later than a near one, and that is no difference of the clocks.
func TestCheckAllowsForTheRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		nodes := locktest.ListOf(mems, []int{0, 1, 2})
		nodes[2] = redlock.NodeOver(locktest.FarDialer{Dialer: mems[2].Dialer(), Trip: func() time.Duration { return 1100 * time.Millisecond }})
		l := locktest.OverFake(t, nodes, redlock.WithMaxTTL(locktest.DefaultTTL), redlock.WithTTL(locktest.DefaultTTL), redlock.WithNodeTimeout(3*time.Second))
		require.NotContains(t, fmt.Sprint(l.Check(t.Context())), "clock")

		mems[1].StepClock(4 * time.Second)
		require.Contains(t, found(l.Check(t.Context())[0], redlock.Warning), "the nodes' clocks are 4s apart")
	})
}

// Each finding says what was found and what to do.
func TestCheck_ReportsMisconfiguredServersWithAdvice(t *testing.T) {
	servers := redistest.Start(t, 5, redisproc.Options{})
	var nodes []redlock.Node
	for _, s := range servers[:4] {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}
	nodes[3] = redlock.Master(&redis.Options{Addr: servers[3].Addr(), Username: "nobody", Password: "s3cret"})
	l := locktest.OverRealGroup(t, nodes, redlock.WithNodeTimeout(5*time.Second))
	admin := redis.NewClient(&redis.Options{Addr: servers[4].Addr()})
	defer admin.Close()
	require.NoError(t, admin.Do(t.Context(), "replicaof", "127.0.0.1", strings.TrimPrefix(servers[0].Addr(), "127.0.0.1:")).Err())
	second := redis.NewClient(&redis.Options{Addr: servers[1].Addr()})
	defer second.Close()
	require.NoError(t, second.Do(t.Context(), "replicaof", "127.0.0.1", strings.TrimPrefix(servers[0].Addr(), "127.0.0.1:")).Err())
	third := redis.NewClient(&redis.Options{Addr: servers[2].Addr()})
	defer third.Close()
	require.NoError(t, third.ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	require.NoError(t, third.ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())

	var r []redlock.NodeReport
	require.Eventually(t, func() bool {
		r = l.Check(t.Context())
		return strings.Contains(found(r[0], redlock.Warning), "it has no min-replicas-to-write")
	}, 20*time.Second, 50*time.Millisecond)
	require.Contains(t, found(r[0], redlock.Warning), "min-replicas-max-lag")
	require.Contains(t, found(r[0], redlock.Problem), "Locker.Init")
	require.Contains(t, found(r[0], redlock.Info), "appendonly yes")
	require.Contains(t, found(r[0], redlock.Warning), "N = 4 is even")
	require.Contains(t, found(r[1], redlock.Problem), "it is a replica, and a vote on it would be lost at the next sync -> list its master instead")
	require.Contains(t, found(r[1], redlock.Info), "the same machine as "+servers[0].Addr())
	require.Contains(t, found(r[2], redlock.Warning), "it may evict locks (maxmemory-policy allkeys-lru)")
	require.Contains(t, found(r[3], redlock.Problem), "WRONGPASS")
	require.Contains(t, found(r[3], redlock.Problem), "-> give the node's user and password")

	for _, one := range r {
		require.False(t, one.OK)
		require.NotContains(t, fmt.Sprint(one), "s3cret")
	}

	servers[0].Kill()
	require.Contains(t, found(l.Check(t.Context())[0], redlock.Problem), "-> no server listens there: start it")
}

// A check that could not be made is a finding.
func TestCheckSaysWhatItCouldNotCheck(t *testing.T) {
	refuse := func(op backend.Op) func(*memnode.Node) {
		return func(m *memnode.Node) { m.Refuse(op, errors.New("ERR not now")) }
	}
	for _, c := range []struct {
		fault      func(*memnode.Node)
		name, says string
	}{
		{refuse(backend.Keys), "the scan is refused", "the seals of other prefixes: ERR not now"},
		{refuse(backend.Eval), "scripts are refused", "the user's rights: ERR not now"},
		{refuse(backend.Kill), "killing a client is refused", "the user's rights: ERR not now"},
		{refuse(backend.Check), "reading the seal is refused", "the user's rights: ERR not now"},
		{refuse(backend.Lists), "reading the lists is refused", "whether other clients vote on the same servers"},
		{refuse(backend.Identify), "the server does not identify itself", "whether several servers answer at its address: ERR not now"},
		{func(m *memnode.Node) { m.RefuseNew(true) }, "new connections are refused", "the user's rights"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				l := locktest.OverMem(t, mems, locktest.NoLog)
				require.NoError(t, l.InitForce(t.Context()))

				c.fault(mems[1])
				r := l.Check(t.Context())
				require.Contains(t, found(r[1], redlock.Warning), "not checked: "+c.says)
				require.Empty(t, found(r[2], redlock.Warning))
			})
		})
	}
}

// Whenever ctx ends, no node is reported as healthy without a word.
func TestCheckThatIsCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		for _, mem := range mems {
			mem.Delay(10 * time.Millisecond)
		}
		l := locktest.OverMem(t, mems)
		for limit := 5 * time.Millisecond; ; limit += 10 * time.Millisecond {
			ctx, stop := context.WithTimeout(t.Context(), limit)
			reports, cut := l.Check(ctx), ctx.Err() != nil
			stop()
			if !cut {
				return
			}
			for _, r := range reports {
				require.Regexp(t, "not checked: .*deadline exceeded -> check again", found(r, redlock.Warning)+found(r, redlock.Problem), limit)
			}
		}
	})
}

// The user of redlock acl may not look into other databases. Behind an endpoint Check does look.
func TestCheckOfOtherDatabases(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	other := redis.NewClient(&redis.Options{Addr: server.Addr(), DB: 3})
	defer other.Close()
	require.NoError(t, other.Set(t.Context(), backend.SealPrefix+locktest.DefaultPrefix, "v", 0).Err())
	nodes, err := redlock.ParseNodes("redis+endpoint://" + server.Addr())
	require.NoError(t, err)
	l := locktest.OverRealGroup(t, nodes, redlock.WithNodeTimeout(5*time.Second))

	require.Contains(t, found(l.Check(t.Context())[0], redlock.Warning), "database 3 has a seal, too")
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-select").Err())
	require.Contains(t, found(l.Check(t.Context())[0], redlock.Info), "not checked: the server's other databases")
}

// Health has no error while a majority of the nodes votes. Without one it names the failed nodes in bounded time, and it
// recovers when they return.
func TestHealthFollowsTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))
		h := l.Health(t.Context())
		require.NoError(t, h.Err(), "the first call of all connects")
		require.Equal(t, 3, h.Voting())

		mems[0].Kill()
		h = l.Health(t.Context())
		require.NoError(t, h.Err(), "a majority is left")
		require.Equal(t, 2, h.Voting())
		require.Equal(t, "mem0", h.Nodes[0].Node)
		require.EqualError(t, h.Nodes[0].Err, "dial mem0: connection refused")

		mems[1].Hang()
		began := time.Now()
		err := l.Health(t.Context()).Err()
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "redlock: no quorum (2 of 3 needed; 1 granted")
		require.ErrorContains(t, err, "mem0: health: dial mem0: connection refused")
		require.ErrorContains(t, err, "mem1: health: i/o timeout")
		require.NotContains(t, err.Error(), "mem2")
		require.LessOrEqual(t, time.Since(began), 2*locktest.NodeTimeoutOf(l))

		began = time.Now()
		require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrNoQuorum)
		require.LessOrEqual(t, time.Since(began), locktest.NodeTimeoutOf(l), "a node that is known to be down is not waited for")

		mems[0].Start()
		mems[1].Resume()
		time.Sleep(time.Second)
		require.NoError(t, l.Health(t.Context()).Err())
		require.NoError(t, l.Close())
		require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrClosed)
	})
}

func TestHealthThatIsCutShortBlamesNoNode(t *testing.T) {
	for _, want := range []error{context.Canceled, redlock.ErrClosed} {
		t.Run(want.Error(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				l := locktest.OverMem(t, mems, locktest.NoLog)
				require.NoError(t, l.InitForce(t.Context()))
				for _, m := range mems {
					m.Delay(locktest.NodeTimeoutOf(l) / 2)
				}

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				health := make(chan redlock.Health, 1)
				go func() { health <- l.Health(ctx) }()
				synctest.Wait()

				if errors.Is(want, context.Canceled) {
					cancel()
				} else {
					require.NoError(t, l.Close())
				}

				h := <-health
				require.ErrorIs(t, h.Err(), want)
				require.NotErrorIs(t, h.Err(), redlock.ErrNoQuorum)
				require.ErrorIs(t, h.Nodes[0].Err, want)
			})
		})
	}
}

// A service that locks nothing before it is ready still brings nodes that forgot out of
// their quarantine.
func TestHealthAloneEndsTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(3), locktest.NoLog)
		err := l.Health(t.Context()).Err()
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "health: quarantined for another 12.1s: it showed no seal")

		time.Sleep(time.Second)
		require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrQuarantined)

		time.Sleep(locktest.NodesOf(l).Deployment.Quarantine + time.Second)
		require.NoError(t, l.Health(t.Context()).Err())
	})
}

// Health reports ErrConfig if the nodes are sealed for another max TTL.
func TestHealthOfAnotherSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		require.NoError(t, locktest.OverMem(t, mems).InitForce(t.Context()))
		require.ErrorIs(t, locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Minute), locktest.NoLog).Health(t.Context()).Err(), redlock.ErrConfig)
	})
}

func TestHealthCountsLeasesAndWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(1))
		require.NoError(t, l.InitForce(t.Context()))
		count := func(leases, waiting int) {
			t.Helper()
			synctest.Wait()
			h := l.Health(t.Context())
			require.Equal(t, [2]int{leases, waiting}, [2]int{h.Leases, h.Waiting})
		}

		count(0, 0)
		lease, err := l.Acquire(t.Context(), "a", redlock.WithoutRenewal())
		require.NoError(t, err)
		many, err := l.AcquireAll(t.Context(), []string{"b", "c"})
		require.NoError(t, err)

		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = l.Acquire(ctx, "b") }()
		go func() { _, _ = l.AcquireShared(ctx, "a") }()
		go func() { _, _ = l.Acquire(ctx, "b", redlock.WithFair()) }()
		count(2, 3)

		stop()
		count(2, 0)

		require.NoError(t, many.Release(t.Context()))
		count(1, 0)

		time.Sleep(11 * time.Second) // the lease without renewal expires
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		count(0, 0)
	})
}

// Health counts the votes of a Cluster, not its masters: two votes that have moved to one master both count, and the
// quorum is lost with that master.
func TestHealthOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		l := locktest.OverFake(t, f.Votes(3), locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))
		require.Equal(t, 3, l.Health(t.Context()).Voting())

		f.Give(f.Those(1), 0, 9)
		f.Give([]int{63}, 1, 10)
		time.Sleep(time.Minute)
		_ = l.Health(t.Context())
		time.Sleep(time.Minute)
		h := l.Health(t.Context())
		require.Equal(t, 3, h.Voting(), "two votes on one master are two")

		f.Mems[0].Kill()
		require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrNoQuorum)
	})
}

// Health fails wherever a lock could not be written, and changes nothing itself.
func TestHealthOfARealServer(t *testing.T) {
	ctx, servers := t.Context(), redistest.Start(t, 1, redisproc.Options{})
	l := locktest.OverServers(t, servers, redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, l.InitForce(ctx))
	admin := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	defer admin.Close()
	changes := func() string {
		return admin.InfoMap(ctx, "persistence").Item("Persistence", "rdb_changes_since_last_save")
	}
	before := changes()
	require.NotEmpty(t, before)

	for _, c := range []struct {
		bad, good []any
		says      string
	}{
		{[]any{"config", "set", "maxmemory", 1}, []any{"config", "set", "maxmemory", 0}, "raise maxmemory"},
		{[]any{"config", "set", "min-replicas-to-write", 1}, []any{"config", "set", "min-replicas-to-write", 0}, "bring its replicas back"},
		{[]any{"acl", "setuser", "default", "-set"}, []any{"acl", "setuser", "default", "+@all"}, "redlock acl"},
		{[]any{"acl", "setuser", "default", "resetkeys", "~redlock:*"}, []any{"acl", "setuser", "default", "allkeys"}, "redlock acl"},
	} {
		require.NoError(t, admin.Do(ctx, c.bad...).Err())
		err := l.Health(ctx).Err()
		require.ErrorIs(t, err, redlock.ErrNoQuorum, c.bad)
		require.ErrorContains(t, err, c.says, c.bad)
		require.NoError(t, admin.Do(ctx, c.good...).Err(), c.good)
		require.NoError(t, l.Health(ctx).Err(), c.good)
	}

	require.Equal(t, before, changes())
}

// An acquire and Check give the same advice for a server that takes no writes, and following
// it ends the refusals.
func TestAdviceForAServerThatTakesNoWrites(t *testing.T) {
	servers := redistest.Start(t, 1, redisproc.Options{})
	l := locktest.OverServers(t, servers, redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, l.InitForce(t.Context()))
	admin := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	defer admin.Close()

	for _, c := range []struct{ setting, bad, good, says, do string }{
		{"maxmemory", "1", "0", "OOM", "raise maxmemory, or free some"},
		{"min-replicas-to-write", "1", "0", "NOREPLICAS", "bring its replicas back, or lower min-replicas-to-write"},
	} {
		require.NoError(t, admin.ConfigSet(t.Context(), c.setting, c.bad).Err())
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorContains(t, err, c.do)
		r := l.Check(t.Context())[0]
		require.False(t, r.OK, c.setting)
		require.Contains(t, found(r, redlock.Problem), "it grants no locks now: "+c.says)
		require.Contains(t, found(r, redlock.Problem), " -> "+c.do)

		require.NoError(t, admin.ConfigSet(t.Context(), c.setting, c.good).Err())
		require.True(t, l.Check(t.Context())[0].OK, c.setting)
		lease, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err, c.setting)
		require.NoError(t, lease.Release(t.Context()), c.setting)
	}
}

// A caller that gives up at once begins the quarantines all the same, and its error says when
// trying again succeeds, or why it does not.
func TestQuorumError_SaysWhenARetrySucceeds(t *testing.T) {
	for name, refuses := range map[string]bool{"a try after RetryAfter succeeds": false, "a refused seal is named": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				for i, mem := range mems {
					mem.Delay(time.Duration(i+1) * time.Millisecond)
					if refuses {
						mem.Refuse(backend.Seal, errors.New("OOM command not allowed"))
					}
				}
				once := func() error { // as a command does
					l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(slog.DiscardHandler)))
					defer l.Close()
					lease, err := l.TryAcquire(t.Context(), "x")
					if err == nil {
						err = lease.Release(t.Context())
					}
					return err
				}

				err := once()
				q, ok := errtype.As[*redlock.QuorumError](err)
				require.True(t, ok)
				if refuses {
					require.ErrorContains(t, err, "could not be written: OOM command not allowed (raise maxmemory")
					return
				}

				time.Sleep(q.RetryAfter)
				require.NoError(t, once())
			})
		})
	}
}

// A master that restarted is sealed by whoever locks, however short that one lives.
func TestShortLivedLocker_SealsARestartedMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		require.NoError(t, locktest.OverFake(t, f.Votes(3)).InitForce(t.Context()))
		f.Mems[2].Forget()
		for i := range f.Mems {
			f.Delay(i, time.Duration(i+1)*time.Millisecond)
		}

		l := locktest.OverFake(t, f.Votes(3))
		_, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, l.Close())

		require.Contains(t, found(locktest.OverFake(t, f.Votes(3)).Check(t.Context())[2], redlock.Problem), "it is quarantined for another")
	})
}

// Check gives the advice that fits the seal it finds: that for another setting would lead a
// client of an old list into the next error.
func TestAdviceForAnotherSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		was := locktest.OverList(t, locktest.ListOf(mems, oldList), 0)
		require.Contains(t, found(was.Check(t.Context())[0], redlock.Problem), "call Locker.Init, which waits until the node votes, or begin its quarantine with Locker.Seal")
		require.NoError(t, was.InitForce(t.Context()))

		other := locktest.OverMem(t, mems[:1], redlock.WithKeyPrefix("other:"))
		require.Contains(t, found(other.Check(t.Context())[0], redlock.Warning), `it is sealed for the prefix "lock:", and not for "other:"`)

		more := locktest.OverMem(t, mems) // whose fourth and fifth are new
		require.Contains(t, found(more.Check(t.Context())[4], redlock.Problem), "first fix the nodes that are sealed for another setting")

		now := locktest.OverList(t, locktest.ListOf(mems, newList), 1)
		require.NoError(t, now.Reconfigure(t.Context(), locktest.ListOf(mems, oldList)))
		all := ""
		for _, r := range was.Check(t.Context()) {
			all += found(r, redlock.Problem)
		}
		require.Contains(t, all, "give it the current list and WithListVersion(")
		require.Contains(t, all, "take the node off the list")
		require.NotContains(t, all, "Reseal")
	})
}

// veil is a connection to a server whose INFO lacks some fields: their names are spelt
// otherwise, at the same length.
type veil struct {
	net.Conn
	fields []string
}

func (v veil) Read(p []byte) (int, error) {
	n, err := v.Conn.Read(p)
	for _, f := range v.fields {
		copy(p[:n], bytes.ReplaceAll(p[:n], []byte("\n"+f+":"), []byte("\n"+strings.Repeat("x", len(f))+":")))
	}
	return n, err
}

// Services whose INFO says less than Redis' are refused by name, or do with best effort.
func TestServersThatHidePartsOfInfo_VoteOnlyIfSafeOrWithBestEffort(t *testing.T) {
	srv := redistest.Start(t, 1, redisproc.Options{Args: []string{"--maxmemory", "100mb", "--maxmemory-policy", "noeviction"}})[0]
	admin := redis.NewClient(&redis.Options{Addr: srv.Addr()})
	defer func() { require.NoError(t, admin.Close()) }()
	for name, c := range map[string]struct {
		hidden []string
		policy string
		strict string // why it is refused there; "" for a vote
	}{
		"Redis Enterprise": {[]string{"master_replid", "maxmemory"}, "volatile-lru", "shows no master_replid in INFO (as Redis Cloud"},
		"Upstash":          {[]string{"role", "master_replid"}, "noeviction", "shows no role in INFO"},
		"no maxmemory":     {[]string{"maxmemory"}, "volatile-lru", ""},
		"no policy":        {[]string{"maxmemory", "maxmemory_policy"}, "volatile-lru", ""},
		"no count":         {[]string{"maxmemory", "evicted_keys"}, "volatile-lru", "shows no evicted_keys in INFO"},
		"no count needed":  {[]string{"maxmemory", "evicted_keys"}, "noeviction", ""},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, admin.FlushAll(t.Context()).Err())
			require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory-policy", c.policy).Err())
			opt := &redis.Options{Addr: srv.Addr(), Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return veil{conn, c.hidden}, err
			}}

			lock := func(opts ...redlock.Option) error {
				l, err := redlock.New([]redlock.Node{redlock.Master(opt)}, append(opts, redlock.WithLogger(slog.New(slog.DiscardHandler)))...)
				require.NoError(t, err)
				defer func() { require.NoError(t, l.Close()) }()
				if err := l.InitForce(t.Context()); err != nil {
					require.ErrorIs(t, err, redlock.ErrConfig)
				}
				return l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
			}

			if err := lock(); c.strict == "" {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, redlock.ErrConfig, "no waiting fixes that")
				require.ErrorContains(t, err, c.strict)
			}

			require.NoError(t, admin.FlushAll(t.Context()).Err())
			require.NoError(t, lock(redlock.WithBestEffort()))
			require.NoError(t, lock(redlock.WithBestEffort()), "its seal is known again")
		})
	}
}

func TestCheckNamesOtherPrefixes(t *testing.T) {
	for _, shape := range []string{"masters", "a Cluster"} {
		t.Run(shape, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems, cluster := locktest.MemNodes(3), locktest.NewFakeCluster(3, 3)
				under := func(prefix string) *redlock.Locker {
					if shape == "masters" {
						return locktest.OverMem(t, mems, redlock.WithKeyPrefix(prefix))
					}
					return locktest.OverFake(t, cluster.Votes(3), redlock.WithKeyPrefix(prefix))
				}

				l := under("lock:")
				require.NoError(t, l.InitForce(t.Context()))
				require.NotContains(t, fmt.Sprint(l.Check(t.Context())), "prefix")

				for _, prefix := range []string{"b:", "{a}:"} {
					require.NoError(t, under(prefix).InitForce(t.Context()))
				}
				for _, r := range l.Check(t.Context()) {
					require.True(t, r.OK)
					require.Equal(t, []string{"b:", "{a}:"}, r.OtherPrefixes)
					require.Contains(t, found(r, redlock.Info), `also sealed for the prefixes "b:", "{a}:": `)
					require.NotContains(t, found(r, redlock.Warning), "prefix")
				}

				for i := range 10 {
					require.NoError(t, under(fmt.Sprint("lock:", i)).InitForce(t.Context()))
				}
				r := l.Check(t.Context())[0]
				require.Len(t, r.OtherPrefixes, 2+10)
				require.Contains(t, found(r, redlock.Info), `"lock:8" and 2 more`)
				require.Contains(t, found(r, redlock.Warning), `under "lock:" and under the prefixes "lock:0", `)
				require.Contains(t, found(under("lock:0").Check(t.Context())[0], redlock.Warning), `under "lock:0" and under the prefix "lock:", `)
			})
		})
	}
}

func TestCheckWarnsOfSetupsThatAllowTwoHolders(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := redistest.Start(t, 3, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	admin := redistest.Admin(t, servers[0])
	plain, endpoint := redlock.Client(admin), redlock.Endpoint(admin.Options())
	check := func(n redlock.Node, opts ...redlock.Option) redlock.NodeReport {
		l := locktest.OverRealGroup(t, []redlock.Node{n}, append(opts, redlock.WithNodeTimeout(2*time.Second))...)
		require.NoError(t, l.InitForce(t.Context()))
		r := l.Check(t.Context())[0]
		require.True(t, r.OK, "%+v", r)
		return r
	}

	for _, replica := range servers[1:] {
		locktest.MakeReplica(t, redistest.Admin(t, replica), servers[0])
	}
	for _, n := range []redlock.Node{plain, endpoint} {
		require.Regexp(t, "no min-replicas-to-write.*two clients", found(check(n), redlock.Warning), n.String())
	}

	require.NoError(t, admin.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
	require.Eventually(t, func() bool {
		return redistest.Info(admin.Info(t.Context(), "replication").Val(), "min_slaves_good_slaves") == "2"
	}, redisproc.Patience, 10*time.Millisecond)

	for _, c := range []struct{ setting, bad, good string }{{"min-replicas-max-lag", "11", "10"}, {"repl-backlog-ttl", "12", "0"}} {
		require.NoError(t, admin.ConfigSet(t.Context(), c.setting, c.bad).Err())
		for _, n := range []redlock.Node{plain, endpoint} {
			require.Contains(t, found(check(n), redlock.Warning), "its "+c.setting+" is "+c.bad, n.String())
		}
		require.NoError(t, admin.ConfigSet(t.Context(), c.setting, c.good).Err())
		require.Empty(t, found(check(endpoint), redlock.Warning), c.setting)
	}

	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-config").Err())
	r := check(endpoint)
	require.Empty(t, found(r, redlock.Warning))
	require.Contains(t, found(r, redlock.Info), "not checked: repl-backlog-ttl")

	require.Contains(t, found(check(endpoint, redlock.WithBestEffort(), redlock.WithKeyPrefix("other:")), redlock.Warning), "best effort: two clients")
}

func TestCheckNamesSentinelsThatAreDeadOrDisagree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1)
		f.Quorum = 2
		l := locktest.OverGroup(t, f)
		require.NoError(t, l.InitForce(t.Context()))
		warnings := func() string {
			r := l.Check(t.Context())[0]
			require.True(t, r.OK, "%+v", r)
			return found(r, redlock.Warning)
		}

		require.NotContains(t, warnings(), "sentinels")
		f.Names(1, 1, 2)
		require.Contains(t, warnings(), "name different masters")

		f.Cut(2)
		require.Contains(t, warnings(), "only 2 of its 3 sentinels answer, and with fewer than 2 it grants no locks: no answer from "+locktest.FakeAddr(2)+" -> ")
		require.Contains(t, warnings(), "one at a time")
	})
}

// With one address for the group, Check finds the other sentinels, and does not wait for one that hangs.
func TestCheckAsksSentinelsThatAreNotListed(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	l := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()[:1]})}, redlock.WithNodeTimeout(time.Second))
	require.NoError(t, l.InitForce(t.Context()))
	require.NotContains(t, found(l.Check(t.Context())[0], redlock.Warning), "sentinels")

	require.NoError(t, redistest.Admin(t, g.Sentinels[1]).Do(t.Context(), "sentinel", "set", g.Name, "quorum", 1).Err())
	r := l.Check(t.Context())[0]
	require.Regexp(t, "a quorum of 1 is no majority of its 3 sentinels.*SENTINEL SET main quorum 2", found(r, redlock.Warning))
	require.Contains(t, found(r, redlock.Problem), "without min-replicas-to-write")

	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()})
	defer client.Close()
	overClient := locktest.OverRealGroup(t, []redlock.Node{redlock.Client(client)}, redlock.WithNodeTimeout(time.Second))
	require.NotContains(t, found(overClient.Check(t.Context())[0], redlock.Warning), "sentinels")

	g.Sentinels[0].Stop()
	defer g.Sentinels[0].Cont()
	for _, l := range []*redlock.Locker{l, overClient} {
		require.Regexp(t, "only 2 of its 3 sentinels answer.*no answer from "+g.Sentinels[0].Addr(), found(l.Check(t.Context())[0], redlock.Warning))
	}
}

// The replica stays in sync, so only the sentinels show that the group cannot fail over.
func TestCheckWarnsIfNoReplicaCanBePromoted(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	l := locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)})
	require.NoError(t, l.InitForce(t.Context()))
	await := func(says string, want bool) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			r := l.Check(context.Background())[0]
			require.True(t, r.OK, "%+v", r)
			require.Equal(t, want, strings.Contains(found(r, redlock.Warning), says), "%+v", r)
		}, redisproc.Patience, 100*time.Millisecond)
	}
	tellSentinels := func(command string) {
		for _, s := range g.Sentinels {
			tellServer(t, s, command)
		}
	}
	replica := g.Replicas[0]
	await("promote", false)

	tellServer(t, replica, "config set replica-priority 0")
	await(replica.Addr()+" has replica-priority 0 -> ", true)

	// A user without this right gets no finding.
	tellSentinels("acl setuser default -sentinel|replicas")
	await("promote", false)
	tellSentinels("acl setuser default +sentinel|replicas")

	// The sentinels' new connections fail, while the replica's own connection to the master lasts.
	tellServer(t, replica, "config set replica-priority 100")
	await("promote", false)
	admin := redistest.Admin(t, replica)
	require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", "unknown to the sentinels").Err())
	require.NoError(t, admin.ClientKillByFilter(t.Context(), "type", "normal").Err())
	await(replica.Addr()+" does not answer them -> ", true)
}

// cutAtReplicas is a connection that breaks when a sentinel is asked for its replicas.
type cutAtReplicas struct{ net.Conn }

func (c cutAtReplicas) Write(p []byte) (int, error) {
	if strings.Contains(strings.ToLower(string(p)), "\r\nreplicas\r\n") {
		_ = c.Close()
	}
	return c.Conn.Write(p)
}

func TestCheckSaysIfItCouldNotAskForTheReplicas(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return cutAtReplicas{conn}, nil
	}

	node := redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs(), Dialer: dial})
	r := locktest.OverRealGroup(t, []redlock.Node{node}, locktest.NoLog).Check(t.Context())[0]
	require.Contains(t, found(r, redlock.Warning), "not checked: whether its sentinels could promote a replica")
}
