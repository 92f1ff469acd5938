package sentinel

import (
	"context"
	"errors"
	"maps"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file tells the group's sentinels from those of another deployment, whose group may well have the same name
// (hazard H44). node.Home has the rules. A failover client has no configured addresses, and checks its roster instead.

var (
	errStranger = &diag.Hinted{Err: errOtherGroup, Do: node.StrangerAdvice}
	errLeft     = errors.New("another group has taken the place of this one") // makes the lookup begin again
)

// hasConfiguredSentinels is false for an endpoint and a failover client, whose Watch.home stays empty.
func (w *Watch) hasConfiguredSentinels() bool { return w.group.Endpoint == nil && w.search == nil }

// members returns the IDs of the sentinels in the report, and the master's address. That address identifies the group
// even if all its sentinels were set up anew; process.go checks which process has it.
func (r Report) members() node.Members {
	members := node.Members{r.ID: true, "master " + r.Master: true}
	for _, id := range r.peerIDs {
		members[id] = true
	}
	return members
}

// provenMembers is like members, but returns none for a sentinel that has not joined a group yet.
func (r Report) provenMembers() node.Members {
	if !r.Known || r.knowsTooFew() {
		return nil
	}
	return r.members()
}

// membersOf returns the members that the sentinels show which name the master at addr.
func (v *mergedView) membersOf(addr string) node.Members {
	members := make(node.Members)
	for _, s := range v.reports {
		if s.Master == addr {
			maps.Copy(members, s.members())
		}
	}
	return members
}

// screenAnswer records a in search, and returns it. The report of a stranger becomes a failure, and so counts like a
// sentinel that is down.
func screenAnswer(search *node.Search, a hedge.Answer[Report]) hedge.Answer[Report] {
	if a.Err != nil {
		return a
	}

	search.Record(a.Addr, a.Value.provenMembers())
	if search.LeadsAway(a.Addr) {
		a.Err = errStranger
	}
	return a
}

// Probe returns the configured addresses that lead to sentinels of another deployment. It uses the connections of the
// lookups, which are at most redialEvery old.
func (w *Watch) Probe(ctx context.Context) []string {
	r := w.roster.Load()
	if !w.hasConfiguredSentinels() || r.doubleMaster != "" {
		return nil
	}

	return w.home.Probe(ctx, node.Prober{
		Configured: r.addrs,
		Ask: func(ctx context.Context, addr string) (node.Members, error) {
			report, err := w.ask(ctx, ctx, r, addr)
			return report.provenMembers(), err
		},
		LookUp: func(ctx context.Context) { _, _ = w.master(ctx, 0) }, // the voter reports a failure
	})
}
