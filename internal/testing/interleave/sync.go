package interleave

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"
)

// This file is what stands for the things of packages sync, time and math/rand. Only one
// goroutine runs at a time, so none of it needs a guard.

// Mutex is a sync.Mutex. Who waits for it lets time pass, which in a bubble nobody does
// who waits for the real one.
type Mutex struct{ locked bool }

// Lock is a stop, and waits for its turn.
func (m *Mutex) Lock() {
	park(func() bool { return !m.locked })
	m.locked = true
}

// Unlock is a stop as well: whoever waits may be faster than who goes on.
func (m *Mutex) Unlock() {
	if !m.locked {
		panic("unlock of unlocked mutex")
	}
	m.locked = false
	Stop()
}

// Once is a sync.Once.
type Once struct {
	mu   Mutex
	done bool
}

// Do calls f the first time, and waits for its end every time.
func (o *Once) Do(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.done {
		defer func() { o.done = true }()
		f()
	}
}

// Pool is a sync.Pool that forgets nothing.
type Pool struct {
	New  func() any
	free []any
}

// Get is what was put last.
func (p *Pool) Get() any {
	if n := len(p.free); n > 0 {
		x := p.free[n-1]
		p.free = p.free[:n-1]
		return x
	}
	if p.New != nil {
		return p.New()
	}
	return nil
}

// Put keeps x.
func (p *Pool) Put(x any) { p.free = append(p.free, x) }

// WaitGroup is a sync.WaitGroup whose goroutines stop before they begin.
type WaitGroup struct{ sync.WaitGroup }

// Go runs f in a goroutine of its own.
func (w *WaitGroup) Go(f func()) {
	w.WaitGroup.Go(func() {
		Stop()
		f()
	})
}

// Wait is a stop.
func (w *WaitGroup) Wait() {
	Stop()
	w.WaitGroup.Wait()
	Stop()
}

// Now is time.Now, before which any time may pass.
func Now() time.Time {
	Stop()
	return time.Now()
}

// Sleep is time.Sleep.
func Sleep(d time.Duration) {
	time.Sleep(d)
	Stop()
}

// AfterFunc is time.AfterFunc. Timers that fire at one moment come to the schedule in the order in which they were
// made: a bubble would draw which of them is first.
func AfterFunc(d time.Duration, f func()) *time.Timer { return time.AfterFunc(d, numbered(f)) }

// AfterDone is context.AfterFunc, in the same order as AfterFunc.
func AfterDone(ctx context.Context, f func()) (stop func() bool) {
	return context.AfterFunc(ctx, numbered(f))
}

// numbered returns f behind a stop that has the next number of a timer.
func numbered(f func()) func() {
	var timer int
	if now != nil {
		now.timers++
		timer = now.timers
	}
	return func() {
		parkTask(&task{timer: timer})
		f()
	}
}

// IntN is rand.IntN, from the seed, as are those below.
func IntN(n int) int { return now.rand.IntN(n) }

// Int64N is rand.Int64N.
func Int64N(n int64) int64 { return now.rand.Int64N(n) }

// N is rand.N.
func N[T ~int64](n T) T { return T(now.rand.Int64N(int64(n))) }

// Float64 is rand.Float64.
func Float64() float64 { return now.rand.Float64() }

// Uint32 is rand.Uint32.
func Uint32() uint32 { return now.rand.Uint32() }

// Read is rand.Read.
func Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(now.rand.Uint32()) // #nosec G115 -- some bits of it
	}
	return len(b), nil
}

// Sorted goes through a map in the order of its keys.
func Sorted[K cmp.Ordered, V any](m map[K]V) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, k := range slices.Sorted(maps.Keys(m)) {
			if v, ok := m[k]; ok && !yield(k, v) {
				return
			}
		}
	}
}
