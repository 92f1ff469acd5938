package main

import (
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

	counted := []string{fleetGrants.about, fleetDials.about, fleetMasterClients.about, fleetPingP50.about, fleetDialsEach.about}
	for _, r := range report.Rows {
		f := r.Figures[nameRedlock]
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

// The target for a fleet's recovery is reached at 15 s and missed from 16 s on. A small fleet gets no verdict.
func TestFleetTarget(t *testing.T) {
	for name, c := range map[string]struct {
		processes, seconds int
		want               string
	}{
		"in time":       {seconds: 15, want: "yes"},
		"too late":      {seconds: 16, want: "no"},
		"never":         {seconds: 41, want: "no"},
		"a small fleet": {processes: 50, seconds: 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := tiny()
			p.fleet.processes = c.processes
			cells := p.fleetCells(regexp.MustCompile("endpoint/stall/redlock"))
			cells[0].setRecovery(fleetLocksBack, c.seconds, p.fleet.limit, context.DeadlineExceeded)

			rows := p.fleetReport(cells, time.Now()).Rows
			i := slices.IndexFunc(rows, func(r *row) bool { return r.Metric == fleetLocksBack.about })
			if got := rows[i].verdict(); got != c.want {
				t.Errorf("reached: %q, want %q", got, c.want)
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
