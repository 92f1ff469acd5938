//go:build instrumented

package play

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the storms: runs that expose one workload to one set of faults (faults_test.go), over a network that
// takes time (network_test.go). invariants_test.go has what must hold in them.

const (
	// stormTTL is much longer than a client needs to reconnect, so that expiry does not hide a forgotten key.
	stormTTL     = 5 * time.Second
	stormTimeout = 100 * time.Millisecond
	briefHold    = stormTTL / 20
)

// workload is what the callers of a storm do.
type workload struct {
	wishes  []wish // each call draws one
	fenced  bool   // exclusive leases have fencing tokens
	tickets bool   // leases are given away, and tickets are redeemed, also late and twice
	expires bool   // leases are not renewed, and are held until they expire
	endures bool   // leases are held for three TTLs, and so through a failover
	eager   bool   // calls try once and often, with mixed TTLs, and holders call Extend; see detours_test.go
	fair    bool   // half of the calls are fair
	patient bool   // calls wait for a quorum
	long    bool   // keys outlast the max TTL, see long_test.go
	mutexes bool   // the callers use package redsync, see redsync_test.go
}

// workloads are the values of the flag -workload.
var workloads = map[string]workload{
	"locks":    {wishes: []wish{oneLock}},
	"expiring": {wishes: []wish{oneLock}, expires: true},
	"enduring": {wishes: []wish{oneLock}, endures: true},
	"eager":    {wishes: []wish{oneLock}, eager: true},
	"fair":     {wishes: []wish{oneLock}, fair: true},
	"readers":  {wishes: []wish{oneLock, readLock, readLock}},
	"multi":    {wishes: []wish{oneLock, bothLocks}, fenced: true},
	"permits":  {wishes: []wish{permit}, fenced: true},
	"patient":  {wishes: []wish{oneLock, readLock, bothLocks, permit}, fenced: true, patient: true},
	"tickets":  {wishes: []wish{oneLock}, fenced: true, tickets: true},

	"long":        {wishes: []wish{oneLock}, long: true},
	"longkinds":   {wishes: []wish{oneLock, readLock, bothLocks, permit}, fenced: true, long: true},
	"longtickets": {wishes: []wish{oneLock}, fenced: true, tickets: true, long: true},
	"redsync":     {mutexes: true},
}

// contested is the lock that the callers of a storm compete for. It is the second lock of their multi-locks.
const contested = "b"

// storm is one such run.
type storm struct {
	*world
	workload workload
	faults   faultSet
	group    *group // nil on plain servers; otherwise nodes begins with its master

	latency   time.Duration // how long a message takes at most, unless a fault hits it
	lossy     bool          // the network delays and loses messages
	resetOdds int           // a lossy network resets a connection at one batch in so many
	ending    chan struct{} // closed when the long holds have to end
	owed      int           // calls that began before the ending and have not returned, and grants that are awaited

	backed     []backedToken   // those that have not ended, see lemma_test.go
	everBacked map[string]bool // by token

	fences       map[string]redlock.Fence // the latest fencing token of each lock
	brokenTokens map[string]bool          // those that were passed to Break
	brokenKeys   []brokenKey
	successors   map[*memnode.Node]*memnode.Node // where the address of a replaced master leads
	lastRelease  time.Time
	hasForgotten bool // pauseAfterVote has restarted node 0
	masterGrants int  // leases whose key was on the group's master

	probed            map[string]time.Time // by run_id: when the last probe began that the server has passed, see shared_test.go
	recordsConfirming map[string]int       // by run_id: the reads of the probe record that have renewed a confirmation
	delaysRecords     bool                 // delayRecord is at work

	usualTerms  terms                                  // of most long leases, since only equal options allow a hand-over
	confirmed   map[string]map[*memnode.Node]time.Time // when each node last ran an acquire or an extend of a token
	unlocked    string                                 // the value that was unlocked behind its holder's back
	freedValues map[string]bool                        // of the mutexes that were unlocked, and whose value does not recur
	mutexLeases []*redlock.Lease                       // package redsync leaves some of these to the garbage collector
}

// playStorm is a whole run: the faults, then a calm in which every waiter must be served, then the cleanup.
func (w *world) playStorm(load workload, faults faultSet) {
	s := &storm{
		world: w, workload: load, faults: faults, resetOdds: 50, ending: make(chan struct{}),
		fences: make(map[string]redlock.Fence), brokenTokens: make(map[string]bool),
		freedValues: make(map[string]bool), everBacked: make(map[string]bool),
		confirmed: make(map[string]map[*memnode.Node]time.Time),
		probed:    make(map[string]time.Time), recordsConfirming: make(map[string]int),
	}
	s.latency = latencies[w.rand.IntN(len(latencies))]
	w.storm, w.s.Observer = s, s.observeBacking
	if load.long {
		s.usualTerms = terms(w.rand.IntN(int(allTerms)))
	}
	if faults.punctual {
		w.s.Calm()
	}
	w.serve([]int{3, 3, 3, 5}[w.rand.IntN(4)])
	if faults.prepare != nil {
		faults.prepare(s)
	}
	for range 3 {
		w.begin(s.setting())
	}
	competitors := slices.Clone(w.processes)
	s.sealNodes()
	for _, p := range competitors {
		s.startCaller(p)
	}
	s.startCaller(w.processes[0]) // for hand-overs

	faults.inject(s)
	s.endHolds()
	s.lossy = false
	w.s.Calm()
	s.awaitCallers()
	if faults.tidy {
		s.checkNoLockLeft()
	}
	if s.group != nil {
		s.checkReleasedLocksAreFree()
	}
	for _, p := range w.processes {
		p.close()
	}
	for _, lease := range s.mutexLeases {
		_ = lease.Release(context.Background()) // or its cleanup would run during a later seed
	}
	w.regainVotes(w.begin(s.setting()))
	s.checkNoQueueLeft()
	interleave.Sleep(stormTimeout) // the last messages arrive
}

