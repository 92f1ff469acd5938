package redlock

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file implements requests to release a lock. A request is a marker on the nodes that contains the holder's token,
// so it does not affect later holders.

// AskFor asks the current holder of the lock on name to release it, and does not wait for the release. A holder that
// watches [Lease.Wanted] is notified within a third of its TTL, and may ignore the request. AskFor also returns nil if
// the lock is free. Readers are not asked. To ask each holder until you acquire the lock, use [WithAsking].
//
// A caller of this Locker that waits for the lock, or begins to wait within the max TTL, goes ahead of other processes'
// waiters, as with WithAsking. After the holder releases the lock, the other waiters are kept out for up to about two
// node timeouts, so ask only for a lock that you will acquire.
//
// If too few nodes answered, the error is a *[QuorumError] that matches [ErrNoQuorum]. An invalid name, or a list of
// nodes that is not in force, is an [ErrConfig], as for [Locker.Inspect].
func (l *Locker) AskFor(ctx context.Context, name string) error {
	bucket := l.settings.lock.bucket
	token, err := l.holderOf(ctx, name, bucket)
	if token == "" {
		return err
	}

	// The line learns of the request before the holder does, since the holder may release at once.
	l.lines.RecordReleaseRequest(name, l.settings.maxTTL)
	return marker.NewReleaseRequest(l.nodes, name, bucket).Write(ctx, token)
}

// holderOf returns the token of the lock's exclusive holder, or "" if there is none.
func (l *Locker) holderOf(ctx context.Context, name, bucket string) (token string, err error) {
	s, err := l.inspectIn(ctx, name, bucket)
	switch {
	case err != nil:
		return "", err
	case s.Token == "" && !s.Known && !s.InDoubt:
		return "", l.nodes.NoMajority(name, 0, nil)
	}
	return s.Token, nil
}

// WithAsking makes Acquire ask each holder that it waits for to release the lock, once a second, as [Locker.AskFor]
// does. The caller also moves to the front of the queue, except that it stays behind earlier callers with WithAsking or
// [WithFair], and behind any waiters ahead of those. Use it, for example, for the preferred leader of an election. A
// caller of a [Semaphore] asks the holder of one permit. By default no holder is asked.
func WithAsking() LockOption {
	return lockOption(func(s *lockSettings) {
		s.asking = true
		s.given |= optAsking
	})
}

// namesToAsk returns the locks whose holders the call asks to release: all of its locks, or for a semaphore one random
// permit that ctx does not carry.
func (r *request) namesToAsk(ctx context.Context) []string {
	if r.kind != kindSemaphore {
		return r.lockNames()
	}

	others := slices.DeleteFunc(slices.Clone(r.names), func(name string) bool { return r.l.leaseIn(ctx, name) != nil })
	return []string{others[rand.IntN(len(others))]} // #nosec G404 -- any will do
}

// askHolders asks the holders of names to release until ctx ends, and returns the last token that it asked for each
// lock. It starts only once the call has joined the queue, so that the released lock goes to this call. The pause of a
// second between rounds starts after the last answer, so it does not limit the round-trip time.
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

// withdrawRequests withdraws any request in asked that is addressed to the caller's own lease, which would ask the
// caller to release what it has just acquired. A hand-over keeps the token, and askHolders may also have read the
// caller's own key. lease may be nil.
func (r *request) withdrawRequests(ctx context.Context, lease *Lease, asked map[string]string) {
	for name, token := range asked {
		if lease != nil && token == lease.Token() {
			marker.NewReleaseRequest(r.l.nodes, name, r.opts.bucket).Withdraw(context.WithoutCancel(ctx), token)
		}
	}
}

// Wanted returns a channel that is closed within a third of the TTL after somebody asks for the lock, or for one lock
// of a multi-lock ([Locker.AskFor], [WithAsking]). The lease continues until its holder releases it. The lock then goes
// to the process that asked, and is not handed over to a caller in this one. The first call of Wanted starts polling
// the nodes, as often as the lease is renewed.
func (le *Lease) Wanted() <-chan struct{} { return le.hold.wanted() }
