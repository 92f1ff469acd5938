package sentinel

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file counts the replies that lookup.go collects: how large the group is, and which master a majority of it names.

// mergedView collects the sentinels' replies during one lookup, and finds the master that a majority reports. It does no I/O
// and reads no clock.
type mergedView struct {
	name     string
	numSeeds int // the least size of the group: the sentinels configured, or heard for a failover client

	ignoresRunIDs bool // a majority for the address is enough, in a mode without a quarantine

	ids        map[string]bool   // sentinels that monitor the group, or were listed by another
	reports    map[string]Report // by sentinel ID
	discovered []string          // addresses listed by sentinels, at most MaxSentinels
	timedOut   bool              // a sentinel timed out, and might have replied with more time
	failed     []diag.Server

	configErrs           int // seeds that refuse this client, and sentinels that do not know the group's name
	discoveredConfigErrs int // discovered sentinels that refuse this client
}

// newMergedView returns an empty view of the named group, which has at least numSeeds sentinels.
func newMergedView(name string, numSeeds int) *mergedView {
	return &mergedView{name: name, numSeeds: numSeeds, ids: make(map[string]bool), reports: make(map[string]Report)}
}

// learn records the report of the sentinel at addr. A sentinel that is reached under two addresses counts once.
func (v *mergedView) learn(addr string, s Report) {
	// An endpoint and minisentinel have no ID.
	if s.ID == "" {
		s.ID = addr
	}
	v.reports[s.ID] = s

	// A sentinel of other groups may have got the address of one of ours. It has no vote here, and must not raise the majority.
	if s.Known {
		v.ids[s.ID] = true
	}

	// The sentinels that this one knows enlarge the group, so that a short list of seeds does not lower the majority.
	for _, id := range s.peerIDs {
		v.ids[id] = true
	}
	for _, a := range s.peerAddrs {
		if !slices.Contains(v.discovered, a) && len(v.discovered) < MaxSentinels {
			v.discovered = append(v.discovered, a)
		}
	}

	switch {
	case s.Known:
	case s.Forgot:
		v.failed = append(v.failed, diag.Server{Addr: addr, Err: errForgot})
	default:
		v.configErrs++
		v.failed = append(v.failed, diag.Server{Addr: addr, Err: diag.Wrong("master name", v.name, "is not monitored by this sentinel; give a name that SENTINEL MASTERS lists there")})
	}
}

// addAnswer records a sentinel's report or error. isSeed says that its address is in the roster.
func (v *mergedView) addAnswer(a hedge.Answer[Report], isSeed bool) {
	// A late sentinel was first recorded with a timeout, which this answer replaces.
	v.failed = slices.DeleteFunc(v.failed, func(late diag.Server) bool { return late.Addr == a.Addr })
	if a.Err != nil {
		v.addFailure(a.Addr, a.Err, isSeed)
	} else {
		v.learn(a.Addr, a.Value)
	}
}

// size returns the number of sentinels in the group, configured or discovered. A seed that has not replied is assumed
// to be one of the discovered sentinels.
func (v *mergedView) size() int { return max(v.numSeeds, len(v.ids)) }

// isStray reports whether s is of a sentinel that may have started apart from its group, with a master of its own: it
// knows too few others, and fewer sentinels than its quorum name its master. Such a report does not count.
//
// No group size is derived from the quorum q. With a size of q, two strays of five would be a majority, and with 2q-1,
// three sentinels with a quorum of 3 could not spare one.
func (v *mergedView) isStray(s Report) bool {
	agree := 0
	for _, other := range v.reports {
		if other.Master == s.Master {
			agree++
		}
	}
	return s.knowsTooFew() && agree < s.Quorum //mutant:StraySentinel false
}

// namedMaster returns the address that a majority of the sentinels reports, and whether there is one. A failover needs a
// majority too, so at least one of these sentinels knows of the latest. Epoch is the highest that any of them reports,
// and Age is how long a majority of the group has known this master.
func (v *mergedView) namedMaster() (trust.Confirmation, bool) {
	count := make(map[string]int)
	best := trust.Confirmation{}
	for _, s := range v.reports {
		if s.Known && s.Master != "" && !v.isStray(s) {
			count[s.Master]++
			if 2*count[s.Master] > v.size() { //mutant:FirstSentinel true
				best.Addr = s.Master
			}
		}
	}

	var ages []time.Duration
	for _, s := range v.reports {
		if s.Known && s.Master == best.Addr {
			best.Epoch = max(best.Epoch, s.Epoch)
			ages = append(ages, s.Age)
		}
	}

	// Take the highest age that a majority of the group has reached.
	need := v.size()/2 + 1 //mutant:FirstSentinel 1
	if len(ages) >= need {
		slices.Sort(ages)
		best.Age = ages[len(ages)-need]
	}
	return best, best.Addr != ""
}
