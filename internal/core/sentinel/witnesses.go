package sentinel

import (
	"maps"
	"slices"

	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file recognizes a stranger that lists sentinels of our group (hazard H44). Sentinels introduce themselves to whoever
// has a peer's address. So a sentinel of another group that gets such an address soon lists ours, and they list it.
//
// If the two groups have different config epochs, all sentinels adopt the master with the higher one, as in a failover. At
// equal epochs each group keeps its master. That gives the stranger away, since a group has one master in each epoch.

// witnesses are reports that are known to be of the client's group.
type witnesses []Report

// witnesses returns the reports of the sentinels that monitor the group.
func (v *mergedView) witnesses() (all witnesses) {
	for _, s := range v.reports {
		if s.Known {
			all = append(all, s)
		}
	}
	return all
}

// naming returns the witnesses whose master is at addr.
func (ws witnesses) naming(addr string) witnesses {
	return slices.DeleteFunc(slices.Clone(ws), func(s Report) bool { return s.Master != addr })
}

// members returns all members that the witnesses show, and the addresses of their masters.
func (ws witnesses) members() locate.Members {
	members := make(locate.Members)
	for _, s := range ws {
		members[masterID(s.Master)] = true
		maps.Copy(members, s.members())
	}
	return members
}

// include reports whether one of the witnesses is from the sentinel with this ID. It is not enough that they list it.
func (ws witnesses) include(id string) bool {
	return slices.ContainsFunc(ws, func(s Report) bool { return s.ID == id })
}

// refute reports whether the witnesses show that r is of another group, whichever sentinels it has in common with them.
func (ws witnesses) refute(r Report) bool {
	hasSameEpoch := func(s Report) bool { return s.Epoch == r.Epoch }
	if !r.hasJoined() || !slices.ContainsFunc(ws, hasSameEpoch) || slices.ContainsFunc(ws, r.hasSameMaster) {
		return false
	}

	// Operators also give a group another master by hand, which raises no epoch. So the witnesses' own sentinels are believed,
	// and so is one that brings no new sentinel along.
	if ws.include(r.ID) {
		return false
	}
	known := ws.members()
	isUnknown := func(id string) bool { return !known[id] }
	return isUnknown(r.ID) || slices.ContainsFunc(r.peerIDs, isUnknown) //mutant:LinkedGroups false
}

// hasSameMaster reports whether two sentinels name one address, or watch one process under different addresses.
func (r Report) hasSameMaster(other Report) bool {
	if r.Master == other.Master {
		return true
	}
	return r.RunID != "" && r.RunID == other.RunID
}
