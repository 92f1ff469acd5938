package sentinel

import (
	"context"
	"errors"
	"maps"
	"net/netip"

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

// members returns the IDs of the sentinels in the report, and of their master. The master identifies the group even if all
// its sentinels were set up anew.
func (r Report) members() node.Members {
	members := node.Members{r.ID: true}
	for _, id := range r.peerIDs {
		members[id] = true
	}
	if r.RunID != "" {
		members[r.RunID] = true
	}

	// A host name outlasts a restart. An IP address may have passed to another group's master, so it only stands in for a
	// missing run_id.
	_, notIP := netip.ParseAddrPort(r.Master)
	if notIP != nil || r.RunID == "" {
		members[masterID(r.Master)] = true
	}
	return members
}

func masterID(addr string) string { return "master at " + addr }

// membersShownBy returns the members of r, or none for an unknown sentinel that has not joined a group yet.
func (w *Watch) membersShownBy(r Report) node.Members {
	members := r.members()
	hasJoined := r.Known && !r.knowsTooFew()
	if hasJoined || w.home.Includes(members) {
		return members
	}
	return nil
}

// membersOf returns the members that the sentinels show which name the master at addr.
func (v *mergedView) membersOf(addr string) node.Members {
	members := node.Members{masterID(addr): true}
	for _, s := range v.reports {
		if s.Master == addr {
			maps.Copy(members, s.members())
		}
	}
	return members
}

// screenAnswer records a in search, and returns it. The report of a stranger becomes a failure, and so counts like a
// sentinel that is down.
func (w *Watch) screenAnswer(search *node.Search, a hedge.Answer[Report]) hedge.Answer[Report] {
	if a.Err != nil {
		return a
	}

	search.Record(a.Addr, w.membersShownBy(a.Value))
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
			return w.membersShownBy(report), err
		},
		LookUp: func(ctx context.Context) { _, _ = w.master(ctx, 0) }, // the voter reports a failure
	})
}
