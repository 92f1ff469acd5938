//go:build instrumented

package play

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/interleave"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the storms whose Lockers share their probes (docs/design/proof.md#shared-probes). A confirmation that is dated
// too late seldom gives two holders, so each is compared with the probes that the network has carried.

const (
	// extraSharers join the usual processes, so that some find the turn taken and depend on the record.
	extraSharers = 3
	// maxSetback bounds the sum of the steps of the servers' clocks. Keys outlast their TTLs by that much.
	maxSetback = stormTTL
)

// shareProbes is failOver on servers that show so many Lockers that their clients share probes. During the failover reads
// of the record are late, and the servers' clocks are set back. A record must confirm the master before and after.
func shareProbes(prepare, failover func(*storm)) faultSet {
	faults := failOver(
		func(s *storm) {
			prepare(s)
			s.showCrowd()
		},
		func(s *storm) {
			for range extraSharers {
				s.startCaller(s.begin(s.setting()))
			}
			s.awaitRecord("before the failover")

			s.disturbRecords(failover)
			s.awaitRecord("after the failover")
		})
	faults.detour = (*storm).delayRecord
	return faults
}

// showCrowd makes the clients share their probes. In the larger crowd none probes by itself for longer than a quarantine.
func (s *storm) showCrowd() {
	clients := []int{2 * hedge.CrowdSize, 1000}[s.rand.IntN(2)]
	for _, n := range s.group.servers {
		n.ShowLockers(clients)
	}
	s.s.Bracketer = s.checkRecord
}

// awaitRecord requires that a record confirms the current master. Without that, a storm in which nobody shares would pass.
func (s *storm) awaitRecord(when string) {
	patience := groupQuarantine + 5*trust.ConfirmationTTL // the clients may rest until the quarantine ends
	master := s.nodes[0].RunID()
	began, before := time.Now(), s.recordsConfirming[master]
	for s.recordsConfirming[master] == before && s.broken == "" {
		if time.Since(began) > patience {
			s.violated("no sharing: no record has confirmed the master in %v %s", patience, when)
		}
		interleave.Sleep(briefHold)
	}
}

// disturbRecords plays a failover among the faults that aim at the record.
func (s *storm) disturbRecords(failover func(*storm)) {
	s.lossy = s.rand.IntN(3) == 0
	s.delaysRecords = true

	var stepping interleave.WaitGroup
	if !s.workload.fenced { // a fencing token may fall after such a step
		stepping.Go(s.setServersBack)
	}
	interleave.Sleep(s.upTo(stormTTL))
	failover(s)
	stepping.Wait()

	s.lossy = false
	s.delaysRecords = false
}

// setServersBack sets the clock of the master back a few times, and that of the first master, which may still have clients. A
// short step leaves the last turn in the past, so that the script cannot notice it.
func (s *storm) setServersBack() {
	const steps = 5
	for range steps {
		interleave.Sleep(s.upTo(stormTTL))
		server := []int{0, s.group.master}[s.rand.IntN(2)]
		s.group.servers[server].StepClock(-s.upTo(maxSetback / steps >> s.rand.IntN(3)))
	}
}

// delayRecord delays some calls of the probe record or their answers. Others arrive long after their sender has reconnected.
func (s *storm) delayRecord(t trip, calls []backend.Call) trip {
	isRecord := func(c backend.Call) bool { return strings.HasPrefix(c.Key, backend.ProbesPrefix) }
	if !s.delaysRecords || !slices.ContainsFunc(calls, isRecord) {
		return t
	}

	switch s.rand.IntN(10) {
	case 0:
		t.resets = true
		t.there = s.upTo(stormTTL)
	case 1, 2:
		t.there = s.upTo(stormTimeout)
	case 3, 4:
		t.back = s.upTo(stormTimeout)
	}
	return t
}

// abandonMaster moves the address to a promoted replica that lags. The old master keeps its connections and shows no silent
// replica, so only a probe takes its clients away.
func (s *storm) abandonMaster() {
	g := s.group
	replicated := g.servers[0].Snapshot()
	interleave.Sleep(s.upTo(stormTTL >> s.rand.IntN(8)))

	g.promote(replicated)
	s.startCaller(s.begin(s.setting()))
	interleave.Sleep(groupQuarantine + stormTTL)
	g.depose()
}

// observeProbe runs after every batch, whose connection was dialed at began. It records a probe that the server has passed.
func (s *storm) observeProbe(began time.Time, calls []backend.Call, b *batch) {
	isProbe := calls[0].Op == backend.Identify || calls[0].Op == backend.Hello
	if s.group == nil || b.err != nil || !isProbe || b.replies[0].Code != backend.OK {
		return
	}

	r := &b.replies[0]
	if r.Master && began.After(s.probed[r.Facts.RunID]) {
		s.probed[r.Facts.RunID] = began
	}
}

// checkRecord is the schedule's Bracketer, whose receiver reads a probe record. It requires that the record dates no
// confirmation later than the start of a probe that the server has passed. No process of these storms has a skewed clock.
func (s *storm) checkRecord(receiver any) (end func()) {
	state := receiver.(*trust.State)
	_, before := locktest.ConfirmationOf(state)

	return func() {
		server, began := locktest.ConfirmationOf(state)
		if began == before {
			return
		}

		s.recordsConfirming[server]++
		if late := time.Unix(0, int64(began.Mono)).Sub(s.probed[server]); late > 0 {
			s.violated("a record has confirmed a master as of %v after the last probe that it has passed", late)
		}
	}
}
