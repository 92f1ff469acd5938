package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays the outages of a single Redis on real servers, under services that only try locks. With -v it prints
// the figures behind docs/design/outages.md.

const (
	outageWait  = 2 * time.Minute  // WithQuorumWait; more than any machine needs for a failover and its quarantine
	outageQuiet = 40 * time.Second // from the end of an event to the idle service's next call
)

var outageEvents = []string{"first start", "clean restart", "kill", "stall"}

// outageStage is one master, with default settings and an append-only file.
type outageStage struct {
	url     string
	master  *redisproc.Server
	replace func() // brings a master back after a kill
}

var outageStages = map[string]func(t *testing.T) outageStage{
	"plain": func(t *testing.T) outageStage {
		s := redistest.Start(t, 1, redisproc.Options{AppendOnly: true})[0]
		return outageStage{s.Addr(), s, func() {
			time.Sleep(3 * time.Second)
			assert.NoError(t, s.Restart(t.Context(), true))
		}}
	},
	"sentinel": func(t *testing.T) outageStage {
		g := locktest.StartGroup(t, "--appendonly", "yes")
		for _, s := range g.Sentinels {
			tellServer(t, s, "sentinel set main down-after-milliseconds 5000")
			tellServer(t, s, "sentinel debug info-period 10000") // the default, which decides when a restart is noticed
		}
		return outageStage{"redis+sentinel://" + strings.Join(g.Addrs(), ",") + "/main", g.Master, func() {
			assert.Eventually(t, func() bool {
				named, err := g.Named(t.Context(), 0)
				return err == nil && named != g.Master.Known()
			}, tablePatience, 100*time.Millisecond)
		}}
	},
	"endpoint": func(t *testing.T) outageStage {
		servers := redistest.Start(t, 2, redisproc.Options{AppendOnly: true, Args: []string{"--repl-diskless-sync-delay", "0"}})
		address := proxyBefore(t, servers[0].Addr())
		locktest.MakeReplica(t, redistest.Admin(t, servers[1]), servers[0])
		return outageStage{"redis+endpoint://" + address.Addr(), servers[0], func() {
			time.Sleep(3 * time.Second)
			tellServer(t, servers[1], "replicaof no one")
			address.MoveTo(servers[1].Addr())
		}}
	},
}

var listedReplica = regexp.MustCompile(`ip=(.+),port=(\d+)`)

// addOthers lets other clients join the master and its replicas.
func (s outageStage) addOthers(t *testing.T, others redistest.Others) {
	others.Join(t, s.master)

	replication, err := redistest.Admin(t, s.master).Info(t.Context(), "replication").Result()
	require.NoError(t, err)
	for _, replica := range listedReplica.FindAllStringSubmatch(replication, -1) {
		others.JoinAt(t, redis.Options{Addr: net.JoinHostPort(replica[1], replica[2])})
	}
}

func (s outageStage) strike(t *testing.T, event string) {
	switch event {
	case "clean restart":
		restartCleanly(t, s.master)
	case "kill":
		s.master.Kill()
		s.replace()
	case "full memory":
		tellServer(t, s.master, "config set maxmemory 1")
		time.Sleep(4 * time.Second)
		tellServer(t, s.master, "config set maxmemory 0")
	case "stall":
		s.master.Stop()
		time.Sleep(2 * time.Second)
		s.master.Cont()
	}
}

func restartCleanly(t *testing.T, s *redisproc.Server) {
	admin := redis.NewClient(&redis.Options{Addr: s.Addr(), MaxRetries: -1})
	defer admin.Close()
	_ = admin.Shutdown(t.Context()).Err() // the reply is the end of the connection
	time.Sleep(time.Second)
	require.NoError(t, s.Restart(t.Context(), false))
}

// trier is a service of two processes that try one lock. Each service has a prefix, and so a quarantine, of its own.
type trier struct {
	name    string
	lockers [2]*redlock.Locker

	mu                              sync.Mutex
	last                            *redlock.Lease
	calls, granted, failed, overlap int
	longest                         time.Duration
}

func newTrier(t *testing.T, url, name string, wait time.Duration, prepared bool) *trier {
	s := &trier{name: name}
	for i := range s.lockers {
		nodes, err := redlock.ParseNodes(url)
		require.NoError(t, err)
		s.lockers[i] = locktest.OverRealGroup(t, nodes, silently, redlock.WithNodeTimeout(0), redlock.WithKeyPrefix(name+":"), redlock.WithQuorumWait(wait))
	}
	if prepared {
		require.Eventually(t, func() bool { return s.lockers[0].InitForce(t.Context()) == nil }, tablePatience, time.Second)
	}
	return s
}

// try makes one call in each process, and holds the lock for 100 ms.
func (s *trier) try(t *testing.T) {
	var both sync.WaitGroup
	for _, l := range s.lockers {
		both.Go(func() {
			began := time.Now()
			lease, err := l.TryAcquire(t.Context(), "x")
			s.record(t, lease, err, time.Since(began))
			time.Sleep(100 * time.Millisecond)
			if err == nil {
				began = time.Now()
				_ = lease.Release(t.Context()) // an outage may fail it
				s.mu.Lock()
				defer s.mu.Unlock()
				s.longest = max(s.longest, time.Since(began))
			}
		})
	}
	both.Wait()
}

func (s *trier) record(t *testing.T, lease *redlock.Lease, err error, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls, s.longest = s.calls+1, max(s.longest, took)
	switch {
	case err == nil:
		if s.last != nil && s.last.Err() == nil {
			s.overlap++
		}
		s.granted, s.last = s.granted+1, lease
	case errors.Is(err, redlock.ErrNoQuorum):
		s.failed++
	default:
		assert.ErrorIs(t, err, redlock.ErrHeld, s.name)
	}
}

