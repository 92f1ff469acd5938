package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// saleHold is the time between a buyer's read of the stock and its write.
const saleHold = time.Millisecond

var errOversold = errors.New("oversold")

// runSale is "bench -sale". Cells run one at a time, and only selects them by names such as 40ms/200. It fails if this library oversells.
func (p *plan) runSale(ctx context.Context, only *regexp.Regexp) (*networkReport, error) {
	n, start := &network{networkPlan: p.network}, time.Now()
	at, stop, err := n.startDeployments(ctx, kindPlain, kindEtcd)
	if err != nil {
		return nil, err
	}
	defer stop()
	n.at = at
	impls := []string{nameRedlock, nameRedsync, nameRedsync1500ms, nameRueidislock, nameEtcd}
	var oversold error
	for _, rtt := range []time.Duration{time.Millisecond, n.rtt} {
		for _, processes := range n.crowds {
			id := fmt.Sprintf("%v/%d", rtt, processes)
			if !only.MatchString(id) {
				continue
			}
			inTurn(ctx, n.tasks(impls, n.saleRows(id), func(ctx context.Context, impl string) ([]float64, error) {
				fmt.Fprintf(p.progress, "sale %s: %s …\n", id, impl)
				values, err := n.saleCell(ctx, impl, rtt, processes)
				if impl == nameRedlock && errors.Is(err, errOversold) {
					oversold = fmt.Errorf("sale %s: %s: %w", id, impl, err)
				}
				return values, err
			}))
		}
	}
	title := fmt.Sprintf("The sale, by round trip/processes: %d buyers, a hold of %v, at most %v for a cell", n.buyers, saleHold, n.saleLimit)
	return n.report(title, start), cmp.Or(ctx.Err(), oversold)
}

func (n *network) saleRows(id string) []*row {
	rows := []*row{
		n.row(id, "sales", unitPerSecond, nil),
		n.row(id, "longest wait", unitSeconds, nil),
		n.row(id, "buyers served", unitCount, nil),
		n.row(id, "oversold", unitCount, new(0.0)),
		n.row(id, "CPU of clients and links", "cores", nil),
		n.row(id, "CPU of servers", "cores", nil),
		n.row(id, "a bare PING meanwhile, p50", "ms", nil),
	}
	rows[0].more = true
	for _, r := range rows[1:] { // the longest wait is that of the last buyer, so the sales rank it
		r.unranked = true
	}
	return rows
}

// oneAtATime puts a local mutex in front of a client, so that a process has only one caller at the servers.
func oneAtATime(c remote) remote {
	turn := make(chan bool, 1)
	return remote{func(ctx context.Context, name string) (func() error, error) {
		select {
		case turn <- true:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		release, err := c.acquire(ctx, name)
		if err != nil {
			<-turn
			return nil, err
		}
		return func() error {
			defer func() { <-turn }()
			return release()
		}, nil
	}, c.close}
}

// saleCell returns the values of saleRows.
func (n *network) saleCell(ctx context.Context, impl string, rtt time.Duration, processes int) ([]float64, error) {
	clients, r, done, err := n.processes(ctx, impl, processes, rtt, lease)
	if err != nil {
		return nil, err
	}
	defer done()
	for _, l := range r.links { // with equal delays all nodes would see callers in the same order, and no vote would split
		l.jitter.Store(true)
	}
	shops := slices.Clone(clients)
	if impl != nameRedlock && impl != nameRueidislock { // these two queue the callers of a process themselves
		for i, c := range clients {
			shops[i] = oneAtATime(c)
		}
	}
	var over atomic.Bool
	var pings []time.Duration
	var pingErr error
	var sampler sync.WaitGroup
	sampler.Go(func() {
		pings, pingErr = n.pings(ctx, rtt, 50*time.Millisecond, func(int) bool { return !over.Load() })
	})
	own, servers := cpuTime(), r.cpuTime()
	s := &sale{name: n.fresh(), buyers: n.buyers}
	s.run(ctx, shops, n.saleLimit, func() {
		own, servers = cpuTime()-own, r.cpuTime()-servers
		over.Store(true)
	})
	sampler.Wait()
	seconds := s.took.Seconds()
	return []float64{
		float64(s.sold.Load()) / seconds, s.longest.Seconds(), float64(s.sold.Load()), float64(s.oversold()),
		own.Seconds() / seconds, servers.Seconds() / seconds, micros(pings, 0.5) / 1000,
	}, errors.Join(s.err, pingErr)
}

// sale is one product, with an item in stock for each buyer. The stock is in memory, so that only the lock is measured.
type sale struct {
	name        string
	buyers      int
	stock, sold atomic.Int64

	took, longest time.Duration
	err           error
}

// oversold counts the sales that the stock does not show: two holders read the same number.
func (s *sale) oversold() int64 { return s.sold.Load() + s.stock.Load() - int64(s.buyers) }

// run starts all buyers at once, and calls ended when they are served or the limit has passed, before those who still wait give up.
func (s *sale) run(ctx context.Context, shops []remote, limit time.Duration, ended func()) {
	ctx, cancel := context.WithCancel(ctx) // no deadline, because rueidislock would shorten its leases to it
	defer cancel()
	s.stock.Store(int64(s.buyers))
	waits, errs := make([]time.Duration, s.buyers), make([]error, s.buyers)
	var wg sync.WaitGroup
	start, served := time.Now(), make(chan bool)
	for i := range s.buyers {
		wg.Go(func() { waits[i], errs[i] = s.buy(ctx, shops[i%len(shops)], start) })
	}
	go func() { wg.Wait(); close(served) }()
	select {
	case <-served:
	case <-time.After(limit):
	}
	s.took = time.Since(start)
	ended()
	cancel()
	<-served
	s.longest, s.err = min(slices.Max(waits), s.took), cmp.Or(errs...)
	if s.oversold() > 0 {
		s.err = errors.Join(errOversold, s.err)
	}
}

// buy returns how long the buyer waited for the lock. The end of ctx is no error.
func (s *sale) buy(ctx context.Context, shop remote, start time.Time) (wait time.Duration, err error) {
	release, err := shop.acquire(ctx, s.name)
	wait = time.Since(start)
	if err == nil {
		if left := s.stock.Load(); left > 0 && pause(ctx, saleHold) {
			s.stock.Store(left - 1)
			s.sold.Add(1)
		}
		err = release()
	}
	if ctx.Err() != nil {
		err = nil
	}
	return wait, err
}
