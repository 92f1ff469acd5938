package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This file plays the cells of "bench -fleet", one at a time and each on servers of its own. fleet_report.go has their rows.

const (
	stallSeconds      = 2
	quarantineSeconds = 24 // after a failover, with default settings
	settleLimit       = 20 // seconds in which a new fleet must become normal
)

// fleetPlan is how much "bench -fleet" measures. Its times are whole seconds.
type fleetPlan struct {
	processes int // 0 is each cell's usualSize
	keyBits   int // 0 is without TLS
	ramp      int // in which the processes start; even, so that a Locker's probes, 2 s apart, are spread evenly
	settle    int // normal seconds before the healthy figures are taken
	healthy   int // in which they are taken
	long      int // replaces healthy for a large fleet in largeScenario
	steady    int // normal seconds that end a cell
	limit     int // after which a cell gives up, beyond the quarantine
}

func newFleetPlan() fleetPlan {
	return fleetPlan{keyBits: leastRSABits, ramp: 4, settle: 2, healthy: 6, long: 60, steady: 5, limit: 40}
}

// fleetSizes are the processes on each kind of deployment. While healthy, they and their servers fit two cores.
var fleetSizes = map[kind]int{kindEndpoint: 800, kindSentinel: 800, kindCluster: 400}

// One scenario has a larger fleet, and shows what that fleet costs a healthy master.
const (
	largeScenario = "endpoint/stall"
	largeSize     = 1600
)

// event is what happens to a master.
type event struct {
	name       string
	strike     func(*site, context.Context) error
	lasts      int // seconds after which the time of the recovery begins
	quarantine int // seconds
}

var (
	stall    = event{name: "stall", strike: (*site).stall, lasts: stallSeconds}
	failover = event{name: "failover", strike: (*site).failOver, quarantine: quarantineSeconds}
)

// fleetCell is one implementation's fleet, on one deployment and through one event.
type fleetCell struct {
	fleetPlan
	kind    kind
	event   event
	impl    string
	figures map[fleetMetric]*figure
}

func (c *fleetCell) scenario() string { return string(c.kind) + "/" + c.event.name }

func (c *fleetCell) id() string { return c.scenario() + "/" + c.impl }

// usualSize returns the cell's processes without -lockers.
func (c *fleetCell) usualSize() int {
	if c.scenario() == largeScenario {
		return largeSize
	}
	return fleetSizes[c.kind]
}

// fleetCells returns the cells whose ids match only, in the order of the table.
func (p *plan) fleetCells(only *regexp.Regexp) (cells []*fleetCell) {
	for _, k := range []kind{kindEndpoint, kindSentinel, kindCluster} {
		for _, e := range []event{stall, failover} {
			for _, impl := range []string{nameRedlock, nameRedsync} {
				c := &fleetCell{fleetPlan: p.fleet, kind: k, event: e, impl: impl, figures: make(map[fleetMetric]*figure)}
				c.processes = cmp.Or(c.processes, c.usualSize())
				// A large fleet's probes may be rare, so a few seconds could miss them. A trial with fewer -lockers stays short.
				if c.scenario() == largeScenario && c.processes >= largeSize {
					c.healthy = c.long
				}

				if only.MatchString(c.id()) && slices.Contains(p.network.impls, impl) {
					cells = append(cells, c)
				}
			}
		}
	}
	return cells
}

// runFleet plays the cells that only matches. A fleet that does not recover is no error: its rows say so.
// A cell that cannot be played is one, but the others are still played and reported.
func (p *plan) runFleet(ctx context.Context, only *regexp.Regexp) (*networkReport, error) {
	cells := p.fleetCells(only)
	if len(cells) == 0 {
		return nil, errors.New("-run and -impl select no cell; cells have names such as endpoint/stall/redlock and Cluster/failover/redsync")
	}

	start := time.Now()
	var errs []error
	for _, c := range cells {
		fmt.Fprintf(p.progress, "%s: %d processes …\n", c.id(), c.processes)
		err := c.play(ctx, p.progress)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.id(), err))
		}
	}
	return p.fleetReport(cells, start), errors.Join(errs...)
}

// play fills the cell's figures. After an error it has those that were measured until then.
func (c *fleetCell) play(ctx context.Context, progress io.Writer) error {
	start := time.Now()
	c.set(fleetProcesses, float64(c.processes))

	s := &site{kind: c.kind}
	defer s.close()
	if err := s.start(ctx, c.keyBits); err != nil {
		return err
	}
	if err := s.seal(ctx); err != nil {
		return err
	}

	f, stop := c.launch(ctx, s)
	defer stop()
	settled := f.awaitNormal(ctx, c.ramp, c.settle, settleLimit, func() bool { return true })
	// One more second has passed while the counts became final.
	first := settled + 1
	if err := c.measureHealth(ctx, s, f, first); err != nil {
		return err
	}

	struck := first + c.healthy + 1
	end, err := c.measureEvent(ctx, s, f, struck)
	fmt.Fprintf(progress, "  in each second from the event on\n    grants %v\n    PINGs %v\n    new connections %v\n  %.0f s\n",
		f.grants.between(struck, end), f.pongs.between(struck, end), f.dataDials.between(struck, end), time.Since(start).Seconds())
	return err
}

