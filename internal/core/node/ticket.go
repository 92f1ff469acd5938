package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file builds the calls that redeem a ticket, and that restore it after a failed attempt. A ticket passes a lock
// to another process: the holder ends its lease but leaves the keys, and the redeemer replaces their token with its
// own. The pipeline sends these calls in place of that token's acquire and undo. The ticket's record is a key beside
// the lock that says whether the ticket is still unused.

// TicketCall returns the call for one step of the ticket that the token from issued for the lock at key.
//
// In strict mode the record stores the replication ID that the seal had when the ticket was issued. Under a seal with
// another ID the ticket is void, since the server may have forgotten that it was used. With best effort and in test
// mode, tickets do not depend on the seal, just as votes do not. In cache mode the Locker refuses tickets.
func (d *Deployment) TicketCall(step backend.TicketStep, key, from string) backend.Call {
	if d.Mode != seal.Strict {
		// TryKey never exists, so in place of the seal it always gives the same, empty ID.
		return backend.TicketCall(step, key, from, d.TryKey)
	}
	return backend.TicketCall(step, key, from, d.SealKey)
}

// MarkTTL returns the TTL of the key that marks the issuer's token as redeemed. While that key exists, a late extend
// cannot set the lock to that token again. The TTL exceeds the time for which such an extend can be in flight.
func (d *Deployment) MarkTTL() time.Duration { return 2 * d.Quarantine }

// takeCall returns the acquire for a token that redeems a ticket.
func (d *Deployment) takeCall(t *Token, ttl time.Duration) backend.Call {
	k := d.TicketCall(backend.TicketTake, t.Key, t.Redeems.From)
	k.Op = backend.Acquire
	k.Token = t.ID
	k.TTL = ttl
	k.Label = t.Label
	k.KeepFor = d.MarkTTL()
	// Without its record a ticket is refused, unless it is from a version that wrote none.
	k.NeedsRecord = t.Redeems.NeedsRecord
	k.FollowsCopy = t.Redeems.FollowsCopy
	return k
}

// restoreCall returns the call that restores the ticket of a failed redemption. It returns nil if t redeems no ticket
// or has become a lease, and so gets an ordinary release.
func (d *Deployment) restoreCall(t *Token) *backend.Call {
	if t.Redeems == nil || t.Redeems.Won.Load() { //mutant:TicketDeleted true
		return nil
	}

	// A plain delete would free the lock, and void a ticket that can still be redeemed.
	k := d.TicketCall(backend.TicketRestore, t.Key, t.Redeems.From)
	k.Token = t.ID
	return &k
}
