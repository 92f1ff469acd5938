package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the methods of Voter that read or update its state without submitting a call. Most only take the mutex
// around a method of Pipeline or trust.State. The Locker reads them to decide how long to wait and what to report.

// Config returns the node's configuration.
func (v *Voter) Config() Config { return v.pipeline.Config }

// Dialer returns the node's dialer.
func (v *Voter) Dialer() backend.Dialer { return v.dialer }

// Spec returns the settings that the node's seal should have.
func (v *Voter) Spec() seal.Spec { return v.pipeline.spec() }

// SealCall is Config.sealCall.
func (v *Voter) SealCall(op backend.Op) backend.Call { return v.pipeline.sealCall(op) }

// HelloCall is Config.helloCall.
func (v *Voter) HelloCall() backend.Call { return v.pipeline.helloCall() }

// ClockAhead returns the node's TIME minus our monotonic clock in µs, or 0 if that is unknown. It takes no mutex.
func (v *Voter) ClockAhead() int64 { return v.clockAhead.Load() }

// ForKey returns the voter that is responsible for key: its bucket on a Cluster, and v itself otherwise.
func (v *Voter) ForKey(key string) *Voter {
	if v.buckets == nil {
		return v
	}
	return v.buckets.bucket(key)
}

// parts returns the voters that have a pipeline: the buckets on a Cluster, and v itself otherwise.
func (v *Voter) parts() []*Voter {
	if v.buckets == nil {
		return []*Voter{v}
	}
	return v.buckets.parts
}

// guarded calls f with v's state and v.mu held, and returns its result.
func guarded[T any](v *Voter, f func(p *Pipeline, now clock.Moment) T) T {
	v.mu.Lock()
	defer v.mu.Unlock()
	return f(v.pipeline, clock.Quick(v.clock))
}

// status returns what package trust knows of the node.
func (v *Voter) status() trust.Status { return guarded(v, (*Pipeline).Status) }

// Status is [trust.State.Status].
func (p *Pipeline) Status(now clock.Moment) trust.Status { return p.trust.Status(now) }

// longest returns the maximum of f over v's parts.
func (v *Voter) longest(f func(p *Pipeline, now clock.Moment) time.Duration) (d time.Duration) {
	for _, part := range v.parts() {
		d = max(d, guarded(part, f))
	}
	return d
}

// RoundTrip returns the node's round-trip time, or the longest of its buckets. It is 0 before the first reply.
func (v *Voter) RoundTrip() time.Duration {
	return v.longest(func(p *Pipeline, _ clock.Moment) time.Duration { return p.pace.rtt.least() })
}

// Patience is Pipeline.extraWait.
func (v *Voter) Patience() time.Duration {
	return v.longest((*Pipeline).extraWait)
}

// Quarantine returns how long a quarantine of the node lasts if nothing shortens it.
func (v *Voter) Quarantine() time.Duration { return v.status().LongQuarantine }

// QuarantineAnswer is [trust.State.QuarantineAnswer].
func (v *Voter) QuarantineAnswer() *Answer {
	return guarded(v, func(p *Pipeline, now clock.Moment) *Answer { return p.trust.QuarantineAnswer(now) })
}

// Quarantined reports whether the node is known to be in quarantine.
func (v *Voter) Quarantined() bool { return v.QuarantineAnswer() != nil }

// WasSent reports whether an acquire or extend of the token may have left a key on the node.
func (v *Voter) WasSent(t *Token) bool {
	return guarded(v.ForKey(t.RoutingKey), func(p *Pipeline, _ clock.Moment) bool { return t.Sent[p.Index] })
}

// IsUnconfirmed reports whether the master's last confirmation has expired.
func (v *Voter) IsUnconfirmed() bool { return v.status().IsUnconfirmed }

// Confirmed returns the master's last confirmation.
func (v *Voter) Confirmed() trust.Confirmation { return v.status().Confirmed }

// Withhold is [trust.State.Withhold] for the next span, on a Cluster in each bucket.
func (v *Voter) Withhold(err error, span time.Duration) {
	for _, part := range v.parts() {
		part.change(func(p *Pipeline) { p.trust.Withhold(err, clock.Quick(v.clock).Mono+span) })
	}
}

// WantsSpare reports whether a probe's connection should be kept, by which to reach the server after its address has moved. That must
// not bring a server near its maxclients, unless it is an endpoint's.
func (v *Voter) WantsSpare() bool {
	return guarded(v, func(p *Pipeline, _ clock.Moment) bool {
		f := &p.server.facts
		return p.Lag > 0 || f.MaxClients == 0 || 4*f.Clients < f.MaxClients // MaxClients is 0 if unknown
	})
}

// IsDown reports whether the node is down for callers, so that most calls fail at once (see [Pipeline.Submit]).
func (v *Voter) IsDown() bool {
	return guarded(v, func(p *Pipeline, _ clock.Moment) bool { return p.isDownForCallers() })
}

// Failure returns why the node is down or late, or nil.
func (v *Voter) Failure() error {
	return guarded(v, func(p *Pipeline, _ clock.Moment) error { return p.failure })
}

// WhySilent returns the error for a call that the node has not answered in time. If the node is known to be late, that is
// its failure, which says in which step and what to do. Otherwise it is diag.ErrSilent.
func (v *Voter) WhySilent() error {
	for _, part := range v.parts() {
		if err := part.Failure(); errors.Is(err, diag.ErrSilent) {
			return err
		}
	}
	return diag.ErrSilent
}

// RunID returns the run_id of the server that the node was last connected to.
func (v *Voter) RunID() string {
	return guarded(v, func(p *Pipeline, _ clock.Moment) string { return p.server.facts.RunID })
}

