package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// networkPlan is how much the network section measures.
type networkPlan struct {
	impls        []string
	etcd         string        // the path of the server; "" if there is none
	rtt          time.Duration // the round trip of the links
	callers      int           // in N1 and N5
	crowds       [2]int        // processes that want one lock in N8 and in the sale
	permits      int           // of a semaphore
	waiters      int           // callers of one process in N11
	warm, window int           // round trips before callers count, and in which they do
	repeats      int           // of what is over in an instant; the median counts
	rest         time.Duration // after which a client is idle, and for how long N7 then counts
	span         time.Duration // in which N11 counts at a time; at most half a lease
	limit        time.Duration // of a lock and its release, after which they have failed
	buyers       int           // in a cell of the sale
	saleLimit    time.Duration // of a cell of the sale
}

func newNetworkPlan() networkPlan {
	return networkPlan{
		impls: []string{nameRedlock, nameRedsync, nameRedsync15ms, nameRedsync1500ms, nameRedislock, nameRueidislock, nameEtcd},
		rtt:   40 * time.Millisecond, callers: 64, warm: 25, window: 50, repeats: 3,
		rest: 15 * time.Second, span: 5 * time.Second, limit: 5 * time.Second,
		crowds: [2]int{20, 200}, permits: 100, waiters: 100, buyers: 2000, saleLimit: 10 * time.Second,
	}
}

// onRedis are the implementations for the rows in which no caller waits.
var onRedis = []string{nameRedlock, nameRedsync, nameRedislock, nameRueidislock}

// task is one measurement of one implementation.
type task func(ctx context.Context)

// network is one run of the network section. Its scenarios first add their rows, which fixes
// the order of the table, and the tasks that fill them.
type network struct {
	networkPlan
	at    map[kind]*deployment
	rows  []*row
	locks atomic.Int64

	// Tasks are grouped by the CPU that they take, so that none is timed beside much of another's work.
	idle  []task // mostly asleep: beside the light ones and N1
	light []task // single callers, side by side
	busy  []task // N1, one task at a time
	heavy []task // many callers, one task at a time
}

// networkScenario is some rows of the network table.
type networkScenario struct {
	id  string
	add func(n *network, id string)
}

func networkScenarios() []networkScenario {
	return []networkScenario{
		{"N0", (*network).addBaseline},
		{"N1", (*network).addLatency},
		{"N2", (*network).addBurst},
		{"N3", (*network).addShortJob},
		{"N5", (*network).addConnections},
		{"N7", (*network).addIdle},
		{"N8", (*network).addHotLock},
		{"N11", (*network).addWaiters},
	}
}

// runNetwork runs the network scenarios that only matches, and returns nil if there is none.
// A client that fails is no error: its rows say so.
func (p *plan) runNetwork(ctx context.Context, only *regexp.Regexp) (*networkReport, error) {
	list := slices.DeleteFunc(networkScenarios(), func(s networkScenario) bool { return !only.MatchString(s.id) })
	n := &network{networkPlan: p.network}
	if len(list) == 0 || len(n.impls) == 0 || p.nodes > 0 {
		return nil, nil //nolint:nilnil // nothing was asked for
	}
	fmt.Fprintf(p.progress, "N: over links with a round trip of %v …\n", n.rtt)
	start := time.Now()
	at, stop, err := n.startDeployments(ctx, kindPlain, kindTLS, kindSentinel, kindCluster, kindEtcd)
	if err != nil {
		return nil, err
	}
	defer stop()
	n.at = at
	for _, s := range list {
		s.add(n, s.id)
	}
	var idle sync.WaitGroup
	idle.Go(func() { together(ctx, n.idle) })
	together(ctx, n.light)
	inTurn(ctx, n.busy)
	idle.Wait()
	inTurn(ctx, n.heavy)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return n.report(fmt.Sprint("Over a network: links with a round trip (RTT) of ", n.rtt), start), nil
}

func inTurn(ctx context.Context, tasks []task) {
	for _, t := range tasks {
		t(ctx)
	}
}

