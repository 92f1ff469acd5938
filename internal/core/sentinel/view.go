package sentinel

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file counts the replies that lookup.go collects, and explains to the user why no master has a majority.

// Report is one sentinel's reply about a group.
type Report struct {
	ID        string        // the sentinel's own ID
	Known     bool          // the sentinel monitors a master with the group's name
	Forgot    bool          // Known is false, but nothing suggests that the name is wrong
	Master    string        // the master's address; for an endpoint, the server's ID
	RunID     string        // of the process watched there; "" unless Sight is Sees, and for an endpoint or minisentinel
	Sight     Sight         // whether the sentinel knows that process
	Epoch     int64         // the group's config epoch
	Age       time.Duration // how long the sentinel has seen this server as the master
	Quorum    int           // how many sentinels it needs to declare the master down; 0 if not shown
	Replaces  string        // the address of the master that the sentinel is failing over; "" if it leads no failover
	isDouble  bool          // the sentinel is minisentinel, which shows only Known and Master
	peerIDs   []string      // IDs of the other sentinels that it knows
	peerAddrs []string      // addresses of those sentinels
}

// AddPeer records that the sentinel lists another one. Either id or addr may be empty.
func (r *Report) AddPeer(id, addr string) {
	if id != "" {
		r.peerIDs = append(r.peerIDs, id)
	}
	if addr != "" {
		r.peerAddrs = append(r.peerAddrs, addr)
	}
}

// knowsTooFew reports whether the sentinel knows fewer sentinels, itself included, than its quorum. The group is then
// larger than the sentinel says. Sentinels remember those that are down, so an outage does not cause this.
func (r Report) knowsTooFew() bool { return 1+len(r.peerIDs) < r.Quorum }

// showsFailoverFrom reports whether the sentinel is replacing m, or knows a later master.
func (r Report) showsFailoverFrom(m trust.MasterInfo) bool {
	knowsLater := r.Master != m.Addr && r.Epoch > m.Epoch
	return r.Known && (r.Replaces == m.Addr || knowsLater)
}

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

