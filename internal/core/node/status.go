package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file has the methods of Voter that read or update its state without submitting a call. Most only take the mutex
// around a method of State or Pipeline. The Locker reads them to decide how long to wait and what to report, and a
// Follower records its lookups with them.

// Config returns the node's configuration.
func (v *Voter) Config() Config { return v.state.Config }

// Dialer returns the node's dialer.
func (v *Voter) Dialer() backend.Dialer { return v.dialer }

// Spec returns the settings that the node's seal should have.
func (v *Voter) Spec() seal.Spec { return v.state.spec() }

// SealCall is State.sealCall.
func (v *Voter) SealCall(op backend.Op) backend.Call { return v.state.sealCall(op) }

// HelloCall is State.helloCall.
func (v *Voter) HelloCall() backend.Call { return v.state.helloCall() }

// ClockAhead is State.clockAhead.
func (v *Voter) ClockAhead() int64 { return v.state.clockAhead() }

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
func guarded[T any](v *Voter, f func(n *Machine, now clock.Moment) T) T {
	v.mu.Lock()
	defer v.mu.Unlock()
	return f(v.state, clock.Quick(v.clock))
}

// longest returns the maximum of f over v's parts.
func (v *Voter) longest(f func(n *Machine, now clock.Moment) time.Duration) (d time.Duration) {
	for _, part := range v.parts() {
		d = max(d, guarded(part, f))
	}
	return d
}

// RoundTrip returns the node's round-trip time, or the longest of its buckets. It is 0 before the first reply.
func (v *Voter) RoundTrip() time.Duration {
	return v.longest(func(n *Machine, _ clock.Moment) time.Duration { return n.pace.rtt.least() })
}

// Patience is [Pipeline.Patience].
func (v *Voter) Patience() time.Duration {
	return v.longest(func(n *Machine, now clock.Moment) time.Duration { return n.Pipeline.Patience(now) })
}

// Quarantine is [State.Quarantine].
func (v *Voter) Quarantine() time.Duration {
	return guarded(v, func(n *Machine, _ clock.Moment) time.Duration { return n.Quarantine() })
}

// QuarantineAnswer is State.quarantineAnswer.
func (v *Voter) QuarantineAnswer() *Answer { return guarded(v, (*Machine).quarantineAnswer) }

// Quarantined reports whether the node is known to be in quarantine.
func (v *Voter) Quarantined() bool { return v.QuarantineAnswer() != nil }

// WasSent reports whether an acquire or extend of the token may have left a key on the node.
func (v *Voter) WasSent(t *Token) bool {
	return guarded(v.ForKey(t.RoutingKey), func(n *Machine, _ clock.Moment) bool { return t.Sent[n.Index] })
}

// IsUnconfirmed is State.isUnconfirmed.
func (v *Voter) IsUnconfirmed() bool { return guarded(v, (*Machine).isUnconfirmed) }

// IsDown reports whether the node is down for callers, so that most calls fail at once (see [Pipeline.Submit]).
func (v *Voter) IsDown() bool {
	return guarded(v, func(n *Machine, _ clock.Moment) bool { return n.Pipeline.isDownForCallers() })
}

