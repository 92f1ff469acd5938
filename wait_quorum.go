package redlock

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file is how every acquire, Extend and Release waits out an outage. The calls of a Locker take turns to try the
// nodes, and the first that reaches a quorum wakes the others. A caller in a line keeps its place meanwhile.

// WithQuorumWait sets for how long a call goes on while no quorum of the nodes votes: in a quarantine, while a server is
// down, loading, stalled or being replaced, or while this process is too busy to read the answers in time. The call then
// returns [ErrNoQuorum]. With 0 it does so at once. [Forever] waits until the context is done.
//
// d applies even if [WithWait] is shorter, so that a call may wait for the nodes and for no holder. Without the option, a
// call waits for the nodes as long as WithWait allows: by default and with [WithHolderWait] until its context is done, and
// a TryAcquire not at all.
//
// Choose d for each kind of caller: docs/service.md#trying-and-waiting has a table. Tries that have waited through an
// outage go on together, so they refuse each other even if they came seconds apart.
//
// To outlast an outage, d must cover the time until the server is back or replaced, and then the quarantine. With default
// settings, 90 s covers a restart or a failover, also under Sentinel; docs/topologies.md#what-an-outage-costs has the figures.
//
// The option does not change the wait for a holder. A TryAcquire that finds the lock held still returns [ErrHeld] at once.
// d counts from the start of the call, or from when it last found the lock held. A last attempt is made when d is over,
// and may take a node timeout longer; for a call that waits for a holder, one of the last second can stand for it. A job
// with [WithSchedule] does not wait past its next tick.
//
// The option also applies to the lease. [Lease.Extend] then waits for at most d and the lease's validity, and
// [Lease.Release] for at most d and the life of the lock's keys. [Locker.Do] waits for that release too, even after its
// context is done. A lease that expires in the outage is lost all the same.
//
// A try with [WithMinHold] waits for the nodes only if the option is passed to that call, since it could outlast the min
// hold that was to refuse it. Its lease still has the Locker's quorum wait.
func WithQuorumWait(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.quorumWait = d
		s.hasQuorumWait = true
		s.given |= optQuorumWait
	})
}

// Campaign returns the option for the acquire of an election, which finds this method by a type assertion. It takes back
// any quorum wait: the call then waits through every outage, and its lease through none.
func (f lockOption) Campaign() LockOption {
	return lockOption(func(s *lockSettings) {
		f(s)
		s.quorumWait = 0
		s.hasQuorumWait = false
	})
}

// Scheduled returns the option for the acquire of a scheduler's job. The integrations find this method by a type
// assertion, since they cannot tell from their caller's options whether the job has run records.
func (f lockOption) Scheduled(terms marker.Scheduled) LockOption {
	return lockOption(func(s *lockSettings) {
		f(s)
		s.scheduled = &terms
	})
}

// outage is what the calls of a Locker share while they wait for a quorum.
type outage struct {
	turn      chan struct{}                 // full while one call pauses before its try; the others get it in order
	failures  atomic.Int64                  // how many turns have found no quorum since announce
	announced atomic.Pointer[chan struct{}] // closed and replaced by announce
}

func newOutage() *outage {
	o := &outage{turn: make(chan struct{}, 1)}
	announced := make(chan struct{})
	o.announced.Store(&announced)
	return o
}

// firstOutagePause is the longest pause of the first turn.
const firstOutagePause = 10 * time.Millisecond

// nextPause returns the pause before the try of a call that has got the turn. It is not the call's own Backoff, since all
// the others wait behind it.
func (o *outage) nextPause() time.Duration {
	failures := int(o.failures.Add(1))
	return max(FullJitter(firstOutagePause, 500*time.Millisecond)(failures), time.Millisecond)
}

// announce makes all waiting calls try again. It is called when one of them has reached a quorum, or a node is back.
func (o *outage) announce() {
	next := make(chan struct{})
	o.failures.Store(0)
	close(*o.announced.Swap(&next))
}

// quorumWait is one call's wait for a quorum. The call makes it before its first try, calls pause after each try
// that found no quorum, and passes the result of each try to report.
type quorumWait struct {
	outage    *outage
	stop      <-chan struct{} // ends the wait with ErrClosed
	announced <-chan struct{} // from before the last try, so that an announcement during that try is not missed
	hadTurn   bool            // the current try stands for all waiting calls
}

func (l *Locker) newQuorumWait(stop <-chan struct{}) quorumWait {
	return quorumWait{outage: l.outage, stop: stop, announced: *l.outage.announced.Load()}
}