// errForgot is no configuration error: operators remove a group from a sentinel, and add it again a moment later.
var errForgot = &diag.Hinted{
	Err: errors.New("this sentinel does not monitor the group at present"),
	Do:  "wait if it is being set up, and otherwise send it SENTINEL MONITOR",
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

// addFailure records that a sentinel did not reply, or refused. Discovered sentinels are counted separately, because
// each may be a seed under another address.
func (v *mergedView) addFailure(addr string, err error, isSeed bool) {
	if _, ok := errtype.As[*diag.Config](err); ok {
		if isSeed {
			v.configErrs++
		} else {
			v.discoveredConfigErrs++
		}
	}

	if !isSeed {
		err = diag.Announced(err, "start the sentinels that are down, list all at addresses that this client reaches, or let them announce such addresses (sentinel announce-ip)")
	}
	v.timedOut = v.timedOut || diag.IsTimeout(err)
	v.failed = append(v.failed, diag.Server{Addr: addr, Err: err})
}

// size returns the number of sentinels in the group, configured or discovered. A seed that has not replied is assumed
// to be one of the discovered sentinels.
func (v *mergedView) size() int { return max(v.numSeeds, len(v.ids)) }

// hasHeardMajority reports whether a majority of the sentinels has replied about the group.
func (v *mergedView) hasHeardMajority() bool {
	heard := 0
	for _, s := range v.reports {
		if s.Known {
			heard++
		}
	}
	return 2*heard > v.size()
}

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
func (v *mergedView) namedMaster() (trust.MasterInfo, bool) {
	count := make(map[string]int)
	best := trust.MasterInfo{}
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

// noMajorityError returns an error that says why no master has a majority, and what to do. It is a configuration error
// if no majority is possible without the sentinels that refused.
func (v *mergedView) noMajorityError() error {
	// With a majority for the address, the sentinels can only have disagreed on the process there.
	if m, isNamed := v.namedMaster(); isNamed {
		return v.splitError(m.Addr)
	}

	size := v.size()
	need := size/2 + 1
	refused := v.configErrs
	// If the seeds are the whole group, a discovered address is a seed's second one, and would count twice.
	if v.numSeeds < size {
		refused += v.discoveredConfigErrs
	}

	what, do := diag.Causes(v.failures())
	if strings.Contains(do, "TLS") {
		do += " (" + diag.Setting("redlock.SentinelTLS", "sentinel_tls=true or false") + " sets TLS for the sentinels alone)"
	}
	if size-refused < need {
		return diag.KindOfAll(v.failed).Wrong("Sentinel group", v.name, fmt.Sprintf("%d of its %d sentinels refuse, and %d must agree on the master: %s; %s",
			refused, size, need, what, do))
	}

	// Strays are no configuration error, since the next lookup may reach other sentinels.
	if s, ok := v.onlyStrays(); ok && len(v.reports) >= need {
		return diag.LookUp{Late: v.timedOut, Text: fmt.Sprintf("no master of %q: a sentinel that names %s has a quorum of %d but knows %d other sentinels, so it may have started apart from its group",
			v.name, s.Master, s.Quorum, len(s.peerIDs)),
			Do: fmt.Sprintf("list all sentinels, and let each reach and log in to the same master, where they announce themselves to each other, or, if the group has no more, lower the quorum on each (SENTINEL SET %s quorum %d)", v.name, need)}
	}

	text := fmt.Sprintf("no master of %q: %d of its %d sentinels answered, and %d must agree on the master", v.name, len(v.reports), size, need)
	if what != "" {
		text += " (" + what + ")"
	}
	if names := v.reportedMasters(); len(names) > 1 {
		return diag.LookUp{Late: v.timedOut, Text: text + ", and they name different masters: " + strings.Join(names, ", "),
			Do: "wait, since they agree soon after a failover, or make all of them monitor the master under the same address"}
	}

	do = cmp.Or(do, "start the others, or correct the addresses that they are given or announce")
	if len(v.reports) > 0 && len(v.reports) < size { // those that answered still count the others
		do += "; if some are gone for good, run SENTINEL RESET " + v.name + " on the others, one sentinel at a time, 30 s apart"
	}
	return diag.LookUp{Late: v.timedOut, Text: text, Do: do}
}

// failures returns the errors of the sentinels, with the advice that fits what the others have answered.
func (v *mergedView) failures() []diag.Server {
	if len(v.reports) == 0 {
		return v.failed
	}

	failed := slices.Clone(v.failed)
	for i := range failed {
		failed[i].Err = diag.AmongPeers(failed[i].Err)
	}
	return failed
}

// onlyStrays returns one of the reports, and whether there are some and all are of strays.
func (v *mergedView) onlyStrays() (one Report, ok bool) {
	for _, s := range v.reports {
		if !v.isStray(s) {
			return Report{}, false
		}
		if s.ID > one.ID { // the same one each time
			one = s
		}
	}
	return one, one.Known
}

// reportedMasters returns the distinct master addresses in the reports, sorted.
func (v *mergedView) reportedMasters() (names []string) {
	for _, s := range v.reports {
		if s.Known && !slices.Contains(names, s.Master) {
			names = append(names, s.Master)
		}
	}

	slices.Sort(names)
	return names
}

// followedMaster tracks which master a voter follows. It does no I/O and reads no clock.
type followedMaster struct {
	Name string           // the group's name
	Now  trust.MasterInfo // the master that a majority last reported
}

// learn records the master that a majority has reported. moved reports whether it replaces another master, whose
// connections must then be dropped. It accepts a lower config epoch, which means that the sentinels were recreated,
// or restored from before a failover. The master's term then decides whether it may vote (node/term.go).
func (f *followedMaster) learn(m trust.MasterInfo) (moved bool) {
	was := f.Now
	isSameNaming := m.Addr == was.Addr && m.Epoch <= was.Epoch
	// SENTINEL RESET clears the run_id. The last one is kept, so that a later change of the process still shows.
	if m.RunID == "" && isSameNaming {
		m.RunID = was.RunID
	}
	f.Now = m

	// A replaced master may run on, and would keep granting locks over a connection that stayed open.
	hasNewAddr := was.Addr != "" && was.Addr != m.Addr
	return hasNewAddr || m.TakesAddressOf(was) //mutant:KeptPipelines false
}