// Failure returns why the node is down or late, or nil.
func (v *Voter) Failure() error {
	return guarded(v, func(n *Machine, _ clock.Moment) error { return n.Pipeline.failure })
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

// RunID is State.runID.
func (v *Voter) RunID() string {
	return guarded(v, func(n *Machine, _ clock.Moment) string { return n.runID() })
}

// IsConnecting reports whether the node is establishing a connection and has not reported its seal on it yet, or has a
// late connection. It is false for a node that is down.
func (v *Voter) IsConnecting() bool {
	return guarded(v, func(n *Machine, _ clock.Moment) bool {
		p := &n.Pipeline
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

	return guarded(v, func(n *Machine, _ clock.Moment) bool {
		p := &n.Pipeline
		hasDelete := func(b *Batch) bool { return slices.ContainsFunc(b.out, (*Call).cleansUp) }
		owes := len(p.owed.of) > 0 || slices.ContainsFunc(p.queue, (*Call).cleansUp) || slices.ContainsFunc(p.out, hasDelete)
		return owes && p.isConnecting() && n.Patience.IsCrowded()
	})
}

// IsInquiring reports whether the first inquiry round may still shorten the node's quarantine.
func (v *Voter) IsInquiring() bool {
	return guarded(v, func(n *Machine, _ clock.Moment) bool {
		return n.isInFirstInquiry() && n.canShortenQuarantine() && n.Pipeline.acceptsSeal()
	})
}

// MayHaveCutQuarantine reports whether all the quarantine of the node's seal had passed before it was written
// (spared.go), or an inquiry round about it has completed. A quarantine that has just failed an attempt may then be
// over already.
func (v *Voter) MayHaveCutQuarantine() bool {
	return guarded(v, func(n *Machine, _ clock.Moment) bool {
		return n.inquiry.wait > 0 || n.isSparedWhole(n.originOf(n.seal.text))
	})
}

// DueQuarantine is [State.dueQuarantine], or the longest of a Cluster's buckets.
func (v *Voter) DueQuarantine() time.Duration {
	return v.longest((*Machine).dueQuarantine)
}

// AwaitsSeal reports whether the node is connected, needs a seal, and has not refused one.
func (v *Voter) AwaitsSeal() bool {
	return guarded(v, func(n *Machine, _ clock.Moment) bool {
		return n.newSeal.needed && n.Pipeline.acceptsSeal()
	})
}

// NeedsSeal reports whether the last check found that the node needs a seal, and why the last Seal call failed.
func (v *Voter) NeedsSeal() (needs bool, refused error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.state.newSeal.needed, v.state.sealing.err
}

// HelloError is [State.HelloError]. It is nil for a Cluster's vote, whose buckets are checked individually.
func (v *Voter) HelloError(r *backend.Reply) error {
	if v.buckets != nil {
		return nil
	}
	return guarded(v, func(n *Machine, _ clock.Moment) error { return n.HelloError(r) })
}

// KillRefused returns the error with which the server refuses CLIENT KILL, or nil.
func (v *Voter) KillRefused() error {
	for _, part := range v.parts() {
		if err := guarded(part, func(n *Machine, _ clock.Moment) error { return n.server.killRefused }); err != nil {
			return err
		}
	}
	return nil
}

// UnprovenFor returns how much longer a node with a valid seal does not vote because it may have been replaced in
// between (term.go, address.go). r is the reply to a check.
func (v *Voter) UnprovenFor(r *backend.Reply) time.Duration {
	return guarded(v, func(n *Machine, now clock.Moment) time.Duration {
		if got, _ := seal.Parse(r.Seal); n.wasReplacedSince(got, r) {
			return n.dueQuarantine(now)
		}
		return max(n.unprovenFor(r, now.Instant), n.returnedFor(now.Instant))
	})
}

// FormatSeal is State.formatSeal, for a seal that is written outside the pipeline, as by Init.
func (v *Voter) FormatSeal(s seal.Spec, at time.Duration, replid string) string {
	return guarded(v, func(n *Machine, _ clock.Moment) string { return n.formatSeal(s, at, replid) })
}

// RecordSeal records the reply to a Seal call that did not come from the pipeline, such as one from Init.
func (v *Voter) RecordSeal(r *backend.Reply) {
	v.change(func(p *Pipeline) {
		p.n.readSealReply(r, clock.Quick(v.clock))
		p.n.Deployment.forgetForeign(p.n.SealIndex)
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

// ConfirmMaster is Pipeline.confirmMaster.
func (v *Voter) ConfirmMaster(m MasterInfo, moved bool, asked clock.Moment) {
	v.change(func(p *Pipeline) {
		p.confirmMaster(m, moved, asked, clock.Quick(v.clock))
		if moved {
			p.drop()
			p.n.reports.add(Event{Moved: true})
		}
	})
}

// RecordReplaced records that the master old was replaced, and starts asking whether it has stepped down. An empty
// old.ID means the server that was connected last. newMaster is the ID of its successor, or "" if that is not known
// yet.
func (v *Voter) RecordReplaced(old OldMaster, newMaster string) {
	v.change(func(p *Pipeline) {
		if old.ID == "" {
			old.ID = p.n.runID()
		}
		p.n.predecessors.Add(old, newMaster)
	})
	v.askOldMasters() // outside change, since it takes v.mu
}
