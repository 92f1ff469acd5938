package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// addHotLock measures processes of one caller each that want one lock again and again.
func (n *network) addHotLock(id string) {
	all := append([]string{nameRedsync15ms, nameRedsync1500ms}, onRedis...)
	for _, v := range []struct {
		name      string
		processes int
		impls     []string
		ttl       time.Duration
		target    float64
	}{
		{"", n.crowds[0], all, lease, 2.2},
		{"", n.crowds[1], all, lease, 2.2},
		{" with a TTL of 30 s", n.crowds[0], []string{nameRedlock, nameRedsync, nameRedsync15ms}, longLease, 2.3},
	} {
		metric := fmt.Sprintf("%d processes, one lock%s: ", v.processes, v.name)
		rows := []*row{
			n.row(id, metric+"release to next holder, mean", unitTrips, &v.target),
			n.row(id, metric+"grants out of order", "%", nil),
			n.row(id, metric+"commands for a grant", unitCount, nil),
			n.row(id, metric+"those, polls apart", unitCount, nil),
			n.row(id, metric+"CPU of clients and links", "cores", nil),
		}
		rows[3].unranked, rows[4].unranked = true, true
		n.heavy = append(n.heavy, n.tasks(v.impls, rows, func(ctx context.Context, impl string) ([]float64, error) {
			c, err := n.hotLock(ctx, impl, v.processes, v.ttl)
			if err != nil {
				return nil, err
			}
			return []float64{n.trips(c.idle) / c.grants, 100 * c.overtook / c.grants, c.commands / c.grants, (c.commands - c.polls) / c.grants, c.cores}, nil
		})...)
	}
}

// hotCost is what some grants of one lock took in all.
type hotCost struct {
	traffic
	grants, overtook float64
	cores            float64       // that this process kept busy
	idle             time.Duration // from the call of a release to the return of the next acquire
}

// hotLock is the record of one lock that many processes want.
type hotLock struct {
	slack   time.Duration // processes that came within this time of each other have no order
	granted chan struct{} // tells whoever is listening of a grant

	mu       sync.Mutex
	waiting  map[int]time.Time // by process, since when
	released time.Time
	cost     hotCost
}

// overtakes reports whether another process has waited for longer than this one.
func (h *hotLock) overtakes(process int) bool {
	for _, since := range h.waiting {
		if h.waiting[process].Sub(since) > h.slack {
			return true
		}
	}
	return false
}

func (h *hotLock) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// want acquires, holds and releases the lock until ctx ends. A process whose call gives up has still been waiting.
func (h *hotLock) want(ctx context.Context, process int, c remote, name string, hold time.Duration) {
	for ctx.Err() == nil {
		h.locked(func() { h.waiting[process] = cmp.Or(h.waiting[process], time.Now()) })
		release, err := c.acquire(ctx, name)
		if err != nil {
			continue
		}
		h.locked(func() {
			h.cost.grants++
			h.cost.idle += time.Since(h.released)
			if h.overtakes(process) {
				h.cost.overtook++
			}
			delete(h.waiting, process)
			select {
			case h.granted <- struct{}{}:
			default:
			}
		})
		pause(ctx, hold)
		h.locked(func() { h.released = time.Now() })
		_ = release() // a failure shows in the gap
	}
}

// awaitGrant waits for the next grant.
func (h *hotLock) awaitGrant(ctx context.Context, limit time.Duration) error {
	select {
	case <-h.granted:
		return nil
	case <-time.After(limit):
		return fmt.Errorf("nobody acquired the lock for %v", limit)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// takeCost returns the cost since the last call.
func (h *hotLock) takeCost() (cost hotCost) {
	h.locked(func() { cost, h.cost = h.cost, hotCost{} })
	return cost
}

// hotLock lets the processes arrive while one more holds the lock: at a free lock split votes would blur their order.
// After a warm-up it counts from one grant to another, so that no gap is cut off.
func (n *network) hotLock(ctx context.Context, impl string, processes int, ttl time.Duration) (cost hotCost, err error) {
	clients, r, done, err := n.processes(ctx, impl, processes+1, n.rtt, ttl)
	if err != nil {
		return cost, err
	}
	defer done()
	for _, l := range r.links { // with equal delays all nodes would see callers in the same order, and no vote would split
		l.jitter.Store(true)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	h := &hotLock{slack: 2 * n.rtt, granted: make(chan struct{}), waiting: make(map[int]time.Time), released: time.Now()}
	name, warm := n.fresh(), time.Duration(n.warm)*n.rtt
	release, err := clients[processes].acquire(ctx, name)
	if err != nil {
		return cost, err
	}
	for i, c := range clients[:processes] {
		wg.Go(func() {
			pause(ctx, rand.N(warm))
			h.want(ctx, i, c, name, n.rtt)
		})
	}
	pause(ctx, warm)
	_ = release()
	pause(ctx, warm)
	if err := h.awaitGrant(ctx, 2*n.limit); err != nil {
		return cost, err
	}
	h.takeCost()
	before, cpu, start := r.totals(), cpuTime(), time.Now()
	err = h.awaitGrant(ctx, 2*n.limit) // so that a release is counted, even if the machine stalls for the whole pause
	pause(ctx, time.Duration(3*n.window)*n.rtt)
	err = cmp.Or(err, h.awaitGrant(ctx, 2*n.limit))
	cost = h.takeCost()
	cost.traffic, cost.cores = r.since(before), (cpuTime()-cpu).Seconds()/time.Since(start).Seconds()
	return cost, err
}
