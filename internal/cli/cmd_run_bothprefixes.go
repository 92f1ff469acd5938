package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// An empty REDLOCK_PREFIX is "" to the command of 0.1, and the default prefix to later ones. Where both prefixes are in
// use, run and elect therefore hold their lock under both. The default prefix comes first, or two runs could deadlock.

// errDefaultFirst reports that the default prefix came into use while a run was waiting under "".
var errDefaultFirst = errors.New("the lock must first be acquired under the default prefix")

// inPrefixOrder calls attempt, and after errDefaultFirst calls it again with the default prefix.
func (a *app) inPrefixOrder(attempt func() error) error {
	for {
		if err := attempt(); !errors.Is(err, errDefaultFirst) {
			return err
		}
		a.flags.Prefix = config.DefaultPrefix
	}
}

// holdBoth returns the lease under which the command may run, and a function that releases what it has added to lease.
// It reads the seals only now, because the nodes may have been down or empty when the prefix was chosen.
func (c *runCmd) holdBoth(a *app, s *supervise.Supervisor, lease *redlock.Lease) (held supervise.Lease, release func(), err error) {
	if a.eitherPrefixOn == nil {
		return lease, func() {}, nil
	}

	ctx, stop := untilEither(s.Context(), lease.Context())
	defer stop()
	held, release, err = c.addOtherPrefix(ctx, a, lease)

	if by, ok := errtype.As[supervise.SignalError](context.Cause(ctx)); ok && err != nil {
		return nil, nil, a.exitBySignal(by)
	}
	if err != nil {
		return nil, nil, cmp.Or(lease.Err(), err)
	}
	return held, release, nil
}

// addOtherPrefix also acquires the lock under the prefix that lease does not have, if clients use that prefix. If that
// is the default prefix, it returns errDefaultFirst, and the caller releases lease and begins again.
func (c *runCmd) addOtherPrefix(ctx context.Context, a *app, lease *redlock.Lease) (held supervise.Lease, release func(), err error) {
	other := ""
	if a.flags.Prefix == "" {
		other = config.DefaultPrefix
	}

	var use nodeset.PrefixUse
	err = c.awaitQuorum(ctx, a, func() error {
		use = a.prefixUse(ctx, a.eitherPrefixOn, other)
		return use.Err
	})
	switch {
	// Without a seal, no client locks under that prefix. A seal with other settings refuses every client that has this
	// environment, so it belongs to another service.
	case !use.Alike:
		return lease, func() {}, err
	case other == config.DefaultPrefix:
		return nil, nil, errDefaultFirst
	}

	// The first Locker already logs the nodes' faults.
	l, err := c.newLocker(a, a.eitherPrefixOn, redlock.WithKeyPrefix(""), redlock.WithLogger(logTo(io.Discard)), c.renewals.signalHook())
	if err != nil {
		return nil, nil, err
	}

	second, err := c.acquireUnprefixed(ctx, a, l, lease.Names()[0])
	if err != nil {
		_ = l.Close()
		return nil, nil, fmt.Errorf("%w; %s", err, whyUnprefixed)
	}

	both, stop := untilEither(lease.Context(), second.Context())
	return &leasePair{lease, second, both}, func() {
		stop()
		c.releaseUnprefixed(a, l, second)
	}, nil
}

// releaseUnprefixed releases the second lease, and shuts its Locker down. A wait for the nodes goes on in the background,
// or the first lease could expire before its release.
func (c *runCmd) releaseUnprefixed(a *app, l *redlock.Locker, second *redlock.Lease) {
	shutDown := c.prepareShutDown(a, l)
	released := make(chan struct{})
	a.shutdowns.Go(func() {
		_ = second.Release(a.ctx) // if this fails, the key expires
		close(released)
		shutDown()
	})

	// Wait briefly, so that the next holder of the first lock finds the second one free. Half of releaseTime remains
	// for the release of the first.
	select {
	case <-released:
	case <-time.After(c.exitWaits.releaseTime / 2):
	}
}

const whyUnprefixed = "this is the lock without a prefix, which is needed too while REDLOCK_PREFIX is set and empty"

// acquireUnprefixed acquires the second lock. It only excludes other holders: the fencing token and the run record
// belong to the first.
func (c *runCmd) acquireUnprefixed(ctx context.Context, a *app, l *redlock.Locker, name string) (*redlock.Lease, error) {
	defer a.explainWait(l, name, "", func(s redlock.Status) {
		if !c.isSilent() {
			fmt.Fprintf(a.stderr, "redlock: notice: waiting for %q%s; %s\n", name, holderOf(s), whyUnprefixed)
		}
	})()

	opts := []redlock.LockOption{redlock.WithMinHold(time.Duration(c.HoldAtLeast)), c.waitOption()}
	if c.Shared {
		return l.AcquireShared(ctx, name, opts...)
	}
	return l.Acquire(ctx, name, append(opts, redlock.WithLabel(c.label(a)))...)
}

// untilEither returns a context that ends with the first of two.
func untilEither(one, other context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(one)
	detach := context.AfterFunc(other, cancel)
	return ctx, func() { detach(); cancel() }
}

// leasePair is a [supervise.Lease] that lasts while both of its leases do.
type leasePair struct {
	first, second *redlock.Lease
	ctx           context.Context //nolint:containedctx // a lease has a context
}

// Until returns the earlier expiry.
func (p *leasePair) Until() time.Time {
	first, second := p.first.Until(), p.second.Until()
	if second.Before(first) {
		return second
	}
	return first
}

// Err returns why one of the leases has ended, or nil.
func (p *leasePair) Err() error { return cmp.Or(p.first.Err(), p.second.Err()) }

// Context returns a context that ends with either lease.
func (p *leasePair) Context() context.Context { return p.ctx }

// Extend extends both leases.
func (p *leasePair) Extend(ctx context.Context, ttl time.Duration) error {
	return errors.Join(p.first.Extend(ctx, ttl), p.second.Extend(ctx, ttl))
}
