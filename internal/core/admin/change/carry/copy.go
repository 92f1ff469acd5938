package carry

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file copies the state of the old list to the new one, while both are closed.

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