// IsConnecting reports whether the node is establishing a connection and has not reported its seal on it yet, or has a
// late connection. It is false for a node that is down.
func (v *Voter) IsConnecting() bool {
	return guarded(v, func(p *Pipeline, _ clock.Moment) bool {
		if p.isConnecting() && !p.isDownForCallers() {
			return true
		}

		// An adopted connection is open, but the check that came with it did not read the seal.
		return p.adopted && !p.isStalled()
	})
}

// HasPutOffDeletes reports whether a delete waits for a second connection to a crowded server, on a Cluster in any bucket.
func (v *Voter) HasPutOffDeletes() bool {
	if v.buckets != nil {
		return slices.ContainsFunc(v.buckets.parts, (*Voter).HasPutOffDeletes)
	}

	return guarded(v, func(p *Pipeline, _ clock.Moment) bool {
		hasDelete := func(b *Batch) bool { return slices.ContainsFunc(b.out, (*Call).cleansUp) }
		owes := len(p.owed.of) > 0 || slices.ContainsFunc(p.queue, (*Call).cleansUp) || slices.ContainsFunc(p.out, hasDelete)
		return owes && p.isConnecting() && p.Patience.IsCrowded()
	})
}

// IsInquiring reports whether the first inquiry round may still shorten the node's quarantine.
func (v *Voter) IsInquiring() bool {
	return guarded(v, func(p *Pipeline, now clock.Moment) bool {
		w := p.trust.Wants(now)
		return p.inquiry.isInFirstRound(&w) && p.inquiry.hasRoundLeft(&w) && p.acceptsSeal(now)
	})
}

// MayHaveCutQuarantine reports whether all the quarantine of the node's seal had passed before it was written,
// or an inquiry round about it has completed. A quarantine that has just failed an attempt may then be
// over already.
func (v *Voter) MayHaveCutQuarantine() bool {
	return guarded(v, func(p *Pipeline, now clock.Moment) bool {
		return p.inquiry.wait > 0 || p.trust.Status(now).WasSparedWhole
	})
}

// DueQuarantine is [trust.State.DueQuarantine], or the longest of a Cluster's buckets.
func (v *Voter) DueQuarantine() time.Duration {
	return v.longest(func(p *Pipeline, now clock.Moment) time.Duration { return p.trust.DueQuarantine(now) })
}

// AwaitsSeal reports whether the node is connected, needs a seal, and has not refused one.
func (v *Voter) AwaitsSeal() bool {
	return guarded(v, func(p *Pipeline, now clock.Moment) bool {
		return p.trust.Status(now).NeedsSeal && p.acceptsSeal(now)
	})
}

// NeedsSeal reports whether the last check found that the node needs a seal, and why the last Seal call failed.
func (v *Voter) NeedsSeal() (needs bool, refused error) {
	status := v.status()
	return status.NeedsSeal, status.SealError
}

// HelloError is [trust.State.HelloError]. It is nil for a Cluster's vote, whose buckets are checked individually.
func (v *Voter) HelloError(r *backend.Reply) error {
	if v.buckets != nil {
		return nil
	}
	return guarded(v, func(p *Pipeline, _ clock.Moment) error { return p.trust.HelloError(r) })
}

// KillRefused returns the error with which the server refuses CLIENT KILL, or nil.
func (v *Voter) KillRefused() error {
	for _, part := range v.parts() {
		if err := guarded(part, func(p *Pipeline, _ clock.Moment) error { return p.server.killRefused }); err != nil {
			return err
		}
	}
	return nil
}

// UnprovenFor is [trust.State.UnprovenFor].
func (v *Voter) UnprovenFor(r *backend.Reply) time.Duration {
	return guarded(v, func(p *Pipeline, now clock.Moment) time.Duration { return p.trust.UnprovenFor(r, now) })
}

// FormatSeal is [trust.State.FormatSeal], for a seal that is written outside the pipeline, as by InitForce.
func (v *Voter) FormatSeal(s seal.Spec, at time.Duration, replid string) string {
	return guarded(v, func(p *Pipeline, _ clock.Moment) string { return p.trust.FormatSeal(s, at, replid) })
}

// RecordSeal records the reply to a Seal call that did not come from the pipeline, such as one from InitForce.
func (v *Voter) RecordSeal(r *backend.Reply) {
	v.change(func(p *Pipeline) {
		p.readSealReply(p.trust.ReadManualSeal, r, clock.Quick(v.clock))
	})
}

// Notify wakes the pipeline, for example because another node's seal has been read.
func (v *Voter) Notify() { v.change(func(*Pipeline) {}) }

// Start connects the node if it has not been used yet. No node is sealed until all have been checked, so all must be
// started when one needs a seal.
func (v *Voter) Start() {
	v.change(func(p *Pipeline) { p.mustDial = p.mustDial || !v.started })
}

// Drop is Pipeline.drop.
func (v *Voter) Drop() { v.change((*Pipeline).drop) }

// TestModeError returns the reason why test mode refuses the node, or nil.
func (v *Voter) TestModeError() error {
	for _, part := range v.parts() {
		if err := part.status().TestModeError; err != nil {
			return err
		}
	}
	return nil
}

// MayProveHandover reports whether the node needs a new seal, whose quarantine an inquiry may then end at once.
func (v *Voter) MayProveHandover() bool { return v.status().MayProveHandover }

// AwaitsCut reports whether the pipeline is about to cut a quarantine that a step of the server's clock has lengthened.
func (v *Voter) AwaitsCut() bool {
	return guarded(v, func(p *Pipeline, now clock.Moment) bool { return p.trust.Status(now).AwaitsCut && p.acceptsSeal(now) })
}
