package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file repeats the calls of a Lease while no quorum answers (WithQuorumWait).

// quorumDeadline returns until when a call of the Lease that begins now may wait for a quorum, or the zero time if it does not.
func (h *hold) quorumDeadline() time.Time {
	if h.quorumWait == 0 {
		return time.Time{}
	}
	return quorumDeadline(time.Now(), h.quorumWait)
}

// retryForQuorum calls try, and repeats it while no quorum votes and until is ahead. until may move meanwhile. The first
// try gets its whole node timeout, as it does without WithQuorumWait, and the context of a later one ends at until.
// The calls of a lease go on during a Shutdown. If the Locker is closed, the result is the error of the last try.
func (l *Locker) retryForQuorum(ctx context.Context, until func() time.Time, try func(context.Context) error) error {
	turns := l.newQuorumWait(l.nodes.Closed)
	err := try(ctx)

	for lacksQuorum(err) && time.Now().Before(until()) {
		l.logOutage(err) // the caller sees no error while the call goes on
		switch ended := turns.pause(ctx, err, until(), nil); {
		case ended != nil && ctx.Err() != nil:
			return ended
		case ended != nil, !time.Now().Before(until()):
			return err
		}

		bounded, cancel := context.WithDeadline(ctx, until())
		err = try(bounded)
		cancel()
		turns.report(err)
	}
	return err
}

// retryWhileValid calls try, and repeats it while no quorum votes: until the deadline, or until the lease ends, whose
// error it then returns.
func (h *hold) retryWhileValid(ctx context.Context, deadline time.Time, try func(context.Context) error) error {
	if deadline.IsZero() {
		return try(ctx)
	}

	ld := h.driver
	until := func() time.Time { return earlier(deadline, time.Now().Add(ld.aliveFor(h.gen))) }
	err := ld.l.retryForQuorum(ctx, until, try)
	if lacksQuorum(err) {
		return cmp.Or(ld.check(h.gen), err)
	}
	return err
}

// retryBeforeRelease is retryWhileValid for the work that precedes a release. It uses at most half of what is left of the
// lease, which was valid when its holder had finished, and must not count as lost because of the wait.
func (h *hold) retryBeforeRelease(ctx context.Context, deadline time.Time, try func(context.Context) error) {
	_ = h.retryWhileValid(ctx, earlier(deadline, time.Now().Add(h.driver.aliveFor(h.gen)/2)), try)
}

// advise completes an error of the Lease for its caller: with the kinds of ErrConfig if misconfigured nodes leave no quorum,
// and otherwise with the advice on WithQuorumWait. A program of package redsync knows neither.
func (h *hold) advise(err error, deadline time.Time) error {
	q, ok := err.(*QuorumError) //nolint:errorlint // a LostError keeps its one kind
	if !ok || q.isHeld() || h.options().byValue != nil {
		return err
	}

	own := *q // withKinds changes it, and several calls may share q
	err = h.driver.l.majority().withKinds(&own)
	if own.config != nil {
		return err
	}
	return withQuorumAdvice(err, deadline)
}

// aliveFor returns how much longer the lease of generation gen lasts without a renewal.
func (ld *leaseDriver) aliveFor(gen uint32) time.Duration {
	now := clock.Read(ld.l.settings.clock)
	ld.mu.Lock()
	defer ld.mu.Unlock()

	if gen != ld.state.Generation || ld.state.Phase != protocol.Held {
		return 0
	}
	return min(ld.state.Validity.Left(now.Instant)-ld.state.Margin(), ld.endAt()-now.Mono)
}

// lateRefusal returns the error of the latest extend round, if that has failed and its answers by now are those of a quorum.
// A round fails as soon as it cannot succeed, so its own error may blame an outage although a quorum votes.
func (ld *leaseDriver) lateRefusal(gen uint32) error {
	ld.mu.Lock()
	defer ld.mu.Unlock()

	s := &ld.state
	hasFailed := !s.InFlight && s.FailedExtends > 0
	if s.Phase != protocol.Held || s.Generation != gen || !hasFailed {
		return nil
	}

	if refusal := ld.extendError(); refusal.isHeld() {
		return refusal
	}
	return nil
}

// deleteThroughOutage follows the first round of a release with further ones while no quorum
// answers: until the deadline, or until the keys have expired anyway.
func (ld *leaseDriver) deleteThroughOutage(ctx context.Context, deadline time.Time) {
	now := clock.Read(ld.l.settings.clock)
	ld.mu.Lock()
	deadline = earlier(deadline, time.Now().Add(ld.state.KeysLeft(now.Instant)))
	ld.mu.Unlock()

	isFirst := true
	_ = ld.l.retryForQuorum(ctx, func() time.Time { return deadline }, func(ctx context.Context) error { // finishRelease builds the error
		if !isFirst {
			ld.sendDeletes(ld.repeatRelease(), clock.Quick(ld.l.settings.clock), false)
			_ = ld.await(ctx)
		}
		isFirst = false

		var outage error
		ld.mu.Lock()
		outcome := ld.settleRelease()
		if outcome == protocol.ReleaseNoQuorum {
			outage = ld.releaseError()
		}
		ld.mu.Unlock()

		if outage != nil {
			ld.l.lines.RemoveHolder(&ld.inLine) // the callers of this Locker no longer wait for a holder, but for the nodes
		}
		return outage
	})
}

// repeatRelease begins a further round of a release, and returns its number.
func (ld *leaseDriver) repeatRelease() uint32 {
	ld.mu.Lock()
	defer ld.mu.Unlock()
	ld.result = protocol.ReleaseOpen
	ld.drainSignal()
	return ld.state.BeginRelease()
}
