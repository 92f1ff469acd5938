package locate

import (
	"context"
	"sync"

	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file asks where the configured addresses of a deployment lead now. home.go has the rules that judge the replies.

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
