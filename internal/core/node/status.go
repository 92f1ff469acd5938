package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is the rest of a Voter's face: what it knows without sending anything, and what others may tell it.

// Config returns what the node was made with.
func (v *Voter) Config() Config { return v.state.Config }

// Dialer returns the way to the node.
func (v *Voter) Dialer() backend.Dialer { return v.dialer }

// Spec returns the seal that the node should bear.
func (v *Voter) Spec() seal.Spec { return v.state.Spec() }

// SealCall returns a call that is about the node's seal.
func (v *Voter) SealCall(op backend.Op) backend.Call { return v.state.SealCall(op) }

// ClockAhead is [State.ClockAhead].
func (v *Voter) ClockAhead() int64 { return v.state.ClockAhead() }

// ForKey returns the voter that a key stands with: v itself, but for a Cluster's vote.
func (v *Voter) ForKey(key string) *Voter {
	if v.buckets == nil {
		return v
	}
	return v.buckets.bucket(key)
}

// parts are the voters that have a pipeline: v itself, or the buckets of a Cluster's vote.
func (v *Voter) parts() []*Voter {
	if v.buckets == nil {
		return []*Voter{v}
	}
	return v.buckets.parts
}

// guarded returns what f says of a voter's state, under its mutex.
func guarded[T any](v *Voter, f func(n *State, now clock.Moment) T) T {
	v.mu.Lock()
	defer v.mu.Unlock()
	return f(v.state, clock.Quick(v.clock))
}

// longest returns the longest time that f says of a voter's parts.
func (v *Voter) longest(f func(n *State, now clock.Moment) time.Duration) (d time.Duration) {
	for _, part := range v.parts() {
		d = max(d, guarded(part, f))
	}
	return d
}

// RoundTrip returns what the link to the node takes; of a Cluster's vote, the longest. It is 0 before the first answer.
func (v *Voter) RoundTrip() time.Duration {
	return v.longest(func(n *State, _ clock.Moment) time.Duration { return n.rtt.least() })
}

// Patience is [Pipeline.Patience].
func (v *Voter) Patience() time.Duration {
	return v.longest(func(n *State, now clock.Moment) time.Duration { return n.Pipeline.Patience(now) })
}

// Quarantine is [State.Quarantine].
func (v *Voter) Quarantine() time.Duration {
	return guarded(v, func(n *State, _ clock.Moment) time.Duration { return n.Quarantine() })
}

// QuarantineAnswer is [State.QuarantineAnswer].
func (v *Voter) QuarantineAnswer() *Answer { return guarded(v, (*State).QuarantineAnswer) }

// Quarantined reports whether the node is known to be in quarantine.
func (v *Voter) Quarantined() bool { return v.QuarantineAnswer() != nil }

// WasSent reports whether the node may have got an acquire or extend of the token that left a key.
func (v *Voter) WasSent(t *Token) bool {
	return guarded(v.ForKey(t.RoutingKey), func(n *State, _ clock.Moment) bool { return t.Sent[n.Index] })
}

// IsUnconfirmed is [State.IsUnconfirmed].
func (v *Voter) IsUnconfirmed() bool { return guarded(v, (*State).IsUnconfirmed) }

// RunID is [State.RunID].
func (v *Voter) RunID() string {
	return guarded(v, func(n *State, _ clock.Moment) string { return n.RunID() })
}

// IsConnecting reports whether the node is met for the first time, or anew after a break, and has not shown its
// seal yet.
func (v *Voter) IsConnecting() bool {
	return guarded(v, func(n *State, _ clock.Moment) bool {
		p := &n.Pipeline
		return p.isConnecting() && p.backoff == 0 || p.adopted
	})
}

// IsInquiring reports whether the first round of an inquiry may still cut the node's quarantine.
func (v *Voter) IsInquiring() bool {
	return guarded(v, func(n *State, _ clock.Moment) bool {
		first := n.inquiry.wait == 0 || n.inquiry.wait == firstInquiryWait && n.wantRead
		return first && n.canShortenQuarantine() && n.sealErr == nil && n.Pipeline.Serves()
	})
}