// launch starts the processes and the application.
func (c *fleetCell) launch(ctx context.Context, s *site) (f *fleet, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	f = newFleet(c.processes)
	var running sync.WaitGroup

	open := func() (remote, error) { return s.open(c.impl, f.countDial) }
	for i := range c.processes {
		running.Go(func() { f.runProcess(ctx, i, i%c.ramp, open) })
	}
	running.Go(func() {
		app := &application{site: s}
		defer app.close()
		f.runPings(ctx, app.ping)
	})

	return f, func() {
		cancel()
		running.Wait()
	}
}

// measureHealth takes the healthy figures from the second first on. It fails if too few calls succeed in that time,
// since a recovery could then not be told from the machine's own limit.
func (c *fleetCell) measureHealth(ctx context.Context, s *site, f *fleet, first int) error {
	end := first + c.healthy
	seconds := float64(c.healthy)

	f.await(ctx, first)
	cpuBefore := cpuTime()
	before, beforeErr := readUse(ctx, s.all)
	f.await(ctx, end)
	cpuUsed := cpuTime() - cpuBefore
	after, afterErr := readUse(ctx, s.all)
	if err := errors.Join(beforeErr, afterErr); err != nil {
		return err
	}

	busiest := func(servers []*fleetServer) (percent, clients float64) {
		for _, server := range servers {
			percent = max(percent, 100*(after[server].cpu-before[server].cpu)/seconds)
			clients = max(clients, after[server].clients)
		}
		return percent, clients
	}
	masterCPU, masterClients := busiest(s.masters)
	sentinelCPU, sentinelClients := busiest(s.sentinels)
	c.set(fleetMasterCPU, masterCPU)
	c.set(fleetMasterClients, masterClients)
	c.set(fleetSentinelCPU, sentinelCPU)
	c.set(fleetSentinelClients, sentinelClients)
	c.set(fleetOwnCPU, 100*cpuUsed.Seconds()/seconds)

	f.awaitCounts(ctx, end)
	c.set(fleetHealthySeconds, seconds)
	c.set(fleetDials, total(f.dataDials.between(first, end))/seconds)
	c.set(fleetSentinelDials, total(f.sentinelDials.between(first, end))/seconds)
	c.set(fleetPingP50, f.pingMillis(first, end, 0.5))
	c.set(fleetPingP99, f.pingMillis(first, end, 0.99))
	return c.judgeHealth(f, first, end)
}

// judgeHealth sets how many calls succeeded in the seconds from first to below end. If too few did, it returns an error,
// and adds that error to the fleet's costs: a fleet that gets no locks may well be cheap.
func (c *fleetCell) judgeHealth(f *fleet, first, end int) error {
	grants := f.grants.between(first, end)
	rate := total(grants) / float64(end-first)
	missed := percentMissed(grants, c.processes)
	c.set(fleetGrants, rate)
	c.set(fleetMissedGrants, missed)
	c.set(fleetMissedPings, percentMissed(f.pongs.between(first, end), pingsPerSecond))
	if missed <= mostMissed {
		return nil
	}

	err := f.explain(fmt.Sprintf("only %.0f of %d calls a second succeed before the event: use an idle machine, or fewer -lockers", rate, c.processes))
	c.figures[fleetDials].Error = err.Error()
	c.figures[fleetMasterCPU].Error = err.Error()
	return err
}

// measureEvent strikes at the second struck, and watches the recovery. It returns the first second that it has not watched.
func (c *fleetCell) measureEvent(ctx context.Context, s *site, f *fleet, struck int) (end int, err error) {
	striking, cancel := context.WithCancel(ctx)
	defer cancel()
	var over atomic.Bool
	result := make(chan error, 1)
	f.await(ctx, struck)
	go func() {
		result <- c.event.strike(s, striking)
		over.Store(true)
	}()

	// Locks on a Cluster outlive the crash of a master, so without over the cell could end before the promotion.
	first := struck + c.event.lasts
	limit := c.limit + c.event.quarantine
	end = f.awaitNormal(ctx, first, c.steady, limit, over.Load)
	cancel()
	if err := <-result; err != nil {
		return end, err
	}

	locks, pings := f.recovery(first, end)
	c.setRecovery(fleetLocksBack, locks, limit, f.explain(fmt.Sprintf("not normal after %d s", limit)))
	c.setRecovery(fleetPingBack, pings, limit, fmt.Errorf("not normal after %d s", limit))
	// A fleet can keep a stalled master busy until it is replaced, which then explains a long outage.
	c.set(fleetPromoted, float64(len(s.promoted(ctx))))

	data := f.dataDials.between(struck, end)
	sentinels := f.sentinelDials.between(struck, end)
	c.set(fleetWatched, float64(end-struck))
	c.set(fleetPeakDials, float64(slices.Max(data)))
	c.set(fleetPeakSentinelDials, float64(slices.Max(sentinels)))
	c.set(fleetDialsEach, total(data)/float64(c.processes))
	c.set(fleetSentinelDialsEach, total(sentinels)/float64(c.processes))
	return end, nil
}

func (c *fleetCell) set(m fleetMetric, value float64) { c.figures[m] = &figure{Value: &value} }

// setRecovery sets the time of a recovery. One beyond the limit shows as the limit, with tooLate as its error.
func (c *fleetCell) setRecovery(m fleetMetric, seconds, limit int, tooLate error) {
	c.set(m, float64(min(seconds, limit)))
	if seconds > limit {
		c.figures[m].Error = tooLate.Error()
	}
}
