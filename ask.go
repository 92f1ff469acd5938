package redlock

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file is how a holder is asked to release. The request is a marker on the nodes with the holder's token in it,
// so it concerns no later holder.

// AskFor asks the holder of the lock on name to release it, and does not wait. A holder that listens
// ([Lease.Wanted]) is notified within a third of its TTL, and decides for itself. AskFor also returns nil if the
// lock is free. Readers are not asked.
//
// A caller of this Locker that waits for the lock, or begins to within the max TTL, goes before other processes' waiters as
// with WithAsking. After its release the lock is kept from the other waiters for up to two node timeouts, so ask only for
// a lock that you will acquire. Only the current holder is asked; use [WithAsking] to ask each holder until you acquire the lock. For a lock
// that is acquired with [WithBucket], make the Locker with that option. If too few nodes answered, the error is a
// *[QuorumError] that matches [ErrNoQuorum]. A list of nodes that is not in force is an [ErrConfig], as for
// [Locker.Inspect].
func (l *Locker) AskFor(ctx context.Context, name string) error {
	bucket := l.settings.lock.bucket
	token, err := l.holderOf(ctx, name, bucket)
	if token == "" {
		return err
	}
	l.lines.RecordReleaseRequest(name, l.settings.maxTTL) // first, since the holder may release at once
	return marker.NewReleaseRequest(l.nodes, name, bucket).Write(ctx, token)
}

// holderOf returns the token of the holder to ask, and "" for none.
func (l *Locker) holderOf(ctx context.Context, name, bucket string) (token string, err error) {
	s, err := l.inspectIn(ctx, name, bucket)
	switch {
	case err != nil:
		return "", err
	case s.Token == "" && !s.Known:
		return "", l.nodes.NoMajority(name, 0, nil)
	}
	return s.Token, nil
}

// WithAsking makes Acquire ask each holder that it waits for to release the lock, once a second, as
// [Locker.AskFor] does. The caller also goes to the front of the queue: it stays behind earlier callers with
// WithAsking or [WithFair], and behind those who waited before these. A preferred leader works this way. A caller of
// a [Semaphore] asks the holder of one permit. By default no holder is asked.
func WithAsking() LockOption {
	return lockOption(func(s *lockSettings) { s.asking, s.given = true, s.given|optAsking })
}

// lockNames returns the names of all locks that the call wants.
func (r *request) lockNames() []string {
	if r.names == nil {
		return []string{r.name}
	}
	return r.names
}

// namesToAsk returns the locks whose holders the call asks: all that it wants, or one permit that ctx does not carry.
func (r *request) namesToAsk(ctx context.Context) []string {
	if !r.semaphore {
		return r.lockNames()
	}
	others := slices.DeleteFunc(slices.Clone(r.names), func(name string) bool { return r.l.leaseIn(ctx, name) != nil })
	return []string{others[rand.IntN(len(others))]} // #nosec G404 -- any will do
}

// askHolders asks the holders until ctx ends, and returns the token that it asked last for each lock. It begins when the
// call stands in the queue, so that the release is for it. Its pause of a second begins after the last answer, so it
// bounds no round trip.
func (r *request) askHolders(ctx context.Context, names []string) (asked map[string]string) {
	select {
	case <-r.joined:
	case <-ctx.Done():
		return nil
	}
	asked = make(map[string]string)
	for more := true; more; more = r.l.nodes.Pause(ctx, time.Second) {
		for _, name := range names {
			if token, _ := r.l.holderOf(ctx, name, r.opts.bucket); token != "" {
				asked[name] = token
				_ = marker.NewReleaseRequest(r.l.nodes, name, r.opts.bucket).Write(ctx, token) // the next round asks again
			}
		}
	}
	return asked
}

// withdrawRequests takes the request back where it has reached the caller's own lease, which may be nil.
func (r *request) withdrawRequests(ctx context.Context, lease *Lease, asked map[string]string) {
	for name, token := range asked {
		if lease != nil && token == lease.Token() {
			marker.NewReleaseRequest(r.l.nodes, name, r.opts.bucket).Withdraw(context.WithoutCancel(ctx), token)
		}
	}
}

// Wanted returns a channel that is closed within a third of the TTL after somebody asks for the lock, or for one
// lock of a multi-lock ([Locker.AskFor], [WithAsking]). The lease continues until its holder releases it; the
// lock then goes to the process that asked, and is not handed over to a caller in this one. From the first call of
// Wanted on, the nodes are polled as often as for a renewal.
func (le *Lease) Wanted() <-chan struct{} {
	o := le.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	if le.gen != o.state.Generation {
		return nil // for ever, as nobody can want what is over
	}
	if o.wanted == nil {
		o.wanted = make(chan struct{})
		gen := le.gen // not the Lease: one that is forgotten is not renewed
		go func() { o.pollWanted(gen) }()
	}
	return o.wanted
}

// pollWanted looks once whether somebody asked for the name, and again later while the lease stands.
func (o *owner) pollWanted(gen uint32) {
	l := o.l
	if o.check(gen) != nil || l.nodes.IsClosed() {
		return
	}
	for _, name := range o.state.Names() {
		if marker.NewReleaseRequest(l.nodes, name, o.opts.bucket).IsFor(context.Background(), o.state.ID) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if o.state.Generation == gen {
				o.asked = true
				close(o.wanted)
			}
			return
		}
	}
	l.settings.clock.AfterFunc(o.state.TTL/3, func() { o.pollWanted(gen) })
}
