package main

import (
	"cmp"
	"context"
	"io"
	"regexp"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestFleet stalls the TLS endpoint of a few Lockers.
func TestFleet(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	// A healthy Locker's only new connections are its probes. A probe is due after 2 s, but waits for the next call, which
	// may come a second later. So probes may be 3 s apart, and the healthy figures need longer than that.
	const healthySeconds = 4
	p := tiny()
	p.fleet = fleetPlan{processes: 4, keyBits: ecdsaBits, ramp: 1, settle: 1, healthy: healthySeconds, steady: 1, limit: 40}

	report, err := p.runFleet(t.Context(), regexp.MustCompile("endpoint/stall/redlock"))
	if err != nil {
		t.Fatal(err)
	}

	counted := []string{fleetGrants.about, fleetDials.about, fleetMasterClients.about, fleetPingP50.about, fleetDialsEach.about, fleetHealthySeconds.about}
	for _, r := range report.Rows {
		f := r.Figures[nameRedlock]
		if r.Metric == fleetCPURatio.about { // needs redsync's cell
			continue
		}
		if f.Error != "" {
			t.Errorf("%s: %s", r.Metric, f.Error)
		} else if slices.Contains(counted, r.Metric) && *f.Value <= 0 {
			t.Errorf("%s was not measured", r.Metric)
		}
	}
}

func TestFleetRecoveryIsTheLastSecondThatWasNotNormal(t *testing.T) {
	const steady, limit = 3, 10
	for name, c := range map[string]struct {
		hangs     []int // seconds in which the server answers nothing
		eventEnds time.Duration
		locks     int
		pings     int
		end       int
	}{
		"no outage":                 {end: steady},
		"a late grant is no grant":  {hangs: []int{0, 1, 2}, locks: 2, pings: 3, end: 3 + steady},
		"a relapse":                 {hangs: []int{0, 2, 3}, locks: 3, pings: 4, end: 4 + steady},
		"a recovery at the limit":   {hangs: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, locks: 9, pings: limit, end: limit + steady},
		"no recovery":               {hangs: []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}, locks: limit + 1, pings: limit + 1, end: limit + 1},
		"the event outlasts a calm": {eventEnds: 5500 * time.Millisecond, end: 5 + steady},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(4)
				answer := func(ctx context.Context) error {
					for second := int(time.Since(f.began) / time.Second); slices.Contains(c.hangs, second); second++ {
						f.await(ctx, second+1)
					}
					return ctx.Err()
				}
				client := remote{close: func() {}, acquire: func(ctx context.Context, _ string) (func() error, error) {
					return func() error { return nil }, answer(ctx)
				}}

				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer cancel()
				running.Go(func() { f.runPings(ctx, answer) })
				for i := range f.size {
					running.Go(func() { f.runProcess(ctx, i, 0, func() (remote, error) { return client, nil }) })
				}

				end := f.awaitNormal(ctx, 0, steady, limit, func() bool { return time.Since(f.began) >= c.eventEnds })
				if locks, pings := f.recovery(0, end); locks != c.locks || pings != c.pings || end != c.end {
					t.Errorf("locks after %d s, PING after %d s, watched for %d s", locks, pings, end)
				}
			})
		})
	}
}

// Only a large fleet in the endpoint's stall is measured for a minute, and both libraries are measured alike.
func TestFleetSizes(t *testing.T) {
	for name, c := range map[string]struct {
		scenario                    string
		lockers, processes, healthy int
	}{
		"the endpoint's stall":    {scenario: "endpoint/stall", processes: 1600, healthy: 60},
		"the endpoint's failover": {scenario: "endpoint/failover", processes: 800, healthy: 6},
		"Sentinel":                {scenario: "Sentinel/stall", processes: 800, healthy: 6},
		"a Cluster":               {scenario: "Cluster/stall", processes: 400, healthy: 6},
		"fewer lockers":           {scenario: "endpoint/stall", lockers: 20, processes: 20, healthy: 6},
		"more lockers":            {scenario: "endpoint/stall", lockers: 3200, processes: 3200, healthy: 60},
	} {
		t.Run(name, func(t *testing.T) {
			p := tiny()
			p.fleet.processes = c.lockers

			cells := p.fleetCells(regexp.MustCompile(c.scenario))

			if len(cells) != 2 {
				t.Fatalf("%d cells", len(cells))
			}
			for _, cell := range cells {
				if cell.processes != c.processes || cell.healthy != c.healthy {
					t.Errorf("%s: %d processes, healthy for %d s", cell.id(), cell.processes, cell.healthy)
				}
			}
		})
	}
}

// fleetVerdict returns the verdict of a row. The cells are those of one scenario.
func fleetVerdict(p *plan, cells []*fleetCell, m fleetMetric) string {
	rows := p.fleetReport(cells, time.Now()).Rows
	return rows[slices.IndexFunc(rows, func(r *row) bool { return r.Metric == m.about })].verdict()
}

