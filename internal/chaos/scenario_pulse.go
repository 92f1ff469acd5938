package chaos

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// This file notices a machine that cannot keep up. All requests pass the test's own proxies, so when the test wakes late, a
// correct lock's requests may time out too.

const (
	// beat is how long the pulse sleeps at a time.
	beat = 20 * time.Millisecond
	// Below calmLag the machine has room for more work. Above busyLag it may be why nobody acquires a lock.
	calmLag, busyLag = 0.1, 0.3
)

// pulse knows how late the test has woken from short sleeps. It is safe for concurrent use.
type pulse struct {
	mu     sync.Mutex
	delays []delay
}

// delay is the time from when a sleep should have ended to when it did.
type delay struct{ due, woke time.Time }

// startPulse takes the pulse until it is stopped.
func startPulse() (_ *pulse, stop func()) {
	p := new(pulse)
	ctx, cancel := context.WithCancel(context.Background())

	var beating sync.WaitGroup
	beating.Go(func() {
		for due := time.Now().Add(beat); runclock.Sleep(ctx, beat) == nil; due = time.Now().Add(beat) {
			p.add(delay{due: due, woke: time.Now()})
		}
	})

	return p, func() {
		cancel()
		beating.Wait()
	}
}

func (p *pulse) add(d delay) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delays = append(p.delays, d)
}

// lagWithin returns for which share of the recent past the test was overdue.
func (p *pulse) lagWithin(past time.Duration) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()

	from := time.Now().Add(-past)
	var overdue time.Duration
	for _, d := range p.delays {
		overdue += max(0, d.woke.Sub(from)-max(d.due.Sub(from), 0))
	}
	return overdue.Seconds() / past.Seconds()
}
