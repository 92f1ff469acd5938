package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// The units of the network table.
const (
	unitTrips     = "RTT"
	unitKB        = "KB"
	unitBytes     = "bytes/s"
	unitSeconds   = "s"
	unitCount     = ""
	unitPerSecond = "/s"
)

// addBaseline is what the links add to their nominal round trip: timers fire late.
func (n *network) addBaseline(id string) {
	rows := []*row{n.row(id, "baseline: a PING without any library, p50", unitTrips, nil)}
	n.light = append(n.light, n.tasks([]string{nameRedlock}, rows, func(ctx context.Context, _ string) ([]float64, error) {
		took, err := n.pings(ctx, n.rtt, 0, func(count int) bool { return count < n.warm })
		return []float64{n.quantile(took, 0.5)}, err
	})...)
}

// pings times PINGs over a link of their own, with a pause after each, for as long as more says so.
func (n *network) pings(ctx context.Context, rtt, gap time.Duration, more func(count int) bool) (took []time.Duration, err error) {
	r, err := n.at[kindPlain].route(ctx, rtt)
	if err != nil {
		return nil, err
	}
	defer r.close()
	conn, err := r.links[0].dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for pong := make([]byte, len("+PONG\r\n")); more(len(took)); pause(ctx, gap) {
		start := time.Now()
		if _, err := io.WriteString(conn, "PING\r\n"); err != nil {
			return nil, err
		}
		if _, err := io.ReadFull(conn, pong); err != nil {
			return nil, err
		}
		took = append(took, time.Since(start))
	}
	return took, nil
}

// addLatency measures Acquire and Release of free locks under many callers.
func (n *network) addLatency(id string) {
	ours, withRedsync := []string{nameRedlock}, []string{nameRedlock, nameRedsync}
	for _, v := range []struct {
		name  string
		impls []string
		s     settings
		dead  bool
	}{
		{"", append([]string{nameEtcd}, onRedis...), settings{pool: n.callers}, false},
		{", WithFencing", ours, settings{option: redlock.WithFencing()}, false},
		{", WithFair", ours, settings{option: redlock.WithFair()}, false},
		{", nearest node dead", withRedsync, settings{pool: n.callers, failFast: true}, true},
		{", TTL 30 s", withRedsync, settings{pool: n.callers, ttl: longLease}, false},
		{", package redsync", ours, settings{mutexes: true}, false},
		{", package redsync, expiry 30 s", ours, settings{mutexes: true, ttl: longLease}, false},
	} {
		var rows []*row
		for _, call := range []string{"Acquire", "Release"} {
			metric := fmt.Sprintf("%s, %d callers%s", call, n.callers, v.name)
			target := 1.1
			if v.s.mutexes && v.s.ttl == longLease && call == "Acquire" {
				target = 2.2 // a mutex relies on its whole expiry, and so waits until its keys are lengthened
			}
			rows = append(rows, n.row(id, metric+", p50", unitTrips, &target), n.row(id, metric+", p99", unitTrips, nil))
		}
		n.busy = append(n.busy, n.tasks(v.impls, rows, func(ctx context.Context, impl string) ([]float64, error) {
			return n.latency(ctx, impl, v.s, v.dead)
		})...)
	}
}

func (n *network) latency(ctx context.Context, impl string, s settings, dead bool) ([]float64, error) {
	rtts := []time.Duration{n.rtt}
	if dead { // the farthest node completes the quorum, so its round trip is the unit
		rtts = []time.Duration{n.rtt / 4, n.rtt / 2, n.rtt}
	}
	c, r, done, err := connect(ctx, impl, n.home(impl), s, rtts...)
	if err != nil {
		return nil, err
	}
	defer done()
	if _, err := n.pair(ctx, c, 0); err != nil {
		return nil, err
	}
	if dead {
		r.links[0].close()
	}
	var acquire, release []time.Duration
	err = n.load(ctx, c, n.callers, func(t timing) {
		acquire, release = append(acquire, t.acquire), append(release, t.release)
	})
	if len(acquire) == 0 {
		return nil, err
	}
	return []float64{n.quantile(acquire, 0.5), n.quantile(acquire, 0.99), n.quantile(release, 0.5), n.quantile(release, 0.99)}, err
}

// load runs callers, and passes each pair that began after the warm-up to count, one at a time.
// Callers rest and hold for random times: in step they would share batches as real ones do not.
func (n *network) load(ctx context.Context, c remote, callers int, count func(timing)) error {
	warm := time.Now().Add(time.Duration(n.warm) * n.rtt)
	end := warm.Add(time.Duration(n.window) * n.rtt)
	var mu sync.Mutex
	var pairs, failed int
	var first error
	caller := func(ctx context.Context) {
		// Each caller counts at least once, however slow the client is.
		for counts := false; (!counts || time.Now().Before(end)) && pause(ctx, rand.N(4*n.rtt)); {
			counts = time.Now().After(warm)
			t, err := n.pair(ctx, c, rand.N(2*n.rtt))
			if !counts {
				continue
			}
			mu.Lock()
			pairs++
			if err != nil {
				failed, first = failed+1, cmp.Or(first, err)
			} else {
				count(t)
			}
			mu.Unlock()
		}
	}
	together(ctx, slices.Repeat([]task{caller}, callers))
	if failed > 0 {
		return fmt.Errorf("%d of %d pairs failed, the first with: %w", failed, pairs, first)
	}
	return ctx.Err()
}

// burstCallers is how many callers come together in N2.
const burstCallers = 8

