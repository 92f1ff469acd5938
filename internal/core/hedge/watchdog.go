package hedge

import (
	"context"
	"sync"
	"time"
)

// Watchdog notices that a connection is silent: it has batches in flight, and has answered none for the node timeout.
// It is safe for concurrent use. Its timer is set at most once per timeout, so a batch costs only a clock reading.
type Watchdog struct {
	timeout  time.Duration
	group    *sync.WaitGroup
	onSilent func(silence context.Context)
	shared   *Watchdog

	mu       sync.Mutex
	inFlight int
	since    time.Time   // when the wait for the oldest batch began
	timer    *time.Timer // nil if not set
	stopped  bool
	silent   chan struct{}   // closed when the connection is silent
	silence  context.Context // nil unless the connection is silent
	end      context.CancelFunc
}

// NewWatchdog returns a Watchdog that calls onSilent in a goroutine of group, with a context that ends with the
// silence. If the connection is a part of another, shared is the Watchdog of that, whose answers count too.
func NewWatchdog(timeout time.Duration, shared *Watchdog, group *sync.WaitGroup, onSilent func(silence context.Context)) *Watchdog {
	return &Watchdog{timeout: timeout, shared: shared, group: group, onSilent: onSilent, silent: make(chan struct{})}
}

// RecordSend records that a batch is about to be written.
func (w *Watchdog) RecordSend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inFlight++; w.inFlight == 1 {
		w.beginWait()
	}
}

// RecordReply records that the oldest batch was answered, or has failed.
func (w *Watchdog) RecordReply() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endSilence()
	if w.inFlight--; w.inFlight > 0 {
		w.beginWait()
	}
}

// Stop ends a silence, and begins no other.
func (w *Watchdog) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endSilence()
	if w.stopped = true; w.timer != nil {
		w.timer.Stop()
	}
}

// Silent returns a channel that is closed once the connection is silent.
func (w *Watchdog) Silent() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.silent
}

// Silence returns a context that ends with the current silence, or nil if the connection is not silent.
func (w *Watchdog) Silence() context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.silence
}

// beginWait restarts the timeout. w.mu must be held.
func (w *Watchdog) beginWait() {
	if w.since = time.Now(); w.timer == nil && !w.stopped {
		w.timer = time.AfterFunc(w.timeout, w.check)
	}
}

// endSilence ends the current silence, if there is one. w.mu must be held.
func (w *Watchdog) endSilence() {
	if w.silence != nil {
		w.end()
		w.silence, w.silent = nil, make(chan struct{})
	}
}

// check begins a silence if the timeout has elapsed, and otherwise sets the timer for the rest of it.
func (w *Watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer = nil; w.inFlight == 0 || w.stopped {
		return
	}
	waited := time.Since(w.since)
	if w.shared != nil {
		waited = min(waited, w.shared.waited())
	}
	if waited < w.timeout {
		w.timer = time.AfterFunc(w.timeout-waited, w.check)
		return
	}
	silence, end := context.WithCancel(context.Background())
	w.silence, w.end = silence, end
	close(w.silent)
	w.group.Go(func() { w.onSilent(silence) })
}

func (w *Watchdog) waited() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.since)
}
