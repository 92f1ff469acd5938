package nodeset

import (
	"context"
	"time"
)

// A Carrier copies the state that outlives a lease when the list of nodes changes. It is an interface because this
// package knows nothing of leases.
type Carrier interface {
	// Check returns an error if the move would lose state. It writes nothing, and runs before the old list is closed.
	Check(ctx context.Context, m Move) error
	// Copy gives every node of the new list the state that any node of the old list has. It runs while both lists are
	// closed, and repeats the tests of Check, since clients were active until then. Copy may be repeated. It never
	// lowers or deletes state on the new list, except for records that have ended or are left from earlier use.
	Copy(ctx context.Context, m Move) error
}

// Move describes the two lists of a change to a [Carrier].
type Move struct {
	// From is the old list without the nodes that are gone, but with the Majority of the whole old list. To is the new
	// list. They may share servers, and in a Reseal they are the same Set.
	From, To *Set
	N        int           // size of the old list, including nodes that are gone
	MaxTTL   time.Duration // max TTL of the old list
	// Unused reports that To has granted no lock since From came into force, so any state that only To has is left from
	// earlier use.
	Unused bool
	// EndsTickets reports that tickets of the old list cannot be redeemed after the change.
	EndsTickets bool
}
