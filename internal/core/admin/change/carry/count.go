package carry

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file counts the locks that have state which outlives a lease.

// Counts holds, for each kind of state that outlives a lease, the number of locks that have it.
type Counts struct {
	Jobs     int // locks with a run record
	Pauses   int // locks with a crash pause, or a crash marker that will start one
	Tickets  int // locks with a valid ticket
	Counters int // locks with a fence counter
}

// Count returns the Counts for the locks whose names match. It writes nothing, and every node must answer. It is no
// part of a change: a Sharded uses it to warn of the state that locks leave behind when they move to another group.
func Count(ctx context.Context, set *nodeset.Set, match func(name string) bool) (Counts, error) {
	hellos, err := askHello(ctx, set)
	if err != nil {
		return Counts{}, err
	}

	mv := &move{Move: Move{From: set, To: set, N: len(set.Voters)}, inventory: newInventory(set, hellos, set.MaxTTL)}
	if err := mv.walk(ctx, true, match); err != nil { // true: also collect the tickets
		return Counts{}, err
	}
	valid, err := mv.validTickets(ctx, set.Majority)
	if err != nil {
		return Counts{}, err
	}

	counts := Counts{Jobs: len(mv.jobs.names), Tickets: len(valid), Counters: len(mv.counters.names)}
	err = mv.read(ctx, mv.crashes, func(r *record) error {
		// The marker of a holder that still holds its lock is no crash.
		if w, isOpen := marker.MergeCrash(r.repliesOf(r.from)); w.Marker != "" && !isOpen {
			counts.Pauses++
		}
		return nil
	})
	return counts, err
}
