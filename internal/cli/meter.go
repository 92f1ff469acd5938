package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
)

// meter measures callers of lockers for a while.
type meter struct {
	ctx      context.Context //nolint:containedctx // a measurement is a call
	d        time.Duration
	prefix   string // of the names
	opts     []redlock.LockOption
	overlaps atomic.Int32 // two held one name at once
}

// benchRow is one thing that was measured. Times are in µs.
type benchRow struct {
	What      string  `json:"what"`
	Count     int     `json:"count"`
	PerSecond float64 `json:"per_second"`
	P50       float64 `json:"p50_us"`
	P90       float64 `json:"p90_us"`
	P99       float64 `json:"p99_us"`
	Max       float64 `json:"max_us"`
	Failed    int     `json:"failed"`
	Error     string  `json:"error,omitempty"` // the first
}

// samples is what one caller saw.
type samples struct {
	times  []time.Duration
	failed int
	err    error
}

func (s *samples) fail(err error) {
	if s.failed++; s.err == nil {
		s.err = err
	}
}

// row puts together what the callers saw.
func row(all []samples, d time.Duration) (r benchRow) {
	var times []time.Duration
	for _, s := range all {
		times = append(times, s.times...)
		r.Failed += s.failed
		if s.err != nil && r.Error == "" {
			r.Error = s.err.Error()
		}
	}
	r.Count = len(times)
	r.PerSecond = float64(r.Count) / d.Seconds()
	if r.Count == 0 {
		return r
	}
	slices.Sort(times)
	at := func(share float64) float64 {
		return float64(times[min(int(share*float64(r.Count)), r.Count-1)].Nanoseconds()) / 1000
	}
	r.P50, r.P90, r.P99, r.Max = at(0.5), at(0.9), at(0.99), at(1)
	return r
}

// during runs callers side by side until the time is up, and puts together what they saw.
func (m *meter) during(callers int, do func(caller int, until time.Time, s *samples)) benchRow {
	all := make([]samples, callers)
	start := time.Now()
	var wg sync.WaitGroup
	for i := range all {
		wg.Go(func() { do(i, start.Add(m.d), &all[i]) })
	}
	wg.Wait()
	return row(all, time.Since(start))
}

// fencedNames is over how many names fenced callers are spread: each leaves a counter.
const fencedNames = 64

// pairs measures acquisitions with their releases, of names that nobody else wants. Each caller makes one at least.
func (m *meter) pairs(l *redlock.Locker, callers int) benchRow {
	each := max(1, fencedNames/callers)
	return m.during(callers, func(caller int, until time.Time, s *samples) {
		for i := 0; m.ctx.Err() == nil && (i == 0 || time.Now().Before(until)); i++ {
			n := i
			if len(m.opts) > 0 {
				n %= each
			}
			start := time.Now()
			lease, err := l.TryAcquire(m.ctx, fmt.Sprint(m.prefix, caller, "/", n), m.opts...)
			if err == nil {
				err = lease.Release(m.ctx)
			}
			switch {
			case err == nil:
				s.times = append(s.times, time.Since(start))
			case m.ctx.Err() == nil:
				s.fail(err)
			}
		}
	})
}

// benchHold is how long the name is held in a hand-over: long enough that the other
// client waits for it. At a distance the other client has asked long before, during the round trips of the acquire.
const benchHold = 2 * time.Millisecond

// handOver measures how long after a release the other client has the name, which it
// waited for.
func (m *meter) handOver(clients []*redlock.Locker) benchRow {
	var holder atomic.Pointer[redlock.Lease]
	var freed atomic.Int64 // when the last release began, since base
	base := time.Now()
	return m.during(len(clients), func(caller int, until time.Time, s *samples) {
		for m.ctx.Err() == nil {
			left := time.Until(until)
			if left <= 0 {
				return
			}
			asked := time.Since(base)
			lease, err := clients[caller].Acquire(m.ctx, m.prefix+"one", append(m.opts, redlock.WithWait(left))...)
			if errors.Is(err, redlock.ErrHeld) || m.ctx.Err() != nil && err != nil {
				continue // the time is up
			}
			if err != nil {
				s.fail(err)
				continue
			}
			if was := time.Duration(freed.Load()); was > asked { // it waited when the name was freed
				s.times = append(s.times, time.Since(base)-was)
			}
			if other := holder.Swap(lease); other != nil && other.Err() == nil && lease.Err() == nil {
				m.overlaps.Add(1)
			}
			select {
			case <-lease.Context().Done():
			case <-time.After(benchHold):
			}
			holder.CompareAndSwap(lease, nil)
			freed.Store(int64(time.Since(base)))
			if err := lease.Release(m.ctx); err != nil {
				s.fail(err)
			}
		}
	})
}