// pause waits until the call is to try again, or until the deadline or a signal on wake, which may be nil. verdict is the
// error of its last try. pause returns an error if ctx ends or the Locker stops.
func (w *quorumWait) pause(ctx context.Context, verdict error, deadline time.Time, wake <-chan struct{}) error {
	// Try when the quarantine ends, even without the turn: on a Cluster, the call that has it may wait for another
	// bucket.
	limit := time.Until(deadline)
	if left := retryAfter(verdict); left > 0 {
		limit = min(limit, left+time.Millisecond)
	}

	// Wait for the turn, and then for the pause that goes with it. An announcement or the limit ends either wait.
	turn := w.outage.turn
	defer func() {
		if turn == nil {
			<-w.outage.turn
		}
	}()
	for limit > 0 {
		began := time.Now()
		timer := time.NewTimer(limit)
		select {
		case turn <- struct{}{}:
			w.hadTurn = true
			turn = nil // disables this case
			limit = min(limit-time.Since(began), w.outage.nextPause())
		case <-timer.C:
			limit = 0
		case <-w.announced:
			limit = 0
		case <-wake:
			limit = 0
		case <-ctx.Done():
			return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx), Verdict: verdict}
		case <-w.stop:
			return ErrClosed
		}
		timer.Stop()
	}

	w.announced = *w.outage.announced.Load()
	return nil
}

// report makes all waiting calls try again, if the try of a call that had the turn has heard from a quorum.
func (w *quorumWait) report(result error) {
	if w.hadTurn && !lacksQuorum(result) && !isFinal(result) {
		w.outage.announce()
	}
	w.hadTurn = false
}

// lacksQuorum reports whether err says that no quorum voted, and a later try may do better.
func lacksQuorum(err error) bool { return errors.Is(err, ErrNoQuorum) && !isFinal(err) }

// withQuorumAdvice returns err with advice on WithQuorumWait, if that would have kept the call from ending for lack of a
// quorum. deadline is when the option was over, or zero if the call had none.
func withQuorumAdvice(err error, deadline time.Time) error {
	if !errors.Is(err, ErrNoQuorum) || time.Now().Before(deadline) {
		return err
	}

	option := diag.ForReader("WithQuorumWait", "--quorum-wait")
	if deadline.IsZero() {
		return appendAdvice(err, "to wait for a quorum, set "+option)
	}
	return appendAdvice(err, "to wait longer for a quorum, raise "+option)
}

// appendAdvice returns err with further advice, if err reports a missing quorum. Several calls may share err, so it is copied.
func appendAdvice(err error, advice string) error {
	q, ok := err.(*QuorumError) //nolint:errorlint // the text of a wrapping error is fixed already
	if !ok || q.isHeld() || advice == "" {
		return err
	}

	advised := *q
	if advised.advice != "" {
		advised.advice += "; "
	}
	advised.advice += advice
	return &advised
}

// quorumDeadline returns when a wait for a quorum that counts from since is over, or the zero time if wait is 0.
func quorumDeadline(since time.Time, wait time.Duration) time.Time {
	if wait == 0 {
		return time.Time{}
	}
	return since.Add(clock.Bound(wait))
}

// withAdvice returns the error with which the call gives up, with any advice on its wait for a quorum.
func (r *request) withAdvice(err error) error {
	// Some programs cannot give the option, and others would repeat their work with it.
	scheduled := r.opts.scheduled
	lacksRecords := scheduled != nil && !r.opts.isJob()
	if lacksRecords || r.reliesOnMinHold() || r.opts.byValue != nil {
		return err
	}

	err = withQuorumAdvice(err, quorumDeadline(r.limits.holder.leftAt, r.limits.outage))
	if scheduled != nil && r.limits.outage > 0 && lacksQuorum(err) {
		err = appendAdvice(err, scheduled.Advice)
	}
	return err
}

// isTry reports whether the call waits for no holder.
func (r *request) isTry() bool {
	return r.opts.wait == 0 || r.opts.holderWait == holderWait{isSet: true}
}

// reliesOnMinHold reports whether the call is a try that only another caller's min hold keeps from repeating the work.
func (r *request) reliesOnMinHold() bool {
	hasOnlyMinHold := r.opts.minHold > 0 && !r.opts.isJob()
	return r.isTry() && hasOnlyMinHold && !r.takesOverKeys()
}

// awaitTurn waits until a call whose try has found no quorum is to try again, which is at retryAt at the latest. It
// returns an error if ctx ends or the Locker stops.
func (r *request) awaitTurn(ctx context.Context, verdict error, retryAt time.Time) error {
	if err := r.turns.pause(ctx, verdict, retryAt, nil); err != nil {
		return err
	}

	// The next try starts afresh, since a failure for lack of a quorum says nothing about the lock.
	r.verdict = verdict
	r.split = nil
	r.last = nil
	r.permitsTried = 0
	r.unadmitted = 0
	return nil
}

// earlier returns the earlier of two times.
func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
