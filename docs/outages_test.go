package docs

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file plays the rows of the table "What an outage costs" on in-memory servers, in virtual time.

// Redis' defaults.
const (
	sentinelDownAfter  = 30 * time.Second // down-after-milliseconds
	sentinelInfoPeriod = 10 * time.Second // how often a sentinel reads the master's run id
)

// outageTopologies has the deployment for each topology of the table.
var outageTopologies = map[string]func() outageStage{
	"one server":      func() outageStage { return stageServers(1) },
	"three servers":   func() outageStage { return stageServers(3) },
	"Sentinel":        stageSentinel,
	"Cluster":         stageCluster,
	"managed primary": stageEndpoint,
}

// outagePlays has, for each row of the table, the ways in which its event can happen.
var outagePlays = map[string][]outagePlay{
	"one server: first start":                       {firstStart},
	"one server: restart or crash":                  {restartWithData, restartEmpty},
	"one server: flush":                             {flush},
	"three servers: first start":                    {firstStart},
	"three servers: restart, crash or flush of one": {restartWithData, restartEmpty, flushOne},
	"Sentinel: first start":                         {firstStart},
	"Sentinel: restart":                             {restartWithData, restartEmpty},
	"Sentinel: crash":                               {crashAndFailOver},
	"Sentinel: flush":                               {flush, flushEarly},
	"Sentinel: planned failover":                    {handOver, handOverAndStop},
	"Cluster: first start":                          {firstStart},
	"Cluster: restart or crash of one master":       {restartWithData, restartEmpty, crashAndFailOver},
	"Cluster: flush of all masters":                 {flush},
	"Cluster: planned failover":                     {handOver, handOverAndStop},
	"managed primary: first start":                  {firstStart},
	"managed primary: restart or crash":             {restartWithData, restartEmpty, crashAndFailOver},
	"managed primary: flush":                        {flush},
	"managed primary: planned failover":             {handOver, handOverAndStop},
}

// outageCompanies give a server the other clients beside which each row must hold.
var outageCompanies = map[string]func(*memnode.Node){
	"alone":                   func(*memnode.Node) {},
	"beside idle connections": func(n *memnode.Node) { n.ShowClients(redistest.IdlePools.Idle) },
	"in a crowd":              func(n *memnode.Node) { n.ShowLockers(redistest.Crowd.Lockers) },
}

func TestTheOutageTableHasTheQuarantinesOfTheCode(t *testing.T) {
	rows, _ := outageTable(t)
	require.ElementsMatch(t, slices.Collect(maps.Keys(outagePlays)), slices.Collect(maps.Keys(rows)),
		"each row needs an entry in outagePlays, and each entry a row")

	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			figure, isBound := strings.CutPrefix(row.quarantine, "up to ")
			stated := secondsIn(t, figure, `^(\d+) s$`)

			for company, join := range outageCompanies {
				var lengths []time.Duration
				for _, play := range outagePlays[name] {
					lengths = append(lengths, measureQuarantine(t, row.topology, func(t *testing.T, s outageStage, locker *redlock.Locker) {
						s.eachServer(join)
						play(t, s, locker)
					}))
				}

				require.Equal(t, stated, slices.Max(lengths), "%s, the longest of the quarantines %v", company, lengths)
				require.Equal(t, slices.Min(lengths) < stated, isBound, `"up to" is for quarantines that differ, and %s these are %v`, company, lengths)
			}
		})
	}
}

func TestTheAdvisedQuorumWaitCoversTheOutageTable(t *testing.T) {
	rows, section := outageTable(t)
	advised := secondsIn(t, section, `quorum wait\S* of (\d+) s`)
	require.Equal(t, advisedQuorumWait(t), advised, "the guide's figure")

	crash := rows["Sentinel: crash"]
	pause := secondsIn(t, crash.wait, `\*\*(\d+) s\*\*`)
	require.GreaterOrEqual(t, pause, sentinelDownAfter+secondsIn(t, crash.quarantine, `(\d+) s`), "the pause after a crash under Sentinel")
	require.Greater(t, advised, pause, "the advised wait")

	// The advice allows for a server that is away. A restart under Sentinel adds the most to that time.
	away := secondsIn(t, section, `replaced\s+within\s+(\d+) s`)
	quarantine := secondsIn(t, rows["Sentinel: restart"].quarantine, `(\d+) s`)
	require.Greater(t, advised, away+sentinelInfoPeriod+quarantine, "the advised wait, for a server that is away for %v", away)
}

func TestTheOutageTableSaysWhichLeasesAFlushEnds(t *testing.T) {
	rows, _ := outageTable(t)
	for name, row := range rows {
		if !strings.Contains(name, "flush") {
			continue
		}

		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := outageTopologies[row.topology]()
				locker := s.newLocker(t)
				s.warmUp(t, locker)
				lease, err := locker.Acquire(t.Context(), "held")
				require.NoError(t, err)
				synctest.Wait()

				if strings.HasSuffix(name, "of one") {
					s.master.Flush()
				} else {
					s.flushAll()
				}
				_, err = locker.TryAcquire(t.Context(), "new")
				require.Equal(t, row.wait == "nothing", err == nil, err)

				time.Sleep(time.Minute)
				require.Equal(t, row.leases == "lost", errors.Is(lease.Release(t.Context()), redlock.ErrLost))
			})
		})
	}
}

