package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// crowdTimeout is for the Lockers that stand for processes, hundreds of them in this one. With the default a pause of
// this process makes them all connect anew, and that work causes the next pause.
var crowdTimeout = redlock.WithNodeTimeout(2 * time.Second)

// lockers opens connected Lockers that share one route. done closes them all.
func (d *deployment) lockers(ctx context.Context, rtt time.Duration, count int) (all []*redlock.Locker, r *route, done func(), err error) {
	if r, err = d.route(ctx, rtt); err != nil {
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

// fill acquires all permits of a semaphore.
func fill(ctx context.Context, l *redlock.Locker, name string, permits int) ([]*redlock.Lease, error) {
	s, held := redlock.NewSemaphore(l, name, permits), make([]*redlock.Lease, permits)
	return held, each(permits, func(i int) (err error) {
		held[i], err = s.Acquire(ctx)
		return err
	})
}

var errGranted = errors.New("a lock that is held was granted")

// addFullSemaphore measures a caller of a semaphore whose permits another process holds.
func (n *network) addFullSemaphore(id string) {
	metric := fmt.Sprintf("a full semaphore of %d: ", n.permits)
	rows := []*row{
		n.row(id, metric+"TryAcquire is refused, p50", unitTrips, new(1.2)),
		n.row(id, metric+"release to the waiter's permit, p50", unitTrips, new(3.2)),
	}
	n.heavy = append(n.heavy, n.tasks([]string{nameRedlock}, rows, func(ctx context.Context, _ string) ([]float64, error) {
		ctx, cancel := context.WithTimeout(ctx, 12*n.limit)
		defer cancel()
		all, _, done, err := n.at[kindPlain].lockers(ctx, n.rtt, 2)
		if err != nil {
			return nil, err
		}
		defer done()
		name := n.fresh()
		held, err := fill(ctx, all[0], name, n.permits)
		if err != nil {
			return nil, err
		}
		defer runtime.KeepAlive(held) // a lease that is collected is not renewed
		s := redlock.NewSemaphore(all[1], name, n.permits)
		var refusals, wins []time.Duration
		for _, i := range rand.Perm(n.permits)[:n.repeats] { // the waiter keeps what it wins, so the semaphore is full again
			start := time.Now()
			if _, err := s.TryAcquire(ctx); !errors.Is(err, redlock.ErrHeld) {
				return nil, cmp.Or(err, errGranted)
			}
			refusals = append(refusals, time.Since(start))
			took, err := n.passPermit(ctx, s, &held[i])
			if err != nil {
				return nil, err
			}
			wins = append(wins, took)
		}
		return []float64{n.quantile(refusals, 0.5), n.quantile(wins, 0.5)}, nil
	})...)
}

// passPermit releases a permit while a caller waits, at any point between its polls, and times the hand-over.
// The waiter's lease takes the place of the released one.
func (n *network) passPermit(ctx context.Context, s *redlock.Semaphore, permit **redlock.Lease) (time.Duration, error) {
	held, won := *permit, make(chan error)
	go func() {
		var err error
		*permit, err = s.Acquire(ctx)
		won <- err
	}()
	pause(ctx, 10*n.rtt+rand.N(20*n.rtt))
	start := time.Now()
	err := errors.Join(held.Release(ctx), <-won)
	return time.Since(start), err
}

// addRefusedReader counts the bytes that a reader receives when a waiting writer keeps it out.
func (n *network) addRefusedReader(id string) {
	var rows []*row
	for _, readers := range n.readers {
		rows = append(rows, n.row(id, fmt.Sprintf("a refused reader beside %d readers: received from a node", readers), unitBytes, nil))
	}
	rows = append(rows, n.row(id, fmt.Sprintf("a refused reader: beside %d against %d", n.readers[1], n.readers[0]), unitFactor, new(1.5)))
	n.heavy = append(n.heavy, n.tasks([]string{nameRedlock}, rows, func(ctx context.Context, _ string) ([]float64, error) {
		few, fewErr := n.refusedReader(ctx, n.readers[0])
		many, err := n.refusedReader(ctx, n.readers[1])
		if err := cmp.Or(fewErr, err); err != nil {
			return nil, err
		}
		return []float64{few, many, many / few}, nil
	})...)
}

func (n *network) refusedReader(ctx context.Context, readers int) (bytes float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*n.limit)
	defer cancel()
	others, _, closeOthers, err := n.at[kindPlain].lockers(ctx, 0, 2)
	if err != nil {
		return 0, err
	}
	defer closeOthers()
	late, r, done, err := n.at[kindPlain].lockers(ctx, n.rtt, 1)
	if err != nil {
		return 0, err
	}
	defer done()
	name := n.fresh()
	held := make([]*redlock.Lease, readers)
	defer runtime.KeepAlive(held)
	if err := each(readers, func(i int) (err error) { held[i], err = others[0].AcquireShared(ctx, name); return err }); err != nil {
		return 0, err
	}
	var writer sync.WaitGroup
	defer writer.Wait()
	defer cancel()
	writer.Go(func() { _, _ = others[1].Acquire(ctx, name) })
	var sizes []float64
	for len(sizes) < n.repeats {
		pause(ctx, 2*n.rtt) // for the slowest node's answer to the call before
		before := r.totals()
		lease, err := late[0].AcquireShared(ctx, name, redlock.WithWait(0))
		if err == nil { // the writer does not wait yet
			_ = lease.Release(ctx)
			continue
		}
		if !errors.Is(err, redlock.ErrHeld) {
			return 0, err
		}
		pause(ctx, n.rtt)
		sizes = append(sizes, r.since(before).received/float64(len(r.links)))
	}
	return median(sizes), nil
}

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

// start lets one process hold a lock, and returns when the callers of others have begun to wait for it. The route counts the waiters alone.
// stop ends them, and fails if the lock did not stay held, or one had stopped waiting before.
func (k waitKind) start(ctx context.Context, d *deployment, rtt time.Duration, name string, processes, callers int) (r *route, stop func() error, err error) {
	holder, _, closeHolder, err := d.lockers(ctx, 0, 1)
	if err != nil {
		return nil, nil, err
	}
	held := make([]*redlock.Lease, 1)
	if k.permits > 0 {
		held, err = fill(ctx, holder[0], name, k.permits)
	} else {
		held[0], err = holder[0].Acquire(ctx, name)
	}
	if err != nil {
		closeHolder()
		return nil, nil, err
	}
	all, r, closeWaiters, err := d.lockers(ctx, rtt, processes)
	if err != nil {
		closeHolder()
		return nil, nil, err
	}
	waiting, cancel := context.WithCancel(ctx)
	errs := make([]error, processes*callers)
	var wg, begun sync.WaitGroup
	begun.Add(len(errs))
	for i := range errs {
		wg.Go(func() {
			pause(waiting, rand.N(time.Second)) // in step they would share the server's wake-ups as real ones do not
			begun.Done()
			if _, err := k.acquire(waiting, all[i%processes], name); waiting.Err() == nil {
				errs[i] = cmp.Or(err, errGranted)
			}
		})
	}
	begun.Wait()
	return r, func() error {
		cancel()
		wg.Wait()
		defer closeHolder()
		defer closeWaiters()
		for _, lease := range held {
			if err := context.Cause(lease.Context()); err != nil {
				return fmt.Errorf("the holder lost its lease: %w", err)
			}
		}
		return cmp.Or(errs...)
	}, nil
}

// addWaiters counts all that a process sends while its callers wait for a lock which stays held.
func (n *network) addWaiters(id string) {
	for _, k := range waitKinds(n.permits) {
		rows := []*row{n.row(id, fmt.Sprintf("%d waiters of one process in %s: commands to a node", n.waiters, k.name), unitPerSecond, new(5.0))}
		n.idle = append(n.idle, n.tasks([]string{nameRedlock}, rows, func(ctx context.Context, _ string) ([]float64, error) {
			r, stop, err := k.start(ctx, n.at[kindPlain], n.rtt, n.fresh(), 1, n.waiters)
			if err != nil {
				return nil, err
			}
			pause(ctx, n.rest/2)
			window, before := time.Duration(n.ticks)*n.tick, r.totals()
			pause(ctx, window)
			rate := r.since(before).commands / float64(len(r.links)) / window.Seconds()
			return []float64{rate}, stop()
		})...)
	}
}
