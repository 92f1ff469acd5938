package main

import (
	"context"
	"slices"
	"time"
)

// runS3e is one holder and one waiter in another process, who change roles. The implementations take turns on the same servers.
func runS3e(ctx context.Context, p *plan, n int) (*record, error) {
	r, makers := newRecord("S3e", n), p.at(n, nameFailFast)
	srv, err := startServers(ctx, n)
	if err != nil {
		return nil, err
	}
	defer func() { _ = srv.close() }()
	crews, fresh := make([]crew, len(makers)), make([]names, len(makers))
	for i, m := range makers {
		crews[i], err = newCrew(ctx, m, srv.addrs, 2)
		if err != nil {
			return nil, err
		}
		defer crews[i].close()
		fresh[i].prefix = "S3e/" + m.name + "/"
		crews[i].handOvers(r, m, &fresh[i], 2) // warm-up
	}
	for turn := range p.rounds * len(makers) {
		i := (turn + turn/len(makers)) % len(makers)
		m, k := makers[i], p.handovers
		if m.polls {
			k = max(k/4, 1)
		}
		if gaps := crews[i].handOvers(r, m, &fresh[i], k); len(gaps) > 0 {
			r.add(mGap, m.name, micros(gaps, 0.5))
			r.add(mGap99, m.name, micros(gaps, 0.99))
		}
	}
	for i, m := range makers {
		r.countKeys(ctx, srv, m, fresh[i].prefix)
	}
	return r, nil
}

// handOvers returns the gaps of k hand-overs. A try in which a process woke too late to wait has none, and is repeated.
func (c crew) handOvers(r *record, m maker, fresh *names, k int) (gaps []time.Duration) {
	for i := 0; len(gaps) < k && i < 10*k; i++ {
		name, start := fresh.take(1)[0], now()+stamp(2*time.Millisecond) // so that both processes have read their job
		jobs := []job{{name, start, 20 * time.Millisecond}, {name, start + stamp(8*time.Millisecond), 0}}
		if i%2 == 1 {
			slices.Reverse(jobs)
		}
		stays, err := c.do(jobs...)
		if err != nil {
			r.problem("%s: %v", m.name, err)
			break
		}
		overlaps, gap := judge(stays)
		if overlaps > 0 {
			r.problem("%s: two processes held one lock", m.name)
		}
		gaps = append(gaps, gap...)
	}
	return gaps
}