func (s *storm) setting() setting { return setting{nodes: len(s.nodes), ttl: stormTTL} }

// sealNodes calls Init. On a Cluster that connects all buckets, whose upkeep would be most of the run, so a process does it
// that then ends.
func (s *storm) sealNodes() {
	if !s.isOnCluster() {
		s.init(s.processes[0])
		return
	}
	operator := s.begin(s.setting())
	s.init(operator)
	operator.close()
}

// endHolds makes the holders release their leases. Later holds are brief.
func (s *storm) endHolds() {
	if !s.calm {
		s.calm = true
		close(s.ending)
	}
}

// startCaller starts a caller in p. After the faults it keeps competing until all earlier calls have returned, so that
// a waiter that starves is noticed.
func (s *storm) startCaller(p *process) {
	if s.workload.mutexes {
		s.all.Go(func() { s.useMutexes(p) })
		return
	}

	s.all.Go(func() {
		for !s.calm || s.owed > 0 {
			kind := s.workload.wishes[s.rand.IntN(len(s.workload.wishes))]
			began, terms := time.Now(), s.drawTerms()
			lease, err := s.acquire(p, kind, terms.options(s.longTTL()))
			if errors.Is(err, redlock.ErrClosed) {
				return
			}

			if err == nil {
				g := s.granted(p, lease, kind == readLock)
				s.countGrant(g)
				s.checkFence(g)
				s.checkWokenInTime(p, began)

				switch {
				case s.workload.long:
					s.holdLong(g, terms, began)
				case s.workload.eager:
					s.holdEagerly(lease)
				default:
					s.hold()
				}
				s.giveUp(g)
			}

			interleave.Sleep(s.drawPause())
		}
	})
}

// drawPause draws the time until a caller's next call. A rival of an expiring lease calls just before that lease's
// Until, since only then can the drift of the clocks matter.
func (s *storm) drawPause() time.Duration {
	if s.workload.eager {
		return s.upTo(eagerPause)
	}
	pause := s.upTo(stormTTL / 5)
	if !s.workload.expires || len(s.held) == 0 {
		return pause
	}
	if left := time.Until(s.held[len(s.held)-1].until()) - s.upTo(stormTTL/100); left > 0 {
		return min(pause, left)
	}
	return pause
}

// acquire makes one call, which tries once, gives up after a while, or waits without a limit.
func (s *storm) acquire(p *process, kind wish, opts []redlock.LockOption) (*redlock.Lease, error) {
	if !s.calm {
		s.owed++
		defer func() { s.owed-- }()
	}

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if !s.faults.punctual && s.rand.IntN(4) == 0 {
		defer interleave.AfterFunc(s.upTo(stormTTL>>s.rand.IntN(12)), cancel).Stop()
	}

	if len(s.tickets[contested]) > 0 && s.rand.IntN(2) == 0 {
		return p.redeem(ctx, s.drawTicket(contested), opts...)
	}

	if s.workload.expires {
		opts = append(opts, redlock.WithoutRenewal())
	}
	if s.workload.eager {
		opts = append(opts, redlock.WithTTL(s.drawTTL()))
	}
	if s.workload.expires || s.workload.eager || s.rand.IntN(2) == 0 {
		opts = append(opts, redlock.WithWait(0))
	}
	if s.workload.patient {
		patience := s.upTo(3 * stormTTL)
		opts = append(opts, redlock.WithQuorumWait(patience))
		if patience < stormTTL {
			opts = append(opts, redlock.WithHolderWait(patience/2))
		}
	}
	if s.workload.fair && s.rand.IntN(2) == 0 {
		opts = append(opts, redlock.WithFair())
	}
	if s.workload.fenced && kind != readLock {
		opts = append(opts, redlock.WithFencing())
	}

	defer s.calling("Acquire by %d", p.id)()
	return p.request(ctx, contested, kind, opts)
}

// hold sleeps for as long as a holder works.
func (s *storm) hold() {
	interleave.Sleep(s.upTo(briefHold))
	switch {
	case s.workload.endures:
		s.sleepUnlessCalm(3 * stormTTL)
	case s.workload.expires:
		s.sleepUnlessCalm(stormTTL)
	case s.rand.IntN(4) == 0:
		s.sleepUnlessCalm(s.upTo(2 * stormTTL))
	}
}

// giveUp releases a lease or gives it away.
func (s *storm) giveUp(g *grant) {
	s.gaveUp(g)
	s.lastRelease = time.Now()
	defer s.calling("the end of the hold of %s by %d", g.name, g.p.id)()
	if s.workload.tickets && !s.calm && s.rand.IntN(3) > 0 {
		if ticket, err := g.lease.Ticket(context.Background(), s.upTo(3*stormTTL)); err == nil {
			s.tickets[contested] = append(s.tickets[contested], ticket)
			return
		}
	}
	_ = g.lease.Release(context.Background())
}

// sleepUnlessCalm sleeps for d, or until endHolds is called.
func (s *storm) sleepUnlessCalm(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.ending:
	}
	interleave.Stop()
}

// drawProcess draws a process that has not been closed.
func (s *storm) drawProcess() *process {
	running := slices.DeleteFunc(slices.Clone(s.processes), func(p *process) bool { return p.closed })
	return running[s.rand.IntN(len(running))]
}
