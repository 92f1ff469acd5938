package sentinel

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// Report is what one sentinel says of a group.
type Report struct {
	ID        string        // its own
	Known     bool          // it monitors a master of that name
	Master    string        // the master's address
	Epoch     int64         // the group's config epoch
	Age       time.Duration // how long it has had this master
	peerIDs   []string      // ids of its fellows…
	peerAddrs []string      // …and their addresses
}

// View is what the sentinels say, as far as they were heard. It is a
// state machine without connection or clock.
type View struct {
	name     string
	numSeeds int // addresses that the user gave

	ids        map[string]bool // that answered, or were named
	reports    map[string]Report
	discovered []string // that were named, bounded
	timedOut   bool     // one of them might have answered with more time
	failed     []diag.Server
	configErrs [2]int // refusals that waiting does not mend, of those given and of those named
}

// NewView is one for which no sentinel was heard yet.
func NewView(name string, numSeeds int) *View {
	return &View{name: name, numSeeds: numSeeds, ids: make(map[string]bool), reports: make(map[string]Report)}
}

// Learn takes one sentinel's answer. One that is reached under two addresses
// counts once.
func (v *View) Learn(addr string, s Report) {
	if s.ID == "" {
		s.ID = addr
	}
	v.ids[s.ID] = true
	v.reports[s.ID] = s
	for _, id := range s.peerIDs {
		v.ids[id] = true
	}
	for _, a := range s.peerAddrs {
		if !slices.Contains(v.discovered, a) && len(v.discovered) < MaxSentinels {
			v.discovered = append(v.discovered, a)
		}
	}
	if !s.Known {
		v.configErrs[0]++
		v.failed = append(v.failed, diag.Server{Addr: addr, Err: diag.Wrong("master name", v.name, "is not monitored by this sentinel; give a name that SENTINEL MASTERS lists there")})
	}
}

// addAnswer takes one sentinel's answer. given says that the user listed it.
func (v *View) addAnswer(a sentinelAnswer, isSeed bool) {
	if a.err != nil {
		v.addFailure(a.addr, a.err, isSeed)
	} else {
		v.Learn(a.addr, a.report)
	}
}

// addFailure takes an answer that did not come, or was a refusal. Who was not given but
// named may be one of the given under another address.
func (v *View) addFailure(addr string, err error, isSeed bool) {
	if _, ok := errors.AsType[*diag.Config](err); ok {
		if isSeed {
			v.configErrs[0]++
		} else {
			v.configErrs[1]++
		}
	}
	v.timedOut = v.timedOut || diag.IsTimeout(err)
	v.failed = append(v.failed, diag.Server{Addr: addr, Err: err})
}

// size is the number of configured sentinels: those given and those named. A
// given one that does not answer is taken for one of the named.
func (v *View) size() int { return max(v.numSeeds, len(v.ids)) }

// Master is the one that a majority names. A failover needs a majority too, so
// one of them knows of it; the epoch is the highest that any of them knows.
func (v *View) Master() (node.MasterInfo, bool) {
	count := make(map[string]int)
	best := node.MasterInfo{}
	for _, s := range v.reports {
		if s.Known && s.Master != "" {
			if count[s.Master]++; 2*count[s.Master] > v.size() {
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
	need := v.size()/2 + 1
	if len(ages) >= need {
		slices.Sort(ages)
		best.Age = ages[len(ages)-need]
	}
	return best, best.Addr != ""
}

// NoMajorityError says why no master has a majority, and what to do. Refusals are
// configuration where a majority is not possible without who refused.
func (v *View) NoMajorityError() error {
	size := v.size()
	need := size/2 + 1
	refused := v.configErrs[0]
	if v.numSeeds < size {
		refused += v.configErrs[1]
	}
	what, do := diag.Causes(v.failed)
	if size-refused < need {
		return diag.Wrong("Sentinel group", v.name, fmt.Sprintf("%d of its %d sentinels refuse, and %d must agree on the master: %s; %s",
			refused, size, need, what, do))
	}
	text := fmt.Sprintf("no master of %q: %d of its %d sentinels answered, and %d must agree on the master", v.name, len(v.reports), size, need)
	if what != "" {
		text += " (" + what + ")"
	}
	if names := v.reportedMasters(); len(names) > 1 {
		return diag.LookUp{Late: v.timedOut, Text: text + ", and they name different masters: " + strings.Join(names, ", ") +
			"; wait, since they agree soon after a failover, or make all of them monitor the master under the same address"}
	}
	return diag.LookUp{Late: v.timedOut, Text: text + "; " + cmp.Or(do, "start the others, or correct the addresses that they are given or announce") +
		" (SENTINEL RESET " + v.name + " forgets sentinels that are permanently gone)"}
}

// reportedMasters are the masters that are named.
func (v *View) reportedMasters() (names []string) {
	for _, s := range v.reports {
		if s.Known && !slices.Contains(names, s.Master) {
			names = append(names, s.Master)
		}
	}
	slices.Sort(names)
	return names
}

// Follower is which master a voter follows. It is a state machine without connection
// or clock.
type Follower struct {
	Name string // the group's
	Now  node.MasterInfo
}

// Learn takes the master that a majority named. Moved: it replaced another, to which no
// connection may be kept. Where the config epoch went back the sentinels were made anew, or
// restored from a time before a failover: whether their master may vote tells its term.
func (f *Follower) Learn(m node.MasterInfo) (moved bool) {
	was := f.Now.Addr
	f.Now = m
	return was != "" && was != m.Addr
}
