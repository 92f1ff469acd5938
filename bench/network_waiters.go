package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// crowdTimeout is for the Lockers that stand for processes, hundreds of them in this one. With the default a pause of
// this process makes them all connect anew, and that work causes the next pause.
var crowdTimeout = redlock.WithNodeTimeout(2 * time.Second)

// lockers opens connected Lockers that share one route. done closes them all.
func (d *deployment) lockers(ctx context.Context, rtt time.Duration, count int) (all []*redlock.Locker, r *route, done func(), err error) {
	r, err = d.route(ctx, rtt)
	if err != nil {
		return nil, nil, nil, err
	}
	var opened []*redlock.Locker
	done = func() {
		_ = each(len(opened), func(i int) error { _ = opened[i].Close(); return nil })
		r.close()
	}
	for range count {
		l, err := newLocker(r.nodes(), crowdTimeout)
		if err != nil {
			done()
			return nil, nil, nil, err
		}
		opened = append(opened, l)
	}
	if err := each(count, func(i int) error {
		lease, err := opened[i].Acquire(ctx, "connect-"+strconv.Itoa(rand.Int()))
		if err == nil {
			_ = lease.Release(ctx) // it may time out while hundreds connect
		}
		return err
	}); err != nil {
		done()
		return nil, nil, nil, err
	}
	return opened, r, done, nil
}

var errGranted = errors.New("a lock that is held was granted")

// waitKind is one way to wait for a lock.
type waitKind struct {
	name    string
	permits int // of a semaphore; 0 for a lock
	acquire func(ctx context.Context, l *redlock.Locker, name string) (*redlock.Lease, error)
}

func waitKinds(permits int) []waitKind {
	return []waitKind{
		{"Acquire", 0, func(ctx context.Context, l *redlock.Locker, name string) (*redlock.Lease, error) {
			return l.Acquire(ctx, name)
		}},
		{"WithFair", 0, func(ctx context.Context, l *redlock.Locker, name string) (*redlock.Lease, error) {
			return l.Acquire(ctx, name, redlock.WithFair())
		}},
		{"AcquireShared", 0, func(ctx context.Context, l *redlock.Locker, name string) (*redlock.Lease, error) {
			return l.AcquireShared(ctx, name)
		}},
		{"AcquireAll of 3", 0, func(ctx context.Context, l *redlock.Locker, name string) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{name + "-a", name, name + "-b"})
		}},
		{fmt.Sprint("a semaphore of ", permits), permits, func(ctx context.Context, l *redlock.Locker, name string) (*redlock.Lease, error) {
			return redlock.NewSemaphore(l, name, permits).Acquire(ctx)
		}},
	}
}

// hold acquires the lock, or all permits of the semaphore.
func (k waitKind) hold(ctx context.Context, l *redlock.Locker, name string, opts ...redlock.LockOption) ([]*redlock.Lease, error) {
	held := make([]*redlock.Lease, max(k.permits, 1))
	return held, each(len(held), func(i int) (err error) {
		if k.permits > 0 {
			held[i], err = redlock.NewSemaphore(l, name, k.permits).Acquire(ctx, opts...)
		} else {
			held[i], err = l.Acquire(ctx, name, opts...)
		}
		return err
	})
}

// startWaiters returns when count callers have begun to wait. stop ends them, and fails if one had stopped waiting before.
func startWaiters(ctx context.Context, count int, acquire func(ctx context.Context, caller int) error) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	errs := make([]error, count)
	var wg, begun sync.WaitGroup
	begun.Add(count)
	for i := range errs {
		wg.Go(func() {
			pause(ctx, rand.N(time.Second)) // in step they would share the server's wake-ups as real ones do not
			begun.Done()
			if err := acquire(ctx, i); ctx.Err() == nil {
				errs[i] = cmp.Or(err, errGranted)
			}
		})
	}
	begun.Wait()
	return func() error {
		cancel()
		wg.Wait()
		return cmp.Or(errs...)
	}
}

// during lets one process hold a lock, and calls measure while the callers of others wait for it. The route counts
// the waiters alone. during fails if the lock did not stay held.
func (k waitKind) during(ctx context.Context, d *deployment, rtt time.Duration, processes, callers int,
	renewal redlock.LockOption, measure func(r *route, held []*redlock.Lease) error,
) error {
	holder, _, closeHolder, err := d.lockers(ctx, 0, 1)
	if err != nil {
		return err
	}
	defer closeHolder()
	all, r, closeWaiters, err := d.lockers(ctx, rtt, processes)
	if err != nil {
		return err
	}
	defer closeWaiters()
	name := "wait-" + k.name
	held, err := k.hold(ctx, holder[0], name, renewal)
	if err != nil {
		return err
	}
	stop := startWaiters(ctx, processes*callers, func(ctx context.Context, i int) error {
		_, err := k.acquire(ctx, all[i%processes], name)
		return err
	})
	err = errors.Join(measure(r, held), stop())
	for _, lease := range held {
		if err := context.Cause(lease.Context()); err != nil {
			return fmt.Errorf("the holder lost its lease: %w", err)
		}
	}
	return err
}

