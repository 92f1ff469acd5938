package nodeset

import (
	"context"
	"time"
)

// Carrier takes along what outlives a lease when the nodes change. It is an interface because this package knows
// nothing of leases.
type Carrier interface {
	// Check refuses a move that would lose something. It writes nothing, and runs before the old list is closed.
	Check(ctx context.Context, m Move) error
	// Copy runs while both lists are closed. It refuses as Check does, since clients were at work until then, and gives
	// every node of the new list what any node of the old one has. It may be repeated, and never lowers or drops what
	// stands on the new list, but for records that are over or of an earlier life.
	Copy(ctx context.Context, m Move) error
}

// Move is the two lists of a change, for a [Carrier].
type Move struct {
	// From is the old list without its nodes that are gone; its Majority is that of the whole old list. It may share
	// servers with To, and is the same Set in a Reseal.
	From, To *Set
	N        int           // how many nodes the old list has
	MaxTTL   time.Duration // of the old list
	// Unused reports that To has granted nothing since From came into force, so what only To has is of an earlier life.
	Unused bool
	// EndsTickets reports that a ticket of the old list could not be redeemed afterwards.
	EndsTickets bool
}
