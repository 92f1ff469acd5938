package carry

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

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

// Copy copies the fence counters, run records and crash markers of the old list to the new one. It waits for up to two
// max TTLs until running jobs and holders with a crash marker have released their locks or expired, because their
// records are not final before.
//
// Copy runs while both lists are closed, and repeats the tests of Check, since clients were active until then. It may be
// repeated. It never lowers or deletes state on the new list, except for records that have ended or are left from
// earlier use.
func Copy(ctx context.Context, m Move) error {
	mv, err := prepare(ctx, m)
	if err != nil {
		return err
	}
	if err := mv.findStaleCrashes(ctx); err != nil {
		return err
	}

	for _, k := range []*kind{mv.counters, mv.jobs, mv.crashes} {
		if err := mv.copyAll(ctx, k); err != nil {
			return err
		}
	}
	return nil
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

// findStaleCrashes adds to the inventory the crash markers that new servers still have from earlier use. A Reset leaves
// no trace, so only the marker's absence on the old list shows that such a pause has ended.
func (mv *move) findStaleCrashes(ctx context.Context) error {
	if !slices.ContainsFunc(mv.To.Where, func(where string) bool { return !slices.Contains(mv.From.Where, where) }) { //mutant:StalePause true
		return nil // no server is new
	}

	var longer []string
	err := scan(ctx, mv.To, nodeset.Search{Glob: backend.OwnKeys + "*" + backend.GlobEscape(mv.To.Prefix) + "*", Found: func(at site, key string) error {
		// The seal of a longer prefix shows another deployment; see below.
		if rest, ok := strings.CutPrefix(key, backend.SealPrefix+mv.To.Prefix); ok && rest != "" {
			longer = append(longer, rest)
		}

		// If the new list may have granted locks, its markers may be current.
		if name, ok := strings.CutPrefix(key, backend.CrashPrefix+mv.To.Prefix); ok && mv.Unused {
			s := mv.crashes.locationsOf(name)
			s.stale = append(s.stale, at)
		}
		return nil
	}})

	// Another deployment on the new servers may have a prefix that begins with ours. Its markers look like ours, but
	// the old list does not show their current state. So they are neither deleted nor copied: a copy could bring back a
	// pause that has ended.
	maps.DeleteFunc(mv.crashes.names, func(name string, _ *locations) bool {
		return slices.ContainsFunc(longer, func(rest string) bool { return strings.HasPrefix(name, rest) })
	})
	return err
}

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