func together(ctx context.Context, tasks []task) {
	var wg sync.WaitGroup
	for _, t := range tasks {
		wg.Go(func() { t(ctx) })
	}
	wg.Wait()
}

func (n *network) row(id, metric, unit string, target *float64) *row {
	r := &row{Scenario: id, Metric: metric, Unit: unit, Target: target, Figures: make(map[string]*figure)}
	n.rows = append(n.rows, r)
	return r
}

// measurement returns one value for each of its rows, or none; with both values and an error, some calls failed.
type measurement func(ctx context.Context, impl string) ([]float64, error)

// tasks returns a task for each of impls that this run includes, which puts the values of m into rows.
func (n *network) tasks(impls []string, rows []*row, m measurement) (all []task) {
	for _, impl := range impls {
		if !slices.Contains(n.impls, impl) {
			continue
		}
		figures := make([]figure, len(rows))
		for i, r := range rows {
			r.Figures[impl] = &figures[i]
		}
		all = append(all, func(ctx context.Context) {
			values, err := []float64(nil), errNoEtcd
			if impl != nameEtcd || n.etcd != "" {
				values, err = m(ctx, impl)
			}
			for i := range figures {
				if i < len(values) {
					figures[i].Value = &values[i]
				}
				if err != nil {
					figures[i].Error = err.Error()
				}
			}
		})
	}
	return all
}

// connect opens a client with links of its own. done closes both.
func connect(ctx context.Context, impl string, d *deployment, s settings, rtts ...time.Duration) (c remote, r *route, done func(), err error) {
	r, err = d.route(ctx, rtts...)
	if err != nil {
		return c, nil, nil, err
	}
	c, err = remotes[impl](r, s)
	if err != nil {
		r.close()
		return c, nil, nil, err
	}
	return c, r, func() { c.close(); r.close() }, nil
}

// home returns the deployment on which an implementation runs unless a row names another.
func (n *network) home(impl string) *deployment {
	if impl == nameEtcd {
		return n.at[kindEtcd]
	}
	return n.at[kindPlain]
}

// processes opens clients that stand for processes, and connects them. They share a route, but no connection.
func (n *network) processes(ctx context.Context, impl string, count int, rtt, ttl time.Duration) (all []remote, r *route, done func(), err error) {
	r, err = n.home(impl).route(ctx, rtt)
	if err != nil {
		return nil, nil, nil, err
	}
	clients := make([]remote, count)
	done = func() {
		_ = each(count, func(i int) error {
			if clients[i].close != nil {
				clients[i].close()
			}
			return nil
		})
		r.close()
	}
	if err := each(count, func(i int) error {
		c, err := remotes[impl](r, settings{option: crowdTimeout, ttl: ttl})
		clients[i] = c
		if err == nil {
			_, _ = n.pair(ctx, c, 0) // it may time out while hundreds connect
		}
		return err
	}); err != nil {
		done()
		return nil, nil, nil, err
	}
	return clients, r, done, nil
}

// fresh is the name of a lock that nobody has held.
func (n *network) fresh() string { return "N-" + strconv.FormatInt(n.locks.Add(1), 10) }

// timing is the latency of an acquire and of its release.
type timing struct{ acquire, release time.Duration }

// pair acquires a lock that nobody has held, holds it for a time, and releases it.
func (n *network) pair(ctx context.Context, c remote, hold time.Duration) (t timing, err error) {
	ctx, cancel := context.WithTimeout(ctx, n.limit+hold)
	defer cancel()
	name := n.fresh()
	start := time.Now()
	release, err := c.acquire(ctx, name)
	if err != nil {
		return t, err
	}
	t.acquire = time.Since(start)
	pause(ctx, hold)
	start = time.Now()
	err = release()
	t.release = time.Since(start)
	return t, err
}

// trips is a time in round trips.
func (n *network) trips(d time.Duration) float64 { return float64(d) / float64(n.rtt) }

// quantile is the p-th quantile in round trips.
func (n *network) quantile(took []time.Duration, p float64) float64 {
	return micros(took, p) * n.trips(time.Microsecond)
}
