package nodes_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays whole fleets on servers that get slower with their load. The budget counts what one Locker sends to a
// server that is late. Only here can that make the server late, and so feed on itself.
//
// To find the size at which a cell tips:
//
//	TEST_SIZE=long go test ./test/nodes -v -run 'TestAFleetRecovers/Sentinel/lease/stall' -fleet.size 600

var fleetSize = flag.Int("fleet.size", 0, "the processes in each cell of TestAFleetRecovers and TestAFleetOfThousandsRecovers")

// commandTime makes a handshake take 4 ms, as with a key of RSA 4096. So a few hundred processes show what a thousand do to a
// quicker server.
const commandTime = 40 * time.Microsecond

// fleetSizes are the processes on each kind of node. On a Cluster they take longest to play.
var fleetSizes = map[string]int{onPlain: 400, onEndpoint: 400, onSentinel: 400, onCluster: 250}

// A fleet is healthy if, for healthWindow, nearly all processes get on with their work, and each server mostly answers within
// a node timeout. Not always: processes that began together also probe together.
const (
	healthWindow = 5 * time.Second
	healthyShare = 0.95
	longestWait  = 250 * time.Millisecond
)

// fleetStage is a budgetStage with many processes.
type fleetStage struct {
	*budgetStage
	threads   map[*locktest.Host]*locktest.Thread
	processes []*fleetProcess
	lost      atomic.Int64 // leases
}

// fleetProcess is one Locker of a fleet.
type fleetProcess struct {
	*redlock.Locker
	index  int
	client *locktest.NetClient
	works  atomic.Int64 // how often it has got on with its work
}

type fleetLoad struct {
	name  string
	works int64 // of each process in a healthWindow, at least
	run   func(s *fleetStage, p *fleetProcess)
}

var fleetLoads = []fleetLoad{
	{"short", 4, (*fleetStage).lockEachSecond},
	{"waiters", 1, (*fleetStage).takeTurns},
	{"lease", 4, (*fleetStage).holdForGood},
}

func (s *fleetStage) lockEachSecond(p *fleetProcess) {
	for i := 0; s.ctx.Err() == nil; i++ {
		s.callers.Go(func() {
			if tryLock(s.ctx, p.Locker, fmt.Sprint("job", p.index, "-", i)) {
				p.works.Add(1)
			}
		})
		s.pause(time.Second)
	}
}

// takeTurns shares a lock with three other processes, which wait while one holds it.
func (s *fleetStage) takeTurns(p *fleetProcess) {
	for s.ctx.Err() == nil {
		lease, err := p.Acquire(s.ctx, fmt.Sprint("job", p.index/4))
		if err != nil {
			s.pause(time.Second)
			continue
		}

		p.works.Add(1)
		s.hold(lease, nil, time.Second)
	}
}

// holdForGood holds a lease, and acquires it again if it is lost.
func (s *fleetStage) holdForGood(p *fleetProcess) {
	for ok := true; ok; ok = s.pause(time.Second) {
		lease, err := p.Acquire(s.ctx, fmt.Sprint("job", p.index))
		if err != nil {
			continue
		}

		for lease.Err() == nil && s.pause(time.Second) {
			p.works.Add(1)
		}
		if s.ctx.Err() == nil {
			s.lost.Add(1)
		}
	}
}

type fleetFault struct {
	name        string
	strike      func(s *fleetStage) // nil if the fault is that all processes start at once
	limit       time.Duration       // from the strike until the fleet is healthy
	keepsLeases bool
}

// The limits allow for the fault itself, a quarantine, and keys that have to expire.
var fleetFaults = []fleetFault{
	{name: "stall", strike: stallFor(2 * time.Second), limit: 15 * time.Second, keepsLeases: true},
	{name: "long-stall", strike: stallFor(8 * time.Second), limit: 2 * time.Minute},
	{name: "restart", strike: (*fleetStage).restartMaster, limit: 90 * time.Second},
	{name: crashFailover, strike: (*fleetStage).crashAndFailOver, limit: 90 * time.Second},
	{name: "start", limit: time.Minute},
}

func stallFor(d time.Duration) func(*fleetStage) {
	return func(s *fleetStage) { s.threads[s.master].Stall(d) }
}

func (s *fleetStage) restartMaster() {
	s.master.Mem.Kill()
	s.threads[s.master].Restart()
	time.AfterFunc(time.Second, s.master.Mem.Start)
}

// launch starts the processes, evenly spread over ramp.
func (s *fleetStage) launch(size int, ramp time.Duration, load fleetLoad) {
	for i := range size {
		client := s.network.NewClient()
		p := &fleetProcess{Locker: s.locker(client), index: i, client: client}
		s.processes = append(s.processes, p)
		s.callers.Go(func() { load.run(s, p) })
		s.pause(ramp / time.Duration(size))
	}
}

