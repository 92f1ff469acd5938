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
	var rows []*row
	for _, processes := range n.crowds {
		metric := fmt.Sprintf("%d processes, one lock: ", processes)
		rows = append(rows,
			n.row(id, metric+"release to next holder, mean", unitTrips, new(2.2)),
			n.row(id, metric+"grants out of order", "%", new(0.0)),
			n.row(id, metric+"commands for a grant", unitCount, nil),
			n.row(id, metric+"those, polls apart", unitCount, nil))
	}
	rows = append(rows, n.row(id, fmt.Sprintf("commands for a grant, polls apart: %d against %d processes", n.crowds[1], n.crowds[0]), unitFactor, new(2.0)))
	n.heavy = append(n.heavy, n.tasks([]string{nameRedlock, nameRedsync}, rows, func(ctx context.Context, impl string) ([]float64, error) {
		var got [2]hotCost
		for i, processes := range n.crowds { // in turns: connecting the large crowd would slow the small one down
			var err error
			if got[i], err = n.hotLock(ctx, impl, processes); err != nil {
				return nil, err
			}
		}
		var values []float64
		for _, c := range got {
			values = append(values, n.trips(c.idle)/c.grants, 100*c.overtook/c.grants, c.commands/c.grants, c.pollsApart())
		}
		return append(values, got[1].pollsApart()/got[0].pollsApart()), nil
	})...)
}

// hotCost is what some grants of one lock took in all.
type hotCost struct {
	traffic
	grants, overtook float64
	idle             time.Duration // from the call of a release to the return of the next acquire
}

func (c hotCost) pollsApart() float64 { return (c.commands - c.polls) / c.grants }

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
func (n *network) hotLock(ctx context.Context, impl string, processes int) (cost hotCost, err error) {
	r, err := n.at[kindPlain].route(ctx, n.rtt)
	if err != nil {
		return cost, err
	}
	defer r.close()
	for _, l := range r.links { // with equal delays all nodes would see callers in the same order, and no vote would split
		l.jitter.Store(true)
	}
	var clients []remote
	defer func() { _ = each(len(clients), func(i int) error { clients[i].close(); return nil }) }()
	for range processes + 1 {
		c, err := remotes[impl](r, settings{option: crowdTimeout})
		if err != nil {
			return cost, err
		}
		clients = append(clients, c)
	}
	// This only connects them. A call may time out while hundreds do so at once.
	_ = each(len(clients), func(i int) error { _, _ = n.pair(ctx, clients[i], 0); return nil })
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
	before := r.totals()
	err = h.awaitGrant(ctx, 2*n.limit) // so that a release is counted, even if the machine stalls for the whole pause
	pause(ctx, time.Duration(3*n.window)*n.rtt)
	err = cmp.Or(err, h.awaitGrant(ctx, 2*n.limit))
	cost = h.takeCost()
	cost.traffic = r.since(before)
	return cost, err
}
