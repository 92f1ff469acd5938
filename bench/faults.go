package main

import (
	"context"
	"fmt"
	"runtime"
	"time"
)

// runS4 stops one node of five, as a machine that hangs: its connections stay up and nothing answers.
// Every implementation has fresh servers in every turn.
func runS4(ctx context.Context, p *plan, n int) (*record, error) {
	r, makers := newRecord("S4", n), p.at(n, nameRedsync1ms)
	for round := range p.rounds {
		for i := range makers {
			m, pairs := makers[(i+round)%len(makers)], p.faulty
			if m.name == nameRedsync { // by default it waits for every node, so each pair costs its timeouts
				pairs = 1
				if !p.hung || round > 0 {
					continue
				}
			}
			before := runtime.NumGoroutine()
			if err := p.hang(ctx, r, m, round, pairs); err != nil {
				return r, err
			}
			if left := settled(2*time.Second, before, runtime.NumGoroutine) - before; left > 0 {
				r.problem("%s: %d goroutines are left after Close", m.name, left)
			}
		}
	}
	return r, nil
}

// hang measures pairs before and while a node hangs, resumes the node, and counts the keys that are left.
func (p *plan) hang(ctx context.Context, r *record, m maker, round, pairs int) error {
	srv, err := startServers(ctx, r.N)
	if err != nil {
		return err
	}
	defer func() { _ = srv.close() }()
	l, err := m.open(ctx, srv.addrs)
	if err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}
	defer l.close()
	fresh := &names{prefix: r.Scenario + "-" + m.name + "-"}
	measure := func(k int) (got sample) {
		sequence(ctx, l, fresh.take(k), true, &got)
		r.complain(m.name, &got)
		return got
	}
	measure(min(p.faulty, 100)) // warm-up
	fit := measure(p.faulty)
	r.add(mP50Fit, m.name, micros(fit.took, 0.5))
	r.add(mP99Fit, m.name, micros(fit.took, 0.99))
	before, hung := runtime.NumGoroutine(), srv.procs[round%r.N]
	hung.Stop()
	got := measure(pairs)
	r.add(mP50, m.name, micros(got.took, 0.5))
	r.add(mP99, m.name, micros(got.took, 0.99))
	r.add(mSuccess, m.name, got.success())
	r.add(mGrown, m.name, float64(max(runtime.NumGoroutine()-before, 0)))
	if round == 0 && m.name == nameRedlock { // contending peers start goroutines for the hung node without end
		checkOverlap(ctx, p, r, m, l)
	}
	hung.Cont()
	r.countKeys(ctx, srv, m, fresh.prefix)
	return nil
}
