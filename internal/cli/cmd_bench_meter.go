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

// meter takes the measurements of bench. It runs callers for a fixed time, and records their latency.
type meter struct {
	ctx      context.Context //nolint:containedctx // a measurement is a call
	d        time.Duration
	prefix   string // the prefix of the lock names
	opts     []redlock.LockOption
	overlaps atomic.Int32 // how often a lock had two holders
}

// benchRow is the result of one measurement. Times are in µs.
type benchRow struct {
	What      string  `json:"what"`
	Count     int     `json:"count"`
	PerSecond float64 `json:"per_second"`
	P50       float64 `json:"p50_us"`
	P90       float64 `json:"p90_us"`
	P99       float64 `json:"p99_us"`
	Max       float64 `json:"max_us"`
	Failed    int     `json:"failed"`
	Error     string  `json:"error,omitempty"` // the first error
}

// samples holds the latencies and failures of one caller.
type samples struct {
	times  []time.Duration
	failed int
	err    error
}

func (s *samples) fail(err error) {
	s.failed++
	if s.err == nil {
		s.err = err
	}
}

// row aggregates the samples of all callers over the duration d.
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
	r.P50 = at(0.5)
	r.P90 = at(0.9)
	r.P99 = at(0.99)
	r.Max = at(1)
	return r
}

// during runs do in concurrent callers until m.d has passed, and aggregates their samples.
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

// fencedNames limits the number of locks that are used with fencing, since each leaves a counter on the servers.
const fencedNames = 64

// pairs measures acquire plus release of uncontended locks. Each caller makes at least one pair.
func (m *meter) pairs(l *redlock.Locker, callers int) benchRow {
	namesPerCaller := max(1, fencedNames/callers)
	return m.during(callers, func(caller int, until time.Time, s *samples) {
		for i := 0; m.ctx.Err() == nil && (i == 0 || time.Now().Before(until)); i++ {
			n := i
			if len(m.opts) > 0 { // the only option is fencing
				n %= namesPerCaller
			}

			start := time.Now()
			lease, err := l.TryAcquire(m.ctx, fmt.Sprint(m.prefix, caller, "/", n), m.opts...)
			if err == nil {
				err = lease.Release(m.ctx)
			}

			switch {
			case err == nil:
				s.times = append(s.times, time.Since(start))
			case m.ctx.Err() == nil: // an interrupt is no failure of the lock
				s.fail(err)
			}
		}
	})
}

// benchHold is how long the lock is held before a hand-over: long enough for the other client to begin waiting. With
// distant servers, that client has begun much earlier, during the round trips of the acquire.
const benchHold = 2 * time.Millisecond

// handOver measures the time from a release until the waiting client holds the lock.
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
			isInterrupted := err != nil && m.ctx.Err() != nil
			if errors.Is(err, redlock.ErrHeld) || isInterrupted {
				continue // the time is up, so the checks above end the loop
			}
			if err != nil {
				s.fail(err)
				continue
			}

			// It is a hand-over only if this caller was already waiting at the release.
			if releasedAt := time.Duration(freed.Load()); releasedAt > asked {
				s.times = append(s.times, time.Since(base)-releasedAt)
			}

			// Two holders are a violation only while both leases are valid.
			other := holder.Swap(lease)
			if other != nil && other.Err() == nil && lease.Err() == nil {
				m.overlaps.Add(1)
			}

			select {
			case <-lease.Context().Done():
			case <-time.After(benchHold):
			}

			// Update holder and freed first, since the next holder may read them before Release returns.
			holder.CompareAndSwap(lease, nil)
			freed.Store(int64(time.Since(base)))
			if err := lease.Release(m.ctx); err != nil {
				s.fail(err)
			}
		}
	})
}