// addWaiters counts what one process costs a node while its callers wait for a lock which stays held.
// Each cell has servers of its own, whose statistics are the cell's alone.
func (n *network) addWaiters(id string) {
	kinds := waitKinds(n.permits)
	lists := waitKind{"AcquireAll of different lists", 0, func(ctx context.Context, l *redlock.Locker, name string) (*redlock.Lease, error) {
		return l.AcquireAll(ctx, []string{n.fresh(), name})
	}}
	ours := []string{nameRedlock}
	var tasks []task
	for _, v := range []struct {
		waitKind
		callers      int
		impls        []string
		run, scripts *float64
	}{
		{kinds[0], n.waiters, onRedis, nil, new(7.0)},
		{kinds[1], n.waiters, ours, nil, nil},
		{kinds[2], n.waiters, ours, nil, nil},
		{lists, 2 * n.waiters, ours, nil, new(30.0)},
		{kinds[4], burstCallers, ours, new(30.0), nil},
	} {
		metric := fmt.Sprintf("%d waiters in %s: ", v.callers, v.name)
		rows := []*row{
			n.row(id, metric+"commands sent to a node", unitPerSecond, nil),
			n.row(id, metric+"commands that it runs", unitPerSecond, v.run),
			n.row(id, metric+"scripts in 4 s", unitCount, v.scripts),
			n.row(id, metric+"traffic, both ways", unitBytes, nil),
		}
		tasks = append(tasks, n.tasks(v.impls, rows, func(ctx context.Context, impl string) ([]float64, error) {
			d := &deployment{kind: kindPlain}
			if impl == nameRedislock || impl == nameRueidislock {
				d.kind = kindSingle
			}
			defer d.close()
			if err := d.start(ctx, ""); err != nil {
				return nil, err
			}
			if impl == nameRedlock {
				return n.ourWaiters(ctx, d, v.waitKind, v.callers)
			}
			return n.peerWaiters(ctx, d, impl, v.callers)
		})...)
	}
	n.heavy = append(n.heavy, func(ctx context.Context) { together(ctx, tasks) })
}

// ourWaiters returns the mean of several spans. The holder renews between them, so that no renewal is counted.
func (n *network) ourWaiters(ctx context.Context, d *deployment, k waitKind, callers int) ([]float64, error) {
	mean := make([]float64, 4)
	return mean, k.during(ctx, d, n.rtt, 1, callers, redlock.WithoutRenewal(), func(r *route, held []*redlock.Lease) error {
		pause(ctx, n.span/2) // for the callers' first attempts
		for range n.repeats {
			if err := each(len(held), func(i int) error { return held[i].Extend(ctx, lease) }); err != nil {
				return err
			}
			pause(ctx, n.rtt) // for the nodes beyond the quorum
			values, err := n.countSpan(ctx, r)
			if err != nil {
				return err
			}
			for i, v := range values {
				mean[i] += v / float64(n.repeats)
			}
		}
		return nil
	})
}

// peerWaiters counts one span, which ends before a lease that is not renewed expires.
func (n *network) peerWaiters(ctx context.Context, d *deployment, impl string, callers int) ([]float64, error) {
	holder, _, closeHolder, err := connect(ctx, impl, d, settings{}, 0)
	if err != nil {
		return nil, err
	}
	defer closeHolder()
	c, r, done, err := connect(ctx, impl, d, settings{pool: callers}, n.rtt)
	if err != nil {
		return nil, err
	}
	defer done()
	name := n.fresh()
	if _, err := holder.acquire(ctx, name); err != nil {
		return nil, err
	}
	stop := startWaiters(ctx, callers, func(ctx context.Context, _ int) error {
		_, err := c.acquire(ctx, name)
		return err
	})
	pause(ctx, n.span/4)
	values, err := n.countSpan(ctx, r)
	return values, errors.Join(err, stop())
}

// countSpan returns the values of the rows of N11, for one node.
func (n *network) countSpan(ctx context.Context, r *route) ([]float64, error) {
	var admins []*redis.Client
	for _, addr := range r.servers {
		admin := redis.NewClient(&redis.Options{Addr: addr})
		defer admin.Close()
		if err := admin.ConfigResetStat(ctx).Err(); err != nil {
			return nil, err
		}
		admins = append(admins, admin)
	}
	before, start := r.totals(), time.Now()
	pause(ctx, n.span)
	passed, seconds := r.since(before), time.Since(start).Seconds()*float64(len(admins))
	var run, scripts float64
	for _, admin := range admins {
		stats, err := admin.Info(ctx, "commandstats").Result()
		if err != nil {
			return nil, err
		}
		for _, found := range commandStat.FindAllStringSubmatch(stats, -1) {
			calls, _ := strconv.ParseFloat(found[2], 64)
			run += calls
			if strings.HasPrefix(found[1], "eval") {
				scripts += calls
			}
		}
		run-- // the reset
	}
	return []float64{passed.commands / seconds, run / seconds, 4 * scripts / seconds, (passed.sent + passed.received) / seconds}, nil
}
