package locate

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file asks where the configured addresses of a deployment lead now. home.go has the rules that judge the replies.

// crowdProbeGap is the mean time between two probes of all clients of a crowded server together.
const crowdProbeGap = 250 * time.Millisecond

// ProbesPerInterval returns how many probes that serve only a warning a client makes in an interval, on average. It is at most 1.
// crowd is the result of [hedge.Patience.Crowd].
func ProbesPerInterval(interval time.Duration, crowd int) float64 {
	return interval.Seconds() / max(interval.Seconds(), float64(crowd)*crowdProbeGap.Seconds())
}

// PlanProbe reports whether a probe is due in the interval that begins now, and after which delay. A client in use calls it
// once in each interval. crowd is the result of [hedge.Patience.Crowd].
//
// A probe that serves only a warning is due once in crowd times crowdProbeGap. Any other is due in each interval, at once.
func (h *Home) PlanProbe(interval time.Duration, crowd int) (delay time.Duration, isDue bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	// A client that has left a deployment may be locking on strangers, and only its own probe brings it back (hazard H44).
	hasLeft := len(h.former) > 0
	if crowd == 0 || hasLeft || !h.abandonedAt.IsZero() {
		return 0, true
	}

	// Clients that started together must get their turns in different intervals, and at different times within one.
	if h.probeCredit == 0 {
		h.probeCredit = float64(hedge.NewJitter())
	}
	h.probeCredit += ProbesPerInterval(interval, crowd)
	if h.probeCredit <= 1 {
		return 0, false
	}

	h.probeCredit--
	return hedge.NewJitter().ShortenBy(interval, interval), true
}

// Prober says how to find out where the configured addresses of a deployment lead.
type Prober struct {
	Configured []string
	Ask        func(ctx context.Context, addr string) (Members, error) // over a connection that is new, or nearly so
	LookUp     func(ctx context.Context)                               // runs a lookup, which may change the Home
	Disconnect func(addrs []string)                                    // closes the lookups' connections to addrs; nil if Ask has replaced them
}

// Probe returns the configured addresses that lead to another deployment, on which new clients may lock. It skips those
// that fail or are late. If they lead back to the deployment that the client has left, the client returns there.
func (h *Home) Probe(ctx context.Context, p Prober) (strangers []string) {
	s := h.NewSearch(p.Configured)
	if s.IsFirst() {
		return nil
	}

	shown := p.askAll(ctx)
	s.shown = shown
	defer func() { s.noteAbandoned() }()
	if len(s.strangers()) == 0 {
		return nil
	}

	// Over its open connections, a client that returns would only find the strangers again.
	hasReturned := s.returnIfLedBack()
	if hasReturned && p.Disconnect != nil {
		p.Disconnect(p.Configured)
	}

	// The client may be about to follow, as when its deployment has just been created anew. That needs no warning.
	p.LookUp(ctx)

	s = h.NewSearch(p.Configured)
	s.shown = shown
	return s.strangers()
}

// noteAbandoned records whether a new client would find only strangers, as far as the probe s shows.
func (s *Search) noteAbandoned() {
	h := s.home
	h.mu.Lock()
	defer h.mu.Unlock()

	switch {
	case len(s.strangers()) == 0 || slices.ContainsFunc(s.configured, s.leadsHome):
		h.abandonedAt = time.Time{}
	case h.abandonedAt.IsZero():
		h.abandonedAt = time.Now()
	}
}

// IsAbandoned reports whether the configured addresses have led only to another deployment for longer than a name stays stale. New
// clients then lock there, so the votes of this deployment must not count.
func (h *Home) IsAbandoned() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.abandonedAt.IsZero() && time.Since(h.abandonedAt) >= LeaveInDoubtAfter
}

// askAll returns the members that are shown at each configured address that answers in time.
func (p Prober) askAll(ctx context.Context) map[string]Members {
	// The deferred calls first cancel the late queries and then wait for them.
	var queries sync.WaitGroup
	defer queries.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	shown := make(map[string]Members)
	poll := hedge.NewPoll(ctx, &queries, len(p.Configured), p.Ask)
	poll.Ask(p.Configured)
	for poll.IsOnTime() && ctx.Err() == nil {
		if a, ok := poll.Next(nil); ok && a.Err == nil {
			shown[a.Addr] = a.Value
		}
	}
	return shown
}
