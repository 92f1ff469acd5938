package redlock

import (
	"context"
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
// Only the current holder is asked; use [WithAsking] to ask each holder until you acquire the lock. For a lock
// that is acquired with [WithBucket], make the Locker with that option. If too few nodes answered, the error is a
// *[QuorumError] that matches [ErrNoQuorum]. A list of nodes that is not in force is an [ErrConfig], as for
// [Locker.Inspect].
func (l *Locker) AskFor(ctx context.Context, name string) error {
	_, err := l.askFor(ctx, name, l.settings.lock.bucket)
	return err
}

// askFor says whom it asked, also where that may have failed.
func (l *Locker) askFor(ctx context.Context, name, bucket string) (token string, err error) {
	s, err := l.inspectIn(ctx, name, bucket)
	switch {
	case err != nil || s.Known && s.Token == "":
		return "", err
	case s.Token == "":
		return "", l.nodes.NoMajority(name, 0, nil)
	}
	return s.Token, marker.NewWish(l.nodes, name, bucket).Make(ctx, s.Token)
}

// WithAsking makes Acquire ask each holder that it waits for to release the lock, once a second, as
// [Locker.AskFor] does. Together with [WithFair] the caller also acquires the lock next, before all waiters
// without WithFair; a preferred leader works this way. A caller of a [Semaphore] asks the holder of one permit. By
// default no holder is asked.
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

// askHolders asks the holders until ctx ends, and returns the token that it asked last for each lock. Its pause of a
// second begins after the last answer, so it bounds no round trip.
func (r *request) askHolders(ctx context.Context) (asked []string) {
	names := r.lockNames()
	asked = make([]string, len(names))
	for more := true; more; more = r.l.nodes.Pause(ctx, time.Second) {
		for i, name := range names {
			if token, _ := r.l.askFor(ctx, name, r.opts.bucket); token != "" {
				asked[i] = token
			}
		}
	}
	return asked
}

// unask takes the request back where it has reached the caller's own lease, which may be nil.
func (r *request) unask(ctx context.Context, lease *Lease, asked []string) {
	if lease == nil || !slices.Contains(asked, lease.Token()) {
		return
	}
	for _, name := range r.lockNames() {
		marker.NewWish(r.l.nodes, name, r.opts.bucket).TakeBack(context.WithoutCancel(ctx), lease.Token())
	}
}

// Wanted returns a channel that is closed within a third of the TTL after somebody asks for the lock, or for one
// lock of a multi-lock ([Locker.AskFor], [WithAsking]). The lease continues until its holder releases it; the
// lock then goes to another process, and is not handed over to a caller in this one. From the first call of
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
		go func() { o.listens(gen) }()
	}
	return o.wanted
}

// listens looks once whether somebody asked for the name, and again later while the lease stands.
func (o *owner) listens(gen uint32) {
	l := o.l
	if o.check(gen) != nil || l.nodes.IsClosed() {
		return
	}
	for _, name := range o.state.Names() {
		if marker.NewWish(l.nodes, name, o.opts.bucket).IsFor(context.Background(), o.state.ID) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if o.state.Generation == gen {
				o.asked = true
				close(o.wanted)
			}
			return
		}
	}
	l.settings.clock.AfterFunc(o.state.TTL/3, func() { o.listens(gen) })
}
