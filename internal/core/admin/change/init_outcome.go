package change

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file finds what Init reports in its Outcome: the nodes that still wait for a quarantine, and those that may have
// needed one.

// needsWait reports whether a sealed site is in quarantine, or has a stale seal and so is due for one.
func needsWait(s *nodeset.Set, hellos []node.Answer) bool {
	for i, a := range hellos {
		if kind, _ := s.SealSites[i].Spec().Kind(a.Reply.Seal, a.Reply.Replid); kind == seal.Stale || a.Reply.Quarantined {
			return s.Deployment.HasQuarantine()
		}
	}
	return false
}

// YoungAdvice is the advice for the nodes in [Outcome.Young].
const YoungAdvice = "ignore this for a new server; after a restart never run init, but let the quarantine pass"

// youngNodes returns the nodes whose servers started less than a quarantine ago. If that was a restart, a lock that they
// have forgotten may still be held. It leaves out those whose quarantine initNew does not skip.
func youngNodes(s *nodeset.Set, hellos []node.Answer, force bool) (names []string) {
	if !s.Deployment.HasQuarantine() {
		return nil // there is no quarantine to skip
	}

	for i, site := range s.SealSites {
		if mem, ok := site.Dialer().(interface{ HasRestarted() bool }); ok && !mem.HasRestarted() {
			continue // unlike a server, an in-memory node knows that it is new
		}
		if !force && mayHaveEvictedSeal(s, hellos[i].Reply) {
			continue
		}
		if f := hellos[i].Reply.Facts; f != nil && clock.Of(f.UptimeSecond, time.Second) < site.Quarantine() {
			names = append(names, s.Names[site.Config().Index])
		}
	}
	return slices.Compact(names) // a Cluster's vote has many sites
}
