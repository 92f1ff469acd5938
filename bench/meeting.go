package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// away is how much later the answers of a server in another zone come.
const away = time.Millisecond

// parties are how many hosts meet in S11.
var parties = []int{2, 3, 5, 20}

// attempt tries once to get a name. unlock is nil where somebody else has it.
type attempt func(ctx context.Context, name string) (unlock func(), err error)

// host is one of those that meet.
type host struct {
	try   attempt
	close func()
}

// meetings are the implementations that S11 measures: those with a call that tries once.
var meetings = map[string]func(ctx context.Context, addrs []string) (host, error){
	nameRedsync: func(_ context.Context, addrs []string) (host, error) {
		p := newPeer(addrs)
		return host{func(ctx context.Context, name string) (func(), error) {
			m := p.rs.NewMutex(name, p.opts...)
			if m.TryLockContext(ctx) != nil {
				return nil, nil //nolint:nilnil // it has no error of its own for a name that is taken
			}
			return func() { _, _ = m.UnlockContext(ctx) }, nil
		}, p.close}, nil
	},
	nameRedlock: func(ctx context.Context, addrs []string) (host, error) {
		l, err := openOurs(ctx, addrs)
		if err != nil {
			return host{}, err
		}
		return host{func(ctx context.Context, name string) (func(), error) {
			held, err := l.(*ours).l.TryAcquire(ctx, name)
			if errors.Is(err, redlock.ErrHeld) {
				return nil, nil //nolint:nilnil // the name is taken
			}
			if err != nil {
				return nil, err
			}
			return func() { _ = held.Release(ctx) }, nil
		}, l.close}, nil
	},
}

// runS11 is hosts in different zones whose schedulers fire in the same instant: each tries
// once, and one of them is to get the name.
func runS11(ctx context.Context, p *plan, n int) (*record, error) {
	r := newRecord("S11", n)
	srv, err := startServers(ctx, n)
	if err != nil {
		return nil, err
	}
	defer func() { _ = srv.close() }()
	far := make([]string, n)
	for i, addr := range srv.addrs {
		d, err := newLink(ctx, addr, 0, away)
		if err != nil {
			return nil, err
		}
		defer d.close()
		far[i] = d.addr()
	}
	all := slices.DeleteFunc(p.at(n), func(m maker) bool { return meetings[m.name] == nil })
	hosts := make(map[string][]host)
	for _, m := range all {
		for h := range parties[len(parties)-1] {
			addrs := slices.Clone(far)
			addrs[h%n] = srv.addrs[h%n]
			x, err := meetings[m.name](ctx, addrs)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", m.name, err)
			}
			defer x.close()
			if free, err := x.try(ctx, fmt.Sprintf("S11-%s-warm-%d", m.name, h)); err == nil && free != nil {
				free()
			}
			hosts[m.name] = append(hosts[m.name], x)
		}
	}
	for round := range p.rounds {
		for i := range all {
			impl := all[(i+round)%len(all)].name
			for _, k := range parties {
				if err := r.meet(ctx, p, impl, hosts[impl][:k], round); err != nil {
					return nil, err
				}
			}
		}
	}
	for _, m := range all {
		r.countKeys(ctx, srv, m, "S11-"+m.name+"-")
	}
	return r, nil
}

// meet lets hosts tick, and says at how many ticks one of them got the name, and how soon.
func (r *record) meet(ctx context.Context, p *plan, impl string, hosts []host, round int) error {
	ticks, won := max(p.pairs/20, 1), 0
	var took []time.Duration
	for tick := range ticks {
		var all sync.WaitGroup
		var mu sync.Mutex
		var frees []func()
		var failed error
		begin := time.Now().Add(3 * time.Millisecond)
		name := fmt.Sprintf("S11-%s-%d-%d-%d", impl, len(hosts), round, tick)
		for _, h := range hosts {
			all.Go(func() {
				time.Sleep(time.Until(begin))
				free, err := h.try(ctx, name)
				after := time.Since(begin)
				mu.Lock()
				defer mu.Unlock()
				if free != nil {
					frees, took = append(frees, free), append(took, after)
				}
				failed = errors.Join(failed, err)
			})
		}
		all.Wait()
		if failed != nil {
			return fmt.Errorf("%s: %w", impl, failed)
		}
		if len(frees) > 1 {
			r.problem("%s: %d of %d hosts had one name", impl, len(frees), len(hosts))
		}
		if len(frees) > 0 {
			won++
		}
		for _, free := range frees {
			free()
		}
	}
	r.add(mMet(len(hosts)), impl, float64(won)/float64(ticks))
	r.add(mMetIn(len(hosts)), impl, micros(took, 0.5))
	return nil
}

func mMet(hosts int) string   { return fmt.Sprintf("ticks with a winner, %d hosts", hosts) }
func mMetIn(hosts int) string { return fmt.Sprintf("winner after µs, %d hosts", hosts) }

// meetingTargets: exactly one of those who meet wins, whatever the number.
func meetingTargets() (all []target) {
	for _, n := range []int{3, 5} {
		for _, k := range parties {
			all = append(all, target{scenario: "S11", n: n, metric: mMet(k), limit: 1, atLeast: true})
		}
	}
	return all
}