// A client counts the server's uptime as of its last connection check, which may be a minute old. So it is not enough
// that the client has known the server for a while.
func TestAFlushUnderSentinel_CostsTheShortQuarantineAfterTheManualsTimes(t *testing.T) {
	const short, long = 12 * time.Second, 24 * time.Second
	manual := page(t, "docs/quarantine.md")
	uptime := secondsIn(t, manual, `short if the server has run for (\d+) s`)
	known := secondsIn(t, manual, `the client that notices has known it for (\d+) s`)

	// Both times count from the server's start.
	quarantine := func(connectAt, flushAt time.Duration) time.Duration {
		return measureQuarantine(t, "Sentinel", func(t *testing.T, s outageStage, _ *redlock.Locker) {
			time.Sleep(connectAt)
			locker := s.newLocker(t)
			require.NoError(t, locker.InitForce(t.Context()))
			for range (flushAt - connectAt) / time.Second {
				require.NoError(t, locker.Health(t.Context()).Err())
				time.Sleep(time.Second)
			}

			s.flushAll()
			_, err := locker.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
		})
	}

	for connectAt := time.Duration(0); connectAt <= uptime; connectAt += time.Second {
		require.Equal(t, short, quarantine(connectAt, max(uptime, connectAt+known)), "for a client that connects after %v", connectAt)
	}

	require.Equal(t, long, quarantine(0, 20*time.Second), "for a server that has just started")
	require.Greater(t, quarantine(12*time.Second, uptime-4*time.Second), short, "a little less uptime")
	require.Greater(t, quarantine(uptime, uptime+known-2*time.Second), short, "a client that has known the server a little less")
}

type outageRow struct{ topology, quarantine, wait, leases string }

// outageTable returns the table's rows by "topology: event", and the text of its section.
func outageTable(t *testing.T) (rows map[string]outageRow, section string) {
	t.Helper()
	_, section, _ = strings.Cut(page(t, "docs/topologies.md"), "\n## What an outage costs\n")
	section, _, _ = strings.Cut(section, "\n#")

	lines := table(section, "")
	require.NotEmpty(t, lines, "the table is gone")
	require.Equal(t, []string{"topology", "event", "quarantine"}, lines[0][:3])

	rows = make(map[string]outageRow)
	for _, cells := range lines[2:] {
		name := cells[0] + ": " + cells[1]
		require.NotContains(t, rows, name, "a second row would hide the first")
		rows[name] = outageRow{topology: cells[0], quarantine: cells[2], wait: cells[3], leases: cells[4]}
	}
	return rows, section
}

// secondsIn returns the seconds that the pattern's group finds in text.
func secondsIn(t *testing.T, text, pattern string) time.Duration {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	require.NotNil(t, match, "no %s in %q", pattern, text)

	d, err := time.ParseDuration(match[1] + "s")
	require.NoError(t, err)
	return d
}

// measureQuarantine plays an event, and returns for how long a Locker with default settings then finds a node in
// quarantine. It rounds to seconds, as the table does.
func measureQuarantine(t *testing.T, topology string, play outagePlay) (length time.Duration) {
	t.Helper()
	const step = 100 * time.Millisecond
	isQuarantined := func(n redlock.NodeHealth) bool { return errors.Is(n.Err, redlock.ErrQuarantined) }

	synctest.Test(t, func(t *testing.T) {
		s := outageTopologies[topology]()
		locker := s.newLocker(t)
		play(t, s, locker)

		// An acquire would not show the quarantine of one node of three. Health does.
		for began := time.Now(); ; time.Sleep(step) {
			health := locker.Health(t.Context())
			if health.Voting() == len(s.nodes) {
				return
			}
			require.Less(t, time.Since(began), 2*time.Minute, "a node does not vote again: %v", health.Nodes)

			if slices.ContainsFunc(health.Nodes, isQuarantined) {
				length += step
			}
		}
	})
	return length.Round(time.Second)
}

// outageStage is a deployment of new servers.
type outageStage struct {
	nodes         []redlock.Node
	masters       []*memnode.Node // all servers that hold locks
	master        *memnode.Node   // the server that the event hits
	replica       *memnode.Node   // nil for plain servers
	leadToReplica func()          // lets clients find the replica after its promotion
	noticeRestart func()          // nil unless sentinels must confirm the master's new process
}

// newLocker returns a Locker with default settings; locktest's constructors would lower the max TTL.
func (s outageStage) newLocker(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	locker, err := redlock.New(s.nodes, append([]redlock.Option{locktest.NoLog}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })
	return locker
}

func stageServers(n int) outageStage {
	servers := locktest.MemNodes(n)

	s := outageStage{masters: servers, master: servers[0]}
	for _, server := range servers {
		s.nodes = append(s.nodes, redlock.NodeOver(server.Dialer()))
	}
	return s
}