// addBurst measures callers that come together to a client that has served one caller, and then rested.
func (n *network) addBurst(id string) {
	rows := []*row{n.row(id, fmt.Sprintf("Acquire, slowest of %d callers after a rest", burstCallers), unitTrips, new(4.3))}
	n.idle = append(n.idle, n.tasks(onRedis, rows, func(ctx context.Context, impl string) ([]float64, error) {
		slowest, errs := make([]float64, n.repeats), make([]error, n.repeats)
		var wg sync.WaitGroup
		for i := range n.repeats { // clients rest side by side, but one pause of the machine must not hit all bursts
			wg.Go(func() { slowest[i], errs[i] = n.burst(ctx, impl, n.rest+time.Duration(i)*n.rest/15) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return nil, err
		}
		return []float64{median(slowest)}, nil
	})...)
}

func (n *network) burst(ctx context.Context, impl string, rest time.Duration) (slowest float64, err error) {
	c, _, done, err := connect(ctx, impl, n.at[kindPlain], settings{}, n.rtt)
	if err != nil {
		return 0, err
	}
	defer done()
	if _, err := n.pair(ctx, c, 0); err != nil {
		return 0, err
	}
	pause(ctx, rest)
	took, errs := make([]time.Duration, burstCallers), make([]error, burstCallers)
	var wg sync.WaitGroup
	for i := range burstCallers {
		wg.Go(func() {
			t, err := n.pair(ctx, c, 0)
			took[i], errs[i] = t.acquire, err
		})
	}
	wg.Wait()
	return n.trips(slices.Max(took)), cmp.Or(errs...)
}

// addShortJob measures a process that starts, locks once and ends.
func (n *network) addShortJob(id string) {
	for _, v := range []struct {
		name string
		d    *deployment
		lock *float64
	}{
		{"plain", n.at[kindPlain], new(4.2)},
		{"TLS", n.at[kindTLS], nil},
		{"Sentinel", n.at[kindSentinel], nil},
		{"Cluster by one address", n.at[kindCluster].oneAddress(), nil},
	} {
		rows := []*row{
			n.row(id, v.name+": New to the first lock", unitTrips, v.lock),
			n.row(id, v.name+": Close after its release", unitTrips, nil),
			n.row(id, v.name+": sent to a server for that", unitKB, nil),
		}
		n.light = append(n.light, n.tasks(onRedis, rows, func(ctx context.Context, impl string) ([]float64, error) {
			var lock, closing, sent []float64
			for range n.repeats {
				pause(ctx, rand.N(5*n.rtt)) // or all clients would start in the same instant, and wait for a core
				got, err := n.shortJob(ctx, impl, v.d)
				if err != nil {
					return nil, err
				}
				lock, closing, sent = append(lock, n.trips(got.lock)), append(closing, n.trips(got.closing)), append(sent, float64(got.sent)/1000)
			}
			return []float64{median(lock), median(closing), median(sent)}, nil
		})...)
	}
}

// jobCost is what a short job took.
type jobCost struct {
	lock, closing time.Duration
	sent          int64 // bytes, to the server that got the most
}

func (n *network) shortJob(ctx context.Context, impl string, d *deployment) (got jobCost, err error) {
	r, err := d.route(ctx, n.rtt)
	if err != nil {
		return got, err
	}
	defer r.close()
	start := time.Now()
	c, err := remotes[impl](r, settings{})
	if err != nil {
		return got, err
	}
	opening := time.Since(start)
	t, err := n.pair(ctx, c, 0)
	start = time.Now()
	c.close()
	got.lock, got.closing = opening+t.acquire, time.Since(start)
	pause(ctx, n.rtt) // for the links to read the last bytes
	got.sent = r.most(func(l *link) int64 { return l.sent.Load() })
	return got, err
}

// addConnections counts the most connections that one server has from a client under load.
func (n *network) addConnections(id string) {
	var tasks []task
	targets := map[kind]float64{kindPlain: 3, kindCluster: 1} // an address also has a probe and a spare
	for _, k := range []kind{kindPlain, kindCluster} {
		rows := []*row{n.row(id, fmt.Sprintf("%s: connections to a server, %d callers", k, n.callers), unitCount, new(targets[k]))}
		tasks = append(tasks, n.tasks(onRedis, rows, func(ctx context.Context, impl string) ([]float64, error) {
			c, r, done, err := connect(ctx, impl, n.at[k], settings{}, n.rtt)
			if err != nil {
				return nil, err
			}
			defer done()
			var most int64
			err = n.load(ctx, c, n.callers, func(timing) {
				most = max(most, r.most(func(l *link) int64 { return l.open.Load() }))
			})
			if most == 0 {
				return nil, err
			}
			return []float64{float64(most)}, err
		})...)
	}
	// Nothing is timed here, so these may share the cores with each other, but not with N1.
	n.heavy = append(n.heavy, func(ctx context.Context) { together(ctx, tasks) })
}

// addIdle counts what a client that has locked once still asks of a Sentinel group after a rest.
func (n *network) addIdle(id string) {
	rows := []*row{
		n.row(id, "Sentinel: new connections of an idle client", unitPerSecond, new(0.0)),
		n.row(id, "Sentinel: commands of an idle client", unitPerSecond, nil),
	}
	n.idle = append(n.idle, n.tasks(onRedis, rows, func(ctx context.Context, impl string) ([]float64, error) {
		c, r, done, err := connect(ctx, impl, n.at[kindSentinel], settings{}, n.rtt)
		if err != nil {
			return nil, err
		}
		defer done()
		if _, err := n.pair(ctx, c, 0); err != nil {
			return nil, err
		}
		pause(ctx, n.rest)
		before := r.totals()
		pause(ctx, n.rest)
		passed := r.since(before)
		return []float64{passed.opened / n.rest.Seconds(), passed.commands / n.rest.Seconds()}, nil
	})...)
}