// The target for a fleet's recovery is reached at its bound and missed a second later. A small fleet gets no verdict.
func TestFleetTarget(t *testing.T) {
	for name, c := range map[string]struct {
		event              event
		metric             fleetMetric
		processes, seconds int
		want               string
	}{
		"locks in time":             {event: stall, metric: fleetLocksBack, seconds: 5, want: "yes"},
		"locks too late":            {event: stall, metric: fleetLocksBack, seconds: 6, want: "no"},
		"never":                     {event: stall, metric: fleetLocksBack, seconds: 41, want: "no"},
		"PING in time":              {event: stall, metric: fleetPingBack, seconds: 5, want: "yes"},
		"PING too late":             {event: stall, metric: fleetPingBack, seconds: 6, want: "no"},
		"a small fleet":             {event: stall, metric: fleetLocksBack, processes: 800, seconds: 1},
		"failover: PING in time":    {event: failover, metric: fleetPingBack, seconds: 15, want: "yes"},
		"failover: PING too late":   {event: failover, metric: fleetPingBack, seconds: 16, want: "no"},
		"failover: locks have none": {event: failover, metric: fleetLocksBack, seconds: 30},
	} {
		t.Run(name, func(t *testing.T) {
			p := tiny()
			p.fleet.processes = c.processes
			cells := p.fleetCells(regexp.MustCompile("endpoint/" + c.event.name + "/redlock"))
			cells[0].setRecovery(c.metric, c.seconds, p.fleet.limit, context.DeadlineExceeded)

			if got := fleetVerdict(&p, cells, c.metric); got != c.want {
				t.Errorf("reached: %q, want %q", got, c.want)
			}
		})
	}
}

// Each healthy target is reached at its bound and missed beyond it. The costs of a fleet that is not healthy reach none.
func TestFleetHealthyTargets(t *testing.T) {
	// second is what a cell measured. A nil *second is a cell that could not be played.
	type second struct {
		grants, pongs int
		dials, cpu    float64
	}
	const grants, pongs = 1520, 19 // 95 % of those that are due
	atBounds := &second{grants, pongs, 100, 30}
	peer := &second{grants, pongs, 0, 20}
	metrics := [...]fleetMetric{fleetMissedGrants, fleetMissedPings, fleetDials, fleetCPURatio}

	for name, c := range map[string]struct {
		run          string
		ours, theirs *second
		want         [len(metrics)]string
	}{
		"at the bounds":          {ours: atBounds, theirs: peer, want: [...]string{"yes", "yes", "yes", "yes"}},
		"too few grants":         {ours: &second{grants - 1, pongs, 0, 1}, theirs: peer, want: [...]string{"no", "yes", "no", "no"}},
		"too few PINGs":          {ours: &second{grants, pongs - 1, 100, 30}, theirs: peer, want: [...]string{"yes", "no", "yes", "yes"}},
		"too many connections":   {ours: &second{grants, pongs, 101, 30}, theirs: peer, want: [...]string{"yes", "yes", "no", "yes"}},
		"too much CPU":           {ours: &second{grants, pongs, 100, 31}, theirs: peer, want: [...]string{"yes", "yes", "yes", "no"}},
		"not played":             {theirs: peer, want: [...]string{"no", "no", "no", "no"}},
		"redsync is not healthy": {ours: atBounds, theirs: &second{cpu: 100}, want: [...]string{"yes", "yes", "yes", "no"}},
		"redsync is not played":  {ours: atBounds, want: [...]string{"yes", "yes", "yes", "no"}},
		"redsync takes no CPU":   {ours: &second{grants, pongs, 0, 0}, theirs: &second{grants, pongs, 0, 0}, want: [...]string{"yes", "yes", "yes", "no"}},
		"redsync is left out":    {run: "endpoint/stall/redlock", ours: atBounds, want: [...]string{"yes", "yes", "yes", ""}},
	} {
		t.Run(name, func(t *testing.T) {
			p := tiny()
			cells := p.fleetCells(regexp.MustCompile(cmp.Or(c.run, "endpoint/stall")))
			for i, s := range []*second{c.ours, c.theirs} {
				if s == nil {
					continue
				}
				f := newFleet(largeSize)
				f.grants.counts = map[int]int{0: s.grants}
				f.pongs.counts = map[int]int{0: s.pongs}
				cells[i].set(fleetDials, s.dials)
				cells[i].set(fleetMasterCPU, s.cpu)
				if err := cells[i].judgeHealth(f, 0, 1); (err == nil) != (s.grants >= grants) {
					t.Errorf("%d grants: %v", s.grants, err)
				}
			}

			for i, m := range metrics {
				if got := fleetVerdict(&p, cells, m); got != c.want[i] {
					t.Errorf("%s: reached %q, want %q", m.about, got, c.want[i])
				}
			}
		})
	}
}

func TestFleetRejectsBadInput(t *testing.T) {
	for _, c := range []struct {
		flag, value string
		code        int
	}{{"-lockers", "-1", 2}, {"-keybits", "1024", 2}, {"-run", "no such cell", 1}} {
		if code := run(t.Context(), []string{"-fleet", c.flag, c.value}, io.Discard, io.Discard); code != c.code {
			t.Errorf("%s %s: exit code %d", c.flag, c.value, code)
		}
	}
}