func stageSentinel() outageStage {
	servers := locktest.MemNodes(2)
	group := locktest.NewFakeGroup(servers).Names(0, 1).Watches(servers[0], 0, 1, 2)
	sentinels := []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}

	return outageStage{
		nodes:         []redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "mymaster", Addrs: sentinels, Wire: group})},
		masters:       servers[:1],
		master:        servers[0],
		replica:       servers[1],
		leadToReplica: func() { group.Names(1, 2).Now().Watches(servers[1], 0, 1, 2) },
		noticeRestart: func() { group.Watches(servers[0], 0, 1, 2) },
	}
}

// stageCluster has three masters, and a fourth server that can replace the first.
func stageCluster() outageStage {
	cluster := locktest.NewFakeCluster(4, 3)
	cluster.ListDeposed(0, 1) // a real master keeps its epoch when it loses its slots

	return outageStage{
		nodes:         cluster.Votes(3, 0, 1, 2),
		masters:       cluster.Mems[:3],
		master:        cluster.Mems[0],
		replica:       cluster.Mems[3],
		leadToReplica: func() { cluster.Give(cluster.Those(0), 3, 4) },
	}
}

func stageEndpoint() outageStage {
	servers := locktest.MemNodes(2)
	address := locktest.AddressOf(servers[0])
	endpoint := sentinel.Endpoint{Dialer: address}

	return outageStage{
		nodes:         []redlock.Node{redlock.NodeOver(endpoint)},
		masters:       servers[:1],
		master:        servers[0],
		replica:       servers[1],
		leadToReplica: func() { address.Lead(servers[1]) },
	}
}

// outagePlay takes new servers to the moment after an event.
type outagePlay func(t *testing.T, s outageStage, locker *redlock.Locker)

func firstStart(*testing.T, outageStage, *redlock.Locker) {}

func restartWithData(t *testing.T, s outageStage, locker *redlock.Locker) {
	s.warmUp(t, locker)
	s.restart(s.master.Start)
}

func restartEmpty(t *testing.T, s outageStage, locker *redlock.Locker) {
	s.warmUp(t, locker)
	s.restart(s.master.Forget)
}

func flush(t *testing.T, s outageStage, locker *redlock.Locker) {
	s.warmUp(t, locker)
	time.Sleep(time.Minute) // under Sentinel, the quarantine of a server that has only just started is not shortened
	s.flushAll()
}

func flushOne(t *testing.T, s outageStage, locker *redlock.Locker) {
	s.warmUp(t, locker)
	s.master.Flush()
}

// flushEarly is a flush that is noticed by a client that has only just met the master.
func flushEarly(t *testing.T, s outageStage, locker *redlock.Locker) {
	require.NoError(t, locker.InitForce(t.Context()))
	synctest.Wait()
	s.flushAll()
}

func (s outageStage) eachServer(do func(*memnode.Node)) {
	for _, server := range s.masters {
		do(server)
	}
	if s.replica != nil {
		do(s.replica)
	}
}

func (s outageStage) flushAll() {
	for _, server := range s.masters {
		server.Flush()
	}
}

func crashAndFailOver(t *testing.T, s outageStage, locker *redlock.Locker) {
	s.warmUp(t, locker)

	s.master.Kill()
	time.Sleep(sentinelDownAfter)
	synctest.Wait()

	s.replica.TakeOver(s.master.Snapshot())
	s.leadToReplica()
}

// handOver is the best planned failover: the old master can tell clients that its successor has all its locks.
func handOver(t *testing.T, s outageStage, locker *redlock.Locker) {
	s.warmUp(t, locker)

	s.master.Demote()
	s.replica.TakeOver(s.master.Snapshot())
	s.master.Follow(s.replica, locktest.FakeAddr(0))
	s.leadToReplica()
}

// handOverAndStop is the worst planned failover: the old master is gone before a client can ask it.
func handOverAndStop(t *testing.T, s outageStage, locker *redlock.Locker) {
	handOver(t, s, locker)
	s.master.Kill()
}

// warmUp prepares the servers and uses them, so that a later quarantine is the event's and not that of the first start.
func (s outageStage) warmUp(t *testing.T, locker *redlock.Locker) {
	t.Helper()
	require.NoError(t, locker.InitForce(t.Context()))

	// Some quarantines are shorter for a client that has known the master for a while, as a running service has.
	for range 20 {
		require.Equal(t, len(s.nodes), locker.Health(t.Context()).Voting())
		time.Sleep(time.Second)
	}
	synctest.Wait()
}

// restart stops the master for a second.
func (s outageStage) restart(start func()) {
	s.master.Kill()
	time.Sleep(time.Second)
	synctest.Wait()
	start()

	// The Locker keeps asking meanwhile, so a quarantine that began before the sentinels notice would seem too short.
	if s.noticeRestart != nil {
		time.AfterFunc(sentinelInfoPeriod, s.noticeRestart)
	}
}