// String returns the failed acquires, all acquires, and the longest acquire or release.
func (s *trier) String() string {
	return fmt.Sprintf("%d of %d, %.1f s", s.failed, s.calls, s.longest.Seconds())
}

// Through a first start, a restart, a kill or a stall of the master, no lock has two holders, and no acquire that waits
// fails, in any company. With -v the test prints what each outage cost.
func TestOutagesOfOneRedis(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	var plays sync.WaitGroup // and not parallel tests, of which only one for each core would run
	for _, with := range companies {
		for name, start := range outageStages {
			for _, event := range outageEvents {
				plays.Go(func() { t.Run(name+with.suffix+"/"+event, func(t *testing.T) { playOutage(t, start(t), event, with) }) })
				time.Sleep(time.Second)
			}
		}
		plays.Wait() // with the race detector, all companies at once would starve this process
	}
}

func playOutage(t *testing.T, stage outageStage, event string, with company) {
	stage.addOthers(t, with.Others)

	isNew := event == "first start"
	busy := []*trier{newTrier(t, stage.url, "busy", 0, !isNew), newTrier(t, stage.url, "busy-waits", outageWait, !isNew)}
	idle := []*trier{newTrier(t, stage.url, "idle", 0, !isNew), newTrier(t, stage.url, "idle-waits", outageWait, !isNew)}
	tryIdle := func() {
		var all sync.WaitGroup
		for _, s := range idle {
			all.Go(func() { s.try(t) })
		}
		all.Wait()
	}
	var held *redlock.Lease
	if !isNew {
		tryIdle()
		var err error
		held, err = busy[1].lockers[0].Acquire(t.Context(), "held")
		require.NoError(t, err)
	}
	running, stop := context.WithCancel(t.Context())
	var services sync.WaitGroup
	defer services.Wait()
	defer stop()
	for _, s := range busy {
		services.Go(func() {
			for running.Err() == nil {
				s.try(t)
			}
		})
	}
	time.Sleep(10 * time.Second)
	if with == inCrowd && !isNew {
		requireCrowd(t, busy[0].lockers[0])
	}
	stage.strike(t, event)
	time.Sleep(outageQuiet)
	tryIdle()
	if with == inCrowd {
		requireCrowd(t, busy[0].lockers[0])
	} else {
		require.False(t, isCrowded(busy[0].lockers[0]))
	}
	stop()
	services.Wait()

	lease := "—"
	if held != nil {
		lease = "kept"
		if err := held.Release(t.Context()); err != nil {
			require.ErrorIs(t, err, redlock.ErrLost)
			lease = "lost"
		}
	}
	overlaps := busy[0].overlap + busy[1].overlap + idle[0].overlap + idle[1].overlap
	t.Logf("| %s | %v | %v | %v | %v | %s | %d |", strings.TrimPrefix(t.Name(), "TestOutagesOfOneRedis/"), busy[0], busy[1], idle[0], idle[1], lease, overlaps)
	require.Zero(t, overlaps)
	for _, s := range []*trier{busy[1], idle[1]} {
		require.Zero(t, s.failed, s.name)
		require.Positive(t, s.granted, s.name)
	}
}

func TestIdleLocker_BeginsTheQuarantineOnRealServers(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	s := redistest.Start(t, 1, redisproc.Options{AppendOnly: true})[0]
	l := locktest.OverServers(t, []*redisproc.Server{s}, silently)
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	time.Sleep(1500 * time.Millisecond) // the connection is watched, and the watch takes the next reply
	require.NoError(t, l.Health(t.Context()).Err())
	admin, key := redistest.Admin(t, s), locktest.NodesOf(l).Deployment.QuarantineKey
	require.NoError(t, s.Restart(t.Context(), false))
	require.Eventually(t, func() bool { return admin.Exists(t.Context(), key).Val() == 1 }, redisproc.Patience, 50*time.Millisecond)
}

// This measurement logs the connections, commands and CPU time that idle Lockers cost a server in the minute after its
// restart. It asserts no limit.
func TestIdleLockersCost(t *testing.T) {
	if *probingLockers == 0 {
		t.Skip("a measurement: run it with -lockers 1000")
	}

	s := redistest.Start(t, 1, redisproc.Options{AppendOnly: true})[0]
	locktest.OverServers(t, []*redisproc.Server{s}, silently)
	for i := range *probingLockers {
		l := locktest.OverRealGroup(t, []redlock.Node{redlock.Master(&redis.Options{Addr: s.Addr()})}, silently)
		require.NoError(t, l.Do(t.Context(), fmt.Sprint(i), func(context.Context) error { return nil }))
	}
	time.Sleep(10 * time.Second)

	restartCleanly(t, s)
	admin, began := redistest.Admin(t, s), time.Now()
	for _, at := range []time.Duration{0, time.Second, 5 * time.Second, 20 * time.Second, time.Minute} {
		time.Sleep(time.Until(began.Add(at)))
		info := admin.Info(t.Context()).Val()
		field := func(name string) float64 {
			value, err := strconv.ParseFloat(redistest.Info(info, name), 64)
			require.NoError(t, err)
			return value
		}
		t.Logf("| %v | %.0f connections | %.0f commands | %.2f s of CPU |", at,
			field("total_connections_received"), field("total_commands_processed"), field("used_cpu_sys")+field("used_cpu_user"))
	}
}
