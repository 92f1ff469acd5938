package trust

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file says what a State wants the transport to do. The transport chooses when, and how often it tries again. If it
// does none of this, the node only goes without a vote for longer.

// Wants are the actions that a State asks for. Times are monotonic.
type Wants struct {
	// The reasons for a call of [State.BeginSeal]. None may begin while IsSealOut is set.
	NewSeal   bool // a new seal can be written
	Reread    bool // the remaining quarantine must be read, or a proof applied
	Rewrite   bool // a valid seal should be written again
	IsSealOut bool // a Seal call is in flight

	RewritesLater bool // Rewrite will be set at RewriteAt
	RewriteAt     time.Duration

	// The closing check, without any call that needs it.
	Check       bool
	IsAwaited   bool // the seal of another node waits for that check
	ChecksLater bool // Check will be set at CheckAt
	CheckAt     time.Duration

	// AgeLookup asks for a lookup of the master that begins now; see [State.BeginAgeLookup].
	AgeLookup bool

	// Inquiry asks for rounds about Question until QuarantineEnd; see [State.ReadPeers].
	Inquiry       bool
	Question      Question
	QuarantineEnd time.Duration
}

// Wants returns the actions that the node needs now.
func (n *State) Wants(now clock.Moment) Wants {
	w := Wants{
		NewSeal: n.mayWriteSeal(), Reread: n.sealing.wantRead, Rewrite: n.wantsRewrite(now), IsSealOut: n.sealing.out,
		AgeLookup: n.wantsAgeLookup(),
	}

	if n.seal.hasTime && !n.newSeal.needed && n.members.mayRewriteSeal() {
		w.RewritesLater = true
		w.RewriteAt = n.sealTimeObsoleteAt()
	}

	w.IsAwaited = n.members.shouldObserve(n.config.Index)
	w.CheckAt, w.ChecksLater = n.members.nextCheckAt(n.config.Index)
	isCheckDue := w.ChecksLater && now.Mono >= w.CheckAt
	mayBeSealedNow := n.leftEmpty && !n.members.isIdle.Load()
	w.Check = isCheckDue || mayBeSealedNow || w.IsAwaited

	if n.canShortenQuarantine() {
		w.Inquiry = true
		w.Question = Question{Former: n.origin.former.run, Epoch: n.origin.former.epoch, seal: n.seal.text}
		w.QuarantineEnd = n.quarantine.end()
	}
	return w
}
