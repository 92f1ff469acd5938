package hedge

import (
	"context"
	"os"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file has the one rule by which a late request gets a second connection beside it. If the network has swallowed the
// request, only another connection helps. If the server is overloaded, the handshake makes more requests late, and a fleet can
// keep the server down that way. The two look alike, so a second connection needs one of these reasons:
//
//   - Few Lockers use the server, so that their handshakes cannot overload it.
//   - The connection is cut off: the server's host does not acknowledge what was sent.
//   - A renewal has used up a quarter of the time that its lease had left, or the Locker closes.
//   - Callers have waited for seconds.

// These limit a rate, and are no timeouts.
const (
	// CrowdPause is for how long callers wait before they are a reason for a second connection. It is also the pause of other
	// retries on a crowded server. Less its jitter, it is still about the interval of a healthy address's probes.
	CrowdPause = 2500 * time.Millisecond
	// restingPause replaces it if no caller waits, and limits it on an overloaded server. Idle dials are as far apart.
	restingPause = 8 * time.Second
)

// reviewEvery is how often a wait looks for a reason that has come up since it began.
const reviewEvery = 250 * time.Millisecond

// Patience applies the rule to one node: a server, a Sentinel group with its sentinels, or a Cluster with all its members. It is
// safe for concurrent use. A nil Patience is that of a quiet server, and of a Locker that holds leases.
type Patience struct {
	demand  *Demand
	crowd   crowd
	hurried signal
}

// NewPatience returns the Patience for a node of the Locker with the given Demand.
func NewPatience(demand *Demand) *Patience { return &Patience{demand: demand} }

// Hurry ends the waits for a second connection that the node is in. It is for a new master, which the late requests would
// never reach, and for an exit.
func (p *Patience) Hurry() {
	if p != nil {
		p.hurried.raise()
	}
}

// Demand returns the Demand of the node's Locker.
func (p *Patience) Demand() *Demand {
	if p == nil {
		return nil
	}
	return p.demand
}

// wait is the time for which one request goes on alone.
type wait struct {
	patience *Patience
	began    time.Time     // when the request was sent
	quiet    time.Duration // how long the wait is on a server with few clients
	least    time.Duration // how long it is if there is a reason for haste
	backlog  time.Duration // of the server; 0 unless it is known to be overloaded
	isCutOff func() bool   // of the request's connection; nil if nothing can show that

	isShort bool // see shorten
	jitter  Jitter
	// Either of these ends the wait. A call that wakes the Locker does so only on a quiet server.
	hurried, woken <-chan struct{}
}

// newWait returns the wait of a request that was sent at began. It is over at once on a server with few clients.
func (p *Patience) newWait(began time.Time) *wait {
	w := &wait{patience: p, began: began, jitter: NewJitter()}
	if p != nil {
		w.hurried = p.hurried.next()
	}
	if !p.IsCrowded() {
		w.woken = p.Demand().nextWaking()
	}
	return w
}

// left returns how much longer the request must go on alone, as things stand. It is zero or negative once there is a reason
// for a second connection.
func (w *wait) left() time.Duration {
	demand := w.patience.Demand()
	length := w.quiet
	if w.patience.IsCrowded() {
		length = w.crowded()
	}

	// The wait shrinks with the time that is left, so the last attempt has time to connect, also over a slow link.
	// A third of what is left now is a quarter of what was left at the start of the wait.
	if leaseLeft, isDue := demand.leaseLeft(); isDue {
		length = min(length, leaseLeft/3)
	}
	if w.isShort || (w.isCutOff != nil && w.isCutOff()) {
		length = 0
	}
	return max(length, w.least) - time.Since(w.began)
}

// crowded returns how long the wait is on a crowded server. Its backlog grows with the crowd, and so must the wait.
func (w *wait) crowded() time.Duration {
	length := max(w.patience.Demand().Need().longestPause(), 2*w.backlog)
	return w.jitter.Shorten(max(min(length, restingPause), w.patience.fleetRound()))
}

// review returns a channel that is closed when the wait should be reviewed again, or nil if it is over.
func (w *wait) review() <-chan struct{} {
	left := w.left()
	if left <= 0 {
		return nil
	}
	return clock.After(min(left, reviewEvery))
}

// shorten cuts the wait to its least length, after hurried or woken.
func (w *wait) shorten() {
	w.hurried = nil
	w.woken = nil
	w.isShort = true
}

// await returns when the wait is over or ctx ends. If it lasts for another timeout, it counts as a late request of ctx, as
// the second connection would have been by then.
func (w *wait) await(ctx context.Context, timeout time.Duration) {
	late := clock.After(timeout)
	for review := w.review(); review != nil; review = w.review() {
		select {
		case <-review:
		case <-late:
			late = nil
			ReportLate(ctx, os.ErrDeadlineExceeded)
		case <-w.hurried:
			w.shorten()
		case <-w.woken:
			w.shorten()
		case <-ctx.Done():
			return
		}
	}
}

// AwaitReason waits until a request that was sent at began, and is late, may get a second connection beside it, or until ctx
// ends. On a server with few clients that is at once. A wait of more than timeout counts as a late request of ctx.
func (p *Patience) AwaitReason(ctx context.Context, began time.Time, timeout time.Duration) {
	p.newWait(began).await(ctx, timeout)
}

// longestPause returns for how long a late request may go on alone.
func (n Need) longestPause() time.Duration {
	if n == Resting {
		return restingPause
	}
	return CrowdPause
}
