package check

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file checks that the sentinels of a group agree on one master, and could replace it. The main risk is stray
// sentinels: ones that start apart from the others and watch a master of their own, on which their clients would lock.
//
// "Quorum" here is the sentinels' own setting of that name, not a majority of the lock's nodes.

// checkSentinels adds the findings about the sentinels of node i, if it has any. f describes their master.
func checkSentinels(ctx context.Context, s *nodeset.Set, r *Report, i int, f *backend.Facts) {
	w, ok := s.Voters[i].Dialer().(*sentinel.Watch)
	if !ok {
		return
	}

	c, err := w.TakeCensus(ctx)
	if err != nil {
		r.addUnchecked(ctx, "its sentinels", err)
	} else {
		checkCensus(r, &c)
		checkProcesses(r, &c, f.RunID)
		checkPromotion(ctx, r, w, &c)
	}

	// Either of two settings stops a single stray sentinel: a quorum above 1, or min-replicas-to-write on its master.
	const lacks = "it is a Sentinel group's master without min-replicas-to-write"
	switch {
	case f.RequiresReplicas(), f.Version == "": // without INFO the setting is unknown
	case c.Quorum > 1:
		r.add(Warning, lacks+": clients leave it once it is replaced, but nothing else stops it from granting locks", diag.MinReplicasAdvice)
	default: // an unknown quorum may be 1
		r.add(Problem, lacks+", and its sentinels show no quorum above 1: if one of them starts apart from the others, with a master of its own, "+twoHolders,
			diag.MinReplicasAdvice+"; or run three sentinels with a quorum of 2")
	}
}

// checkCensus warns about sentinels that do not answer or disagree, and about a quorum that stray sentinels could
// reach.
func checkCensus(r *Report, c *sentinel.Census) {
	// A silent address does not matter if all sentinels have answered at other addresses.
	if c.Answered < c.Size && len(c.Silent) > 0 {
		do := "start them, or make them reachable"
		if len(c.Strangers) == 0 { // the next finding has the reset that removes a stranger
			do += "; if they are permanently gone, send SENTINEL RESET " + c.Name + " to the others, one at a time and 30 s apart, and list only those"
		}
		r.add(Warning, fmt.Sprintf("only %d of its %d sentinels answer, and with fewer than %d it grants no locks: no answer from %s", c.Answered, c.Size, c.Size/2+1, strings.Join(c.Silent, ", ")), do)
	}

	// Resets one at a time would not help here: each side introduces itself to the other again.
	if len(c.Strangers) > 0 {
		r.add(Warning, "a sentinel of another group of the same name answers at "+strings.Join(c.Strangers, ", ")+": if it lists this group's sentinels, the next failover of either group gives both one master",
			"if it does, send SENTINEL RESET "+c.Name+" to it and to all of this group at the same time; give each group its own name")
	}

	if len(c.Masters) > 1 {
		r.add(Warning, "its sentinels name different masters: "+strings.Join(c.Masters, ", "),
			"check again, since they agree soon after a failover; or make all of them monitor the master under the same address")
	}

	// Stray sentinels pass for the group if they reach their quorum, and are a majority of the listed addresses.
	if fewest := max(c.Quorum, c.Listed/2+1); 2*fewest <= c.Answered {
		r.add(Warning, fmt.Sprintf("a quorum of %d is no majority of its %d sentinels, and not all are listed: if a minority starts apart from the others, with a master of its own, %s",
			c.Quorum, c.Answered, twoHolders),
			fmt.Sprintf("list all sentinels, or send SENTINEL SET %s quorum %d to each", c.Name, c.Answered/2+1))
	}
}

// checkPromotion warns of a group that has replicas, none of which its sentinels could promote.
func checkPromotion(ctx context.Context, r *Report, w *sentinel.Watch, c *sentinel.Census) {
	unfit, err := w.FindUnfitReplicas(ctx, c)
	switch {
	case err != nil:
		r.addUnchecked(ctx, "whether its sentinels could promote a replica", err)
	case len(unfit) > 0:
		r.add(Warning, "its sentinels could promote no replica, so if the master fails, the node does not vote until that master is back: "+strings.Join(unfit, ", "),
			"keep a replica in sync that has a replica-priority above 0, and that the sentinels can reach and log in to at the address in SENTINEL REPLICAS "+c.Name+
				"; behind NAT or a sidecar, set its replica-announce-ip")
	}
}

// checkProcesses warns if a sentinel watches another process than the server with runID. If most do, the connection check
// has refused that server already, except in a mode without a quarantine.
func checkProcesses(r *Report, c *sentinel.Census, runID string) {
	others := slices.DeleteFunc(slices.Clone(c.RunIDs), func(id string) bool { return id == runID })
	if runID != "" && len(others) > 0 {
		r.add(Warning, fmt.Sprintf("not all sentinels watch this server: its run id is %s, and some show %s", runID, strings.Join(others, ", ")), trust.OtherProcessAdvice)
	}
}
