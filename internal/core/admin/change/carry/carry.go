package carry

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file describes a move, and refuses one that would invalidate a ticket or make fencing tokens decrease. copy.go
// carries the move out.

// Move describes the two lists of a change.
type Move struct {
	// From is the old list without the nodes that are gone, but with the Majority of the whole old list. To is the new
	// list. They may share servers, and in a Reseal they are the same Set.
	From, To *nodeset.Set
	N        int           // size of the old list, including nodes that are gone
	MaxTTL   time.Duration // max TTL of the old list
	// Unused reports that To has granted no lock since From came into force, so any state that only To has is left from
	// earlier use.
	Unused bool
	// EndsTickets reports that tickets of the old list cannot be redeemed after the change.
	EndsTickets bool
	// StartsLedgers reports a move to cache mode, in which reading a record copies it to the node's ledger.
	StartsLedgers bool
}

// Check returns an error if the move would invalidate a ticket or could make fencing tokens decrease. It writes
// nothing, and runs before the old list is closed.
func Check(ctx context.Context, m Move) error {
	mv, err := prepare(ctx, m)
	if err != nil {
		return err
	}

	// The writes are dropped. Planning them shows whether a counter is too far ahead of the new clocks.
	return mv.read(ctx, mv.counters, func(r *record) error {
		_, err := mv.planCounter(r)
		return err
	})
}

// move is a [Move] in progress, with the inventory of its old list.
type move struct {
	Move
	*inventory
	began clock.Instant
}

// prepare takes the inventory of the old list. It returns an error if the old clocks are too far ahead, or if the move
// would invalidate a ticket.
func prepare(ctx context.Context, m Move) (*move, error) {
	mv := &move{Move: m, began: clock.Read(m.To.Clock).Instant}
	old, err := askHello(ctx, m.From)
	if err != nil {
		return nil, err
	}
	if err := mv.checkClocks(ctx, old); err != nil {
		return nil, err
	}

	mv.inventory = newInventory(m.From, old, m.MaxTTL)
	if err := mv.walk(ctx, m.EndsTickets, func(string) bool { return true }); err != nil {
		return nil, err
	}

	// Nobody could redeem a ticket after the change. If the change keeps tickets valid, walk has collected none.
	valid, err := mv.validTickets(ctx, m.N/2+1)
	if err != nil {
		return nil, err
	}
	if len(valid) > 0 { //mutant:EndsTickets false
		return nil, ticketsError(valid, m.From.Prefix, m.To.Clock.Now())
	}
	return mv, nil
}