// watch watches the fleet for a healthWindow, and returns what was wrong with it, if anything.
func (s *fleetStage) watch(load fleetLoad) error {
	for _, p := range s.processes {
		p.works.Store(0)
	}

	backlogs := make(map[*locktest.Thread][]time.Duration)
	for end := time.Now().Add(healthWindow); time.Now().Before(end); time.Sleep(longestWait) {
		for _, thread := range s.threads {
			backlogs[thread] = append(backlogs[thread], thread.Backlog())
		}
	}

	var backlog time.Duration // the longest of the servers' medians
	for _, samples := range backlogs {
		slices.Sort(samples)
		backlog = max(backlog, samples[len(samples)/2])
	}

	working := 0
	for _, p := range s.processes {
		if p.works.Load() >= load.works {
			working++
		}
	}
	if backlog > longestWait || float64(working) < healthyShare*float64(len(s.processes)) {
		return fmt.Errorf("%d of %d processes work, and commands wait for %v", working, len(s.processes), backlog)
	}
	return nil
}

// awaitHealth returns after how long a healthy window has begun, or what is wrong with the one that begins after limit.
func (s *fleetStage) awaitHealth(load fleetLoad, limit time.Duration) (time.Duration, error) {
	for after := time.Duration(0); ; after += healthWindow {
		if err := s.watch(load); err == nil || after >= limit {
			return after, err
		}
	}
}

// takeDials returns how many connections a process has opened on average, since the last call.
func (s *fleetStage) takeDials() float64 {
	dials := 0
	for _, p := range s.processes {
		for _, sent := range p.client.TakeTraffic() {
			dials += sent.Dials
		}
	}
	return float64(dials) / float64(len(s.processes))
}

// fleetScale is how large a fleet is, and how quick its servers are.
type fleetScale struct {
	size    int
	command time.Duration // the time of one command
	ramp    time.Duration // over which the processes start, unless the fault is that all start at once
}

// newFleetStage returns sealed servers without any process, and the function that ends the processes' work.
func newFleetStage(t *testing.T, kind budgetKind, command time.Duration) (s *fleetStage, end func()) {
	ctx, stop := context.WithCancel(t.Context())
	s = &fleetStage{budgetStage: &budgetStage{T: t, network: locktest.NewNetwork(), ctx: ctx}, threads: make(map[*locktest.Host]*locktest.Thread)}

	kind.build(s.budgetStage)
	for _, h := range s.network.Hosts() {
		s.threads[h] = h.UseThread(command)
	}
	operator := s.locker(s.network.NewClient())
	require.NoError(t, operator.InitForce(ctx))
	require.NoError(t, operator.Close())

	return s, func() {
		stop()
		s.callers.Wait()
	}
}

func playFleet(t *testing.T, kind budgetKind, scale fleetScale, load fleetLoad, fault fleetFault) {
	s, end := newFleetStage(t, kind, scale.command)
	defer end()

	size := cmp.Or(*fleetSize, scale.size)
	if fault.strike == nil {
		s.launch(size, 0, load)
	} else {
		s.launch(size, scale.ramp, load)
		_, err := s.awaitHealth(load, 2*healthWindow)
		require.NoError(t, err, "the server does not carry this fleet")
		s.takeDials()
		fault.strike(s)
	}

	// On a quorum the work may go on until the fault has had all its effects.
	const lastEffect = 5 * time.Second
	time.Sleep(lastEffect)
	after, err := s.awaitHealth(load, fault.limit-lastEffect)
	require.NoError(t, err, "%v after the fault", fault.limit)
	t.Logf("%d processes: healthy after %v, with %.1f new connections each, and %d lost leases", size, lastEffect+after, s.takeDials(), s.lost.Load())
	if fault.keepsLeases {
		require.Zero(t, s.lost.Load(), "lost leases")
	}
}

func TestAFleetRecovers(t *testing.T) {
	testmain.Long(t)
	locktest.PrepareNetworks()
	for _, kind := range budgetKinds {
		if fleetSizes[kind.name] == 0 {
			continue
		}
		for _, load := range fleetLoads {
			for _, fault := range fleetFaults {
				if kind.name == onPlain && fault.name == crashFailover {
					continue
				}
				t.Run(kind.name+"/"+load.name+"/"+fault.name, func(t *testing.T) {
					t.Parallel()
					scale := fleetScale{size: fleetSizes[kind.name], command: commandTime, ramp: 10 * time.Second}
					synctest.Test(t, func(t *testing.T) { playFleet(t, kind, scale, load, fault) })
				})
			}
		}
	}
}

// A handshake takes 1 ms here, as with a key of RSA 2048. A probe from each process every 2 s would need more than two cores.
func TestAFleetOfThousandsRecovers(t *testing.T) {
	testmain.Long(t)
	locktest.PrepareNetworks()
	scale := fleetScale{size: 5000, command: 10 * time.Microsecond, ramp: 30 * time.Second}
	cells := anyOf("short/stall", "short/"+crashFailover, "lease/stall")

	for _, load := range fleetLoads {
		for _, fault := range fleetFaults {
			name := load.name + "/" + fault.name
			if !slices.Contains(cells, name) && *fleetSize == 0 { // the others take minutes, or show the limits in pacing.md
				continue
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { playFleet(t, kindNamed(onEndpoint), scale, load, fault) })
			})
		}
	}
}
