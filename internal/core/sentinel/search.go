package sentinel

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/usercode"
)

// This file keeps the roster of a failover client's Watch. The sentinels' hello messages (hello.go) only say whom to
// ask: as in any group, a majority of the sentinels names the master. The client's field confirmed has the roster of
// the last successful lookup by any of its Lockers.

// search is the state of a Watch that has to find its sentinels.
type search struct {
	first         sync.Once
	preparing     context.Context // ends when the first lookup has ended or is late
	prepared      context.CancelFunc
	again         chan struct{} // closed when the latest hearAgain has ended; guarded by Watch.mu
	needsPassword atomic.Bool   // a sentinel has asked for a password
}

// Prepare is called before an attempt to acquire. It waits until the Watches of failover clients have looked for their
// sentinels once, or ctx ends. That takes seconds, which would otherwise count against the validity of the first lease.
// spare is how many of the Locker's nodes a majority can do without; that many Watches are not waited for.
func Prepare(ctx context.Context, watches []*Watch, spare int) {
	var pending []context.Context
	for _, w := range watches {
		if w.search != nil && w.search.preparing.Err() == nil {
			w.search.first.Do(w.startFirstLookup)
			pending = append(pending, w.search.preparing)
		}
	}
	if len(pending) <= spare {
		return
	}

	ready := make(chan struct{}, len(pending))
	for _, preparing := range pending {
		context.AfterFunc(preparing, func() { ready <- struct{}{} })
	}
	for range len(pending) - spare {
		select {
		case <-ready:
		case <-ctx.Done():
		}
	}
}

func (w *Watch) startFirstLookup() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}

	w.wg.Go(func() {
		defer w.search.prepared()
		inherited := w.group.client.confirmed.Load() != nil

		// The roster of an earlier Locker may name sentinels that are gone. Errors are left to the caller's own lookup.
		if _, err := w.Master(locate.LookupTTL); err != nil && inherited {
			usercode.Await(w.hearAgain(), 2*helloTime) // hear has to connect before it listens for helloTime
			_, _ = w.Master(0)                         // 0, so that the failed lookup is not reused
		}
	})
}

// findSentinels returns the roster, and first finds one if there is none. Only a failover client's Watch starts
// without.
func (w *Watch) findSentinels(ctx context.Context) (*roster, error) {
	if r := w.roster.Load(); r != nil {
		return r, nil
	}

	// Listening takes seconds, so prefer the roster that another Locker has found for the same client.
	if r := w.group.client.confirmed.Load(); r != nil {
		w.roster.Store(r)
		return r, nil
	}

	// In test mode the client may lead to a test double, on which no sentinel would be heard.
	if found, err := w.findDouble(ctx); found || err != nil {
		return w.roster.Load(), err
	}
	return w.hearRoster(ctx)
}

// hearRoster replaces the roster by the sentinels that announce themselves now. The IDs from the last successful lookup
// are kept, so that askMember still takes those sentinels for members of the group.
func (w *Watch) hearRoster(ctx context.Context) (*roster, error) {
	var last roster
	if r := w.group.client.confirmed.Load(); r != nil {
		last = *r
	}

	r, err := hear(ctx, w.group.hellos, last.name, w.timeout)
	if err != nil {
		return nil, err
	}
	maps.Copy(r.ids, last.ids)
	w.roster.Store(r)
	return r, nil
}

// hearAgain starts hearRoster, unless that is running, and returns a channel that is closed at its end. It is called
// when a lookup finds no master, since the sentinels may have been replaced. Lookups do not wait for it, since
// sentinels also disagree for a moment in every failover.
func (w *Watch) hearAgain() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed && usercode.IsDone(w.search.again) {
		done := make(chan struct{})
		w.search.again = done
		w.wg.Go(func() {
			defer close(done)
			_, _ = w.hearRoster(hedge.Patient(w.ctx)) // callers get the error of the lookup
		})
	}
	return w.search.again
}

// keepRoster records, after a successful lookup, the sentinels that a majority has listed in view. They replace those
// of r over time, and later Lockers of the same client start from them.
func (w *Watch) keepRoster(r roster, view *mergedView, found witnesses) {
	r.witnesses = found
	if len(view.discovered) >= r.size { // there are fewer just after SENTINEL RESET
		r.addrs = view.discovered
		r.ids = view.ids
	}
	w.roster.Store(&r)
	w.group.client.confirmed.Store(&r)
}

// newSearch returns the search of a Watch. It makes wire give the master's credentials to sentinels that ask for some,
// since many deployments have one password for both.
func newSearch(ctx context.Context, wire Wire) *search {
	s := &search{again: make(chan struct{})}
	s.preparing, s.prepared = context.WithCancel(ctx)
	close(s.again)

	if r, ok := wire.(*Redis); ok {
		r.Sentinel.CredentialsProviderContext = func(ctx context.Context) (username, password string, err error) {
			if !s.needsPassword.Load() { // a sentinel without a password may refuse a login
				return "", "", nil
			}
			return redisconn.Credentials(ctx, &r.Master)
		}
	}
	return s
}
