package hedge

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Watchdog notices that a connection is silent: it has batches of commands in flight, and has answered none for the
// node timeout. It is safe for concurrent use. Its timer is set at most once per timeout, so a batch costs only a clock
// reading.
type Watchdog struct {
	timeout time.Duration
	group   *sync.WaitGroup
	alarms  Alarms
	shared  *Watchdog // nil except for a Cluster's bucket; see NewWatchdog
	pace    *Pace     // of the dials to the same server
	jitter  Jitter

	mu        sync.Mutex
	inFlight  int
	since     time.Time   // when the wait for the oldest batch began
	timer     *time.Timer // nil if not set
	lastTrip  time.Duration
	slowSince time.Time // since when all replies were late, or the last OnSlow; zero after a reply in time
	slowTries int       // the calls of OnSlow since the last reply in time, up to maxSlowTries
	expected  time.Time // until when a silence is expected; see ExpectLate
	stopped   bool
	silent    chan struct{}   // closed when the connection is silent
	silence   context.Context // nil unless the connection is silent
	end       context.CancelFunc
}

// Alarms are the functions that a Watchdog calls. They try a second connection; the Watchdog itself closes nothing.
type Alarms struct {
	OnSilent func(silence context.Context) // the context ends with the silence
	OnSlow   func()                        // all replies have been late for slowFor; a busy connection may be that, and never silent
}

// slowFor is for how long all replies must be late before OnSlow is called. A shorter time would leave a bad connection
// sooner, but cost a slow server more new connections. A second connection that was no quicker shows that the server is to
// blame, so the time then doubles, maxSlowTries times.
const (
	slowFor      = 2 * time.Second
	maxSlowTries = 2
)

// NewWatchdog returns a Watchdog that raises alarms in goroutines of group.
//
// shared is nil except in a Redis Cluster, where the buckets (groups of lock names) on one master use one connection.
// Each bucket has a Watchdog for its own batches, and shared is that of the whole connection. A bucket is not silent
// while other buckets get answers, and only shared calls OnSlow.
func NewWatchdog(timeout time.Duration, shared *Watchdog, pace *Pace, group *sync.WaitGroup, alarms Alarms) *Watchdog {
	return &Watchdog{timeout: timeout, shared: shared, pace: pace, group: group, alarms: alarms, jitter: NewJitter(), silent: make(chan struct{})}
}

// RecordSend records that a batch is about to be written.
func (w *Watchdog) RecordSend() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.inFlight++
	// Further batches do not restart the wait, or a busy connection would never be silent.
	if w.inFlight == 1 {
		w.beginWait()
	}
}

// RecordReply records that the oldest batch was answered, or has failed with err, trip after it was sent.
func (w *Watchdog) RecordReply(trip time.Duration, err error) {
	if err == nil {
		w.pace.recordAnswer(trip, w.timeout)
	} else {
		w.pace.recordFailure(err)
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	w.endSilence()
	w.inFlight--
	if w.inFlight > 0 {
		w.beginWait()
	} else {
		w.expected = time.Time{}
	}

	// If all replies are late, another connection may be quicker. OnSlow tries one.
	w.lastTrip = trip
	switch {
	case trip <= w.timeout || w.shared != nil:
		w.slowSince = time.Time{}
		w.slowTries = 0
	case w.slowSince.IsZero():
		w.slowSince = time.Now()
	case time.Since(w.slowSince) >= w.slowPause():
		w.slowSince = time.Now()
		w.slowTries = min(w.slowTries+1, maxSlowTries)
		w.group.Go(w.alarms.OnSlow)
	}
}

// slowPause returns for how long all replies must be late before the next OnSlow. w.mu must be held.
func (w *Watchdog) slowPause() time.Duration {
	pause := w.jitter.Shorten(max(slowFor, w.pace.Patience.fleetRound()) << w.slowTries)
	if left, isDue := w.pace.Patience.Demand().leaseLeft(); isDue {
		return min(pause, max(left, slowFor))
	}
	return pause
}

// Stop ends a silence, and begins no other.
func (w *Watchdog) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.endSilence()
	w.stopped = true
	if w.timer != nil {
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

// maxUsual is for how long even a lease that is about to end blames a silence on a server that is known to be slow.
const maxUsual = time.Second

// ExpectLate makes [Watchdog.AwaitReason] hold back a second connection until the batch that is about to be written is
// late by maxUsual. The silence itself still begins at the timeout.
//
// It is for a lease renewal, when the connection of the previous renewal ended before the reply. If only the server's
// writes are slow, a second connection always answers first, and would cut off every renewal.
func (w *Watchdog) ExpectLate() {
	if w.shared != nil {
		w.shared.ExpectLate()
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.expected = time.Now().Add(w.timeout + maxUsual)
}

// AwaitReason is called in a silence of conn, and waits until there is a reason for a second connection, or ctx ends. A wait of
// more than the timeout counts as a late request of ctx.
func (w *Watchdog) AwaitReason(ctx context.Context, conn backend.Conn) {
	// A server that is known to be slow gets as long again as its last reply took, or each reply would cost a connection.
	w.mu.Lock()
	sent := w.since
	usual := max(0, time.Until(w.expected))
	if w.lastTrip > w.timeout {
		usual = max(usual, w.lastTrip)
	}
	w.mu.Unlock()

	need := w.pace.Patience.Demand().Need()
	silentAfter := time.Since(sent)
	wait := w.pace.newWaitSince(sent)
	wait.quiet = silentAfter + min(usual, need.longestPause())
	if need == Holding {
		wait.least = silentAfter + min(usual, maxUsual) // or a slow renewal would be cut off; see ExpectLate
	}
	if c, ok := conn.(backend.AcknowledgedConn); ok {
		wait.isCutOff = c.IsCutOff
	}
	wait.await(ctx, w.timeout)
}

// beginWait restarts the timeout. w.mu must be held.
func (w *Watchdog) beginWait() {
	w.since = time.Now()
	if w.timer == nil && !w.stopped {
		w.timer = time.AfterFunc(w.timeout, w.check)
	}
}

// endSilence ends the current silence, if there is one. w.mu must be held.
func (w *Watchdog) endSilence() {
	if w.silence != nil {
		w.end()
		w.silence = nil
		w.silent = make(chan struct{})
	}
}

// check begins a silence if the timeout has elapsed, and otherwise sets the timer for the rest of it.
func (w *Watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.timer = nil
	if w.inFlight == 0 || w.stopped {
		return
	}

	// A batch that waits behind others on a shared connection is not late while those are answered.
	waited := time.Since(w.since)
	if w.shared != nil {
		waited = min(waited, w.shared.waited())
	}
	if waited < w.timeout {
		w.timer = time.AfterFunc(w.timeout-waited, w.check)
		return
	}

	silence, end := context.WithCancel(context.Background())
	w.silence = silence
	w.end = end
	close(w.silent)
	w.group.Go(func() { w.alarms.OnSilent(silence) })
}

func (w *Watchdog) waited() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.since)
}
