package redlock

import (
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file measures for how long holders keep callers out, for metrics. The hooks cannot show that, since they report
// a wait only when it ends.

// Blocked returns, by the name of a lock, for how long this Locker's callers have waited for its holder without any of
// them acquiring it. A time that keeps growing means a holder that hangs, or callers that starve. Blocked does no I/O.
// Only a Locker with [WithHooks] measures these times.
//
// One long wait counts, in steps of 10 s, and so does a series of waits that give up. A lock leaves the result when a
// caller acquires it, or when no waiter has found it held for 90 s, as in an outage. A multi-lock counts under its
// first name.
//
// Calls that expect a holder do not count: those that do not wait, and those with [WithStandby] or [WithRerun]. A crash
// pause is no holder either.
func (l *Locker) Blocked() map[string]time.Duration { return l.blockages.Lengths(time.Now()) }

// WithStandby declares that a call waits to take over from a holder that may keep the lock for ever. Its wait does not
// count in [Locker.Blocked]. The option changes nothing else. Package election sets it.
func WithStandby() LockOption {
	return lockOption(func(s *lockSettings) {
		s.standby = true
		s.given |= optStandby
	})
}

// expectsHolder reports whether it is normal for the call to find the lock held, for however long. A job waits
// for the current run only with WithRerun, and otherwise for one that should have ended.
func (r *request) expectsHolder() bool {
	return r.isTry() || r.opts.standby || r.opts.rerun
}

// goal returns the key under which the call's wait is measured.
func (r *request) goal() waiters.Goal {
	goal := waiters.Goal{Kind: r.want().Kind, Name: r.name}
	if r.kind == kindMulti {
		goal.Names = strings.Join(r.names, "\x00")
	}
	return goal
}

// armSampler returns the channel that tells a call in a line to call sampleWait, or nil if its wait is not measured.
func (r *request) armSampler() <-chan struct{} {
	if r.l.settings.hooks == nil || r.expectsHolder() {
		return nil
	}

	// One timer serves the whole call, or frequent wake-ups would put the sample off for ever.
	if r.sampler.C == nil {
		r.sampler.Reset(waiters.SampleEvery)
	}
	return r.sampler.C
}

// sampleWait records that the call is still waiting, unless the cause is an outage.
func (r *request) sampleWait() {
	r.sampler.Reset(waiters.SampleEvery)

	if found := r.l.lines.Findings(r.waiter); found.Outage == nil {
		r.l.blockages.NoteWaiting(r.goal(), time.Now())
	}
}

// finishSampling records the result of the call.
func (r *request) finishSampling(err error) {
	r.sampler.Stop()

	if err == nil {
		r.l.blockages.NoteAcquired(r.goal())
		return
	}

	q, ok := asQuorum(err)
	isPaused := ok && q.paused
	if errors.Is(err, ErrHeld) && !isPaused && !r.expectsHolder() {
		r.l.blockages.NoteGaveUp(r.goal(), time.Now())
	}
}
