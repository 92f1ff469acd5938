package node

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is how a pipeline takes a ticket, and gives it back.

// Redemption is the ticket that an attempt takes.
type Redemption struct {
	From        string // the giver's token
	CrashMarker string // the value of the lock's crash marker, which a further ticket has to name for older clients
	NeedsRecord bool   // false for a ticket of a version that left none

	// Won says that the attempt is a lease. Until then its undoing restores the ticket, instead of deleting the lock.
	Won atomic.Bool
}

// TicketCall returns a step of the ticket of the token from, for the lock at key. With best effort and in test mode
// a ticket is bound to no seal, as no vote is.
func (d *Deployment) TicketCall(step backend.TicketStep, key, from string) backend.Call {
	if d.Mode != seal.Strict {
		return backend.TicketCall(step, key, from, d.TryKey)
	}
	return backend.TicketCall(step, key, from, d.SealKey)
}

// MarkTTL returns how long the token of a used ticket is marked: longer than any extend of it may be on its way.
func (d *Deployment) MarkTTL() time.Duration { return 2 * d.Quarantine }

// takeCall returns the acquire of a token that takes a ticket.
func (d *Deployment) takeCall(t *Token, ttl time.Duration) backend.Call {
	k := d.TicketCall(backend.TicketTake, t.Key, t.Redeems.From)
	k.Op, k.Token, k.TTL, k.Label, k.KeepFor, k.NeedsRecord = backend.Acquire, t.ID, ttl, t.Label, d.MarkTTL(), t.Redeems.NeedsRecord
	return k
}

// restoreCall returns the undoing of a token that has taken a ticket and is no lease; nil for any other token.
func (d *Deployment) restoreCall(t *Token) *backend.Call {
	if t.Redeems == nil || t.Redeems.Won.Load() {
		return nil
	}
	k := d.TicketCall(backend.TicketRestore, t.Key, t.Redeems.From)
	k.Token = t.ID
	return &k
}
