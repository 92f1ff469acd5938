package sentinel

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file tells the group's sentinels from those of another deployment, whose group may well have the same name
// (hazard H44). locate.Home has the rules. A failover client has no configured addresses, and checks its roster instead.
// witnesses.go has the rule for a stranger that has met our sentinels.

var (
	errOtherGroup = errors.New("another group's sentinel answers at this address")
	errStranger   = &diag.Hinted{Err: errOtherGroup, Do: locate.StrangerAdvice}
	errLeft       = errors.New("another group has taken the place of this one") // makes the lookup begin again
)

// hasConfiguredSentinels is false for a failover client, whose Watch.home stays empty.
func (w *Watch) hasConfiguredSentinels() bool { return w.search == nil }

// members returns the IDs of the sentinels in the report, and of their master. The master identifies the group even if all
// its sentinels were set up anew.
func (r Report) members() locate.Members {
	members := locate.Members{r.ID: true}
	for _, id := range r.peerIDs {
		members[id] = true
	}
	if r.RunID != "" {
		members[r.RunID] = true
	}

	// A host name outlasts a restart. An IP address may have passed to another group's master, so it only stands in for a
	// missing run_id, or for the peers that a lone sentinel lacks.
	_, notIP := netip.ParseAddrPort(r.Master)
	if notIP != nil || r.RunID == "" || len(r.peerIDs) == 0 {
		members[masterID(r.Master)] = true
	}
	return members
}

func masterID(addr string) string { return "master at " + addr }

// hasJoined reports whether the sentinel monitors the group, and has found enough others to be a part of it.
func (r Report) hasJoined() bool { return r.Known && !r.knowsTooFew() }

// witnessesOf returns the witnesses of r, unless the client has since left their group.
func (w *Watch) witnessesOf(r *roster) witnesses {
	if len(r.witnesses) > 0 && w.hasConfiguredSentinels() && !w.home.Includes(locate.Members{r.witnesses[0].ID: true}) {
		return nil
	}
	return r.witnesses
}

// confirmGroup makes the sentinels of a successful lookup the group that the client stays with.
func (w *Watch) confirmGroup(found witnesses) {
	w.home.Confirm(found.members())

	r := *w.roster.Load()
	r.witnesses = found
	w.roster.Store(&r)
}

// learnFromWitness adds report to the witnesses of r, if one of their sentinels names another master in it. Later lookups
// then believe all who name that master, even if this sentinel is always the last to answer.
func (w *Watch) learnFromWitness(r *roster, report Report) {
	ours := w.witnessesOf(r)
	if !report.Known || !ours.include(report.ID) || slices.ContainsFunc(ours, report.hasSameMaster) {
		return
	}

	next := *r
	next.witnesses = append(slices.Clone(ours), report)
	w.roster.CompareAndSwap(r, &next) // a newer roster has newer witnesses
}

// membersShownBy returns the members of the deployment that has sent report. It returns none for an unknown sentinel that
// has not joined a group yet.
func (w *Watch) membersShownBy(report Report, ours witnesses) locate.Members {
	members := report.members()
	if ours.refute(report) {
		known := ours.members()
		maps.DeleteFunc(members, func(id string, _ bool) bool { return known[id] })
	}

	if report.hasJoined() || w.home.Includes(members) {
		return members
	}
	return nil
}

// screenAnswer records a in search, and returns it. The report of a stranger becomes a failure, and so counts like a
// sentinel that is down. view has the earlier answers of the poll.
func (w *Watch) screenAnswer(search *locate.Search, r *roster, view *mergedView, a hedge.Answer[Report]) hedge.Answer[Report] {
	if a.Err != nil {
		return a
	}
	w.learnFromWitness(r, a.Value)

	// A new client believes its seeds, and judges by them the sentinels that they have listed.
	ours := w.witnessesOf(r)
	if len(ours) == 0 && !slices.Contains(r.addrs, a.Addr) {
		ours = view.witnesses()
	}

	search.Record(a.Addr, w.membersShownBy(a.Value, ours))
	if search.LeadsAway(a.Addr) || ours.refute(a.Value) {
		a.Err = errStranger
	}
	return a
}

// PlanProbe is [locate.Home.PlanProbe] for the group. The clients of the master stand in for those of the sentinels.
func (w *Watch) PlanProbe(interval time.Duration) (delay time.Duration, isDue bool) {
	return w.home.PlanProbe(interval, w.lookupPace.Patience.Crowd())
}

// IsAbandoned is [locate.Home.IsAbandoned] for the group.
func (w *Watch) IsAbandoned() bool { return w.home.IsAbandoned() }

// Probe returns the configured addresses that lead to sentinels of another deployment. It uses the connections of the
// lookups, which are at most redialEvery old.
func (w *Watch) Probe(ctx context.Context) []string {
	r := w.roster.Load()
	if !w.hasConfiguredSentinels() || r.doubleMaster != "" {
		return nil
	}

	return w.home.Probe(ctx, locate.Prober{
		Configured: r.addrs,
		Ask: func(ctx context.Context, addr string) (locate.Members, error) {
			report, err := w.ask(ctx, ctx, r, addr)
			return w.membersShownBy(report, w.witnessesOf(r)), err
		},
		LookUp: func(ctx context.Context) { _, _ = w.master(ctx, 0) }, // the voter reports a failure
	})
}

// askMember queries the sentinel at addr. For a failover client it must belong to r.
func (w *Watch) askMember(ctx context.Context, r *roster, addr string) (Report, error) {
	report, err := w.wire.Ask(ctx, addr, r.name, w.timeout)
	if w.search == nil {
		return report, err
	}

	// The second query logs in with the master's credentials; see newSearch.
	if e, ok := errtype.As[*diag.Config](err); ok && strings.Contains(e.Value, "NOAUTH") {
		w.search.needsPassword.Store(true)
		report, err = w.wire.Ask(ctx, addr, r.name, w.timeout)
	}

	// An announced address may lead to a sentinel of another group, which would name another master.
	if err == nil && !r.includes(report) { //mutant:OtherSentinels false
		return Report{}, errOtherGroup
	}
	return report, err
}

// includes reports whether a sentinel is in r, or knows one that is. An announced address may lead to another group with
// the same master name: when it is reused, or if the user's Dialer leads into another network.
func (r *roster) includes(s Report) bool {
	return r.ids[s.ID] || slices.ContainsFunc(s.peerIDs, func(id string) bool { return r.ids[id] })
}
