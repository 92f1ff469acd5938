package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file builds the calls that redeem a ticket, and that restore it after a failed attempt. A ticket passes a lock
// to another process: the holder ends its lease but leaves the keys, and the redeemer replaces their token with its
// own. The pipeline sends these calls in place of that token's acquire and undo.

// TicketCall returns the call for one step of the ticket that the token from issued for the lock at key. With best
// effort and in test mode, tickets do not depend on the seal, just as votes do not.
func (d *Deployment) TicketCall(step backend.TicketStep, key, from string) backend.Call {
	if d.Mode != seal.Strict {
		return backend.TicketCall(step, key, from, d.TryKey) // a key that never exists stands in for the seal
	}
	return backend.TicketCall(step, key, from, d.SealKey)
}

// MarkTTL returns how long the token of a redeemed ticket stays marked. It exceeds the time for which an extend of that
// token can be in flight.
func (d *Deployment) MarkTTL() time.Duration { return 2 * d.Quarantine }

// takeCall returns the acquire for a token that redeems a ticket.
func (d *Deployment) takeCall(t *Token, ttl time.Duration) backend.Call {
	k := d.TicketCall(backend.TicketTake, t.Key, t.Redeems.From)
	k.Op = backend.Acquire
	k.Token = t.ID
	k.TTL = ttl
	k.Label = t.Label
	k.KeepFor = d.MarkTTL()
	k.NeedsRecord = t.Redeems.NeedsRecord
	return k
}

// restoreCall returns the call that restores the ticket of a failed redemption, or nil if t is not such a token.
func (d *Deployment) restoreCall(t *Token) *backend.Call {
	if t.Redeems == nil || t.Redeems.Won.Load() { //mutant:TicketDeleted true
		return nil
	}

	// A plain delete would free the lock, and void a ticket that can still be redeemed.
	k := d.TicketCall(backend.TicketRestore, t.Key, t.Redeems.From)
	k.Token = t.ID
	return &k
}