// HasInquired reports whether the server's predecessor was asked for its word.
func (v *Voter) HasInquired() bool {
	return guarded(v, func(n *State, _ clock.Moment) bool { return n.inquiry.wait > 0 })
}

// AwaitsSeal reports whether the node is connected and wants a seal, and has not refused one.
func (v *Voter) AwaitsSeal() bool {
	return guarded(v, func(n *State, _ clock.Moment) bool { return n.needSeal && n.sealErr == nil && n.Pipeline.Serves() })
}

// NeedsSeal reports whether the node needed a seal when it was last asked, and returns why it has refused one.
func (v *Voter) NeedsSeal() (needs bool, refused error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.state.needSeal, v.state.sealErr
}

// HelloError is [State.HelloError]. It is nil for a Cluster's vote, which is judged bucket by bucket.
func (v *Voter) HelloError(r *backend.Reply) error {
	if v.buckets != nil {
		return nil
	}
	return guarded(v, func(n *State, _ clock.Moment) error { return n.HelloError(r) })
}

// KillRefused returns why the server refuses CLIENT KILL; nil where it does not.
func (v *Voter) KillRefused() error {
	for _, part := range v.parts() {
		if err := guarded(part, func(n *State, _ clock.Moment) error { return n.killRefused }); err != nil {
			return err
		}
	}
	return nil
}

// UnprovenFor returns how long a node with a good seal still abstains, because it may have been replaced.
func (v *Voter) UnprovenFor(r *backend.Reply) time.Duration {
	return guarded(v, func(n *State, now clock.Moment) time.Duration {
		if got, _ := seal.Parse(r.Seal); n.wasReplacedSince(got, r) {
			return n.Quarantine()
		}
		return n.unprovenFor(r, now.Instant)
	})
}

// FormatSeal is [State.SealOf], for a seal that is written by hand.
func (v *Voter) FormatSeal(s seal.Spec, at time.Duration, replid string) string {
	return guarded(v, func(n *State, _ clock.Moment) string { return n.FormatSeal(s, at, replid) })
}

// RecordSeal tells the node of a seal that was written by hand.
func (v *Voter) RecordSeal(r *backend.Reply) {
	v.change(func(p *Pipeline) {
		p.n.readSealReply(r, clock.Quick(v.clock))
		p.n.Deployment.forgetForeign(p.n.SealIndex)
	})
}

// Notify makes the pipeline look again at what it wants, since another node was asked.
func (v *Voter) Notify() { v.change(func(*Pipeline) {}) }

// Start connects a node that nobody has asked yet.
func (v *Voter) Start() {
	v.change(func(p *Pipeline) { p.probe = p.probe || !v.started })
}

// Drop is [Pipeline.Drop].
func (v *Voter) Drop() { v.change((*Pipeline).Drop) }

// ConfirmMaster is [State.ConfirmMaster].
func (v *Voter) ConfirmMaster(m MasterInfo, moved bool, asked clock.Moment) {
	v.change(func(p *Pipeline) {
		if p.n.ConfirmMaster(m, moved, asked, clock.Quick(v.clock)); moved {
			p.Drop()
			p.n.events = append(p.n.events, Event{Moved: true})
		}
	})
}

// ConfirmOwner is [State.Owned].
func (v *Voter) ConfirmOwner(epoch int64, same bool, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.n.ConfirmOwner(epoch, same, asked, clock.Quick(v.clock)) })
}

// ConfirmEpoch is [State.ConfirmEpoch].
func (v *Voter) ConfirmEpoch(epoch int64, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.n.ConfirmEpoch(epoch, asked, clock.Quick(v.clock)) })
}

// RecordReplaced records that the vote's master is another one now, and asks the old one. heir is the id of the new one, or
// "" if that is not known yet.
func (v *Voter) RecordReplaced(old OldMaster, newMaster string) {
	v.change(func(p *Pipeline) {
		if old.ID == "" {
			old.ID = p.n.RunID()
		}
		p.n.Predecessors.Add(old, newMaster)
	})
	v.askOldMasters()
}
