package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// Severity is the importance of a [Finding].
type Severity int

// The severities, in increasing order.
const (
	Info    Severity = iota // worth knowing
	Warning                 // should be fixed: a fault may stop locking or, where the finding says so, allow two holders
	Problem                 // the node does not vote or renew, or its vote is not safe
)

// Finding is one result of a check: what was found, and what to do about it.
type Finding struct {
	Severity Severity
	What, Do string
}

// Report is the result of [Nodes] for one node.
type Report struct {
	Node          string
	OK            bool // no finding is a Problem
	Findings      []Finding
	RoundTrip     time.Duration // 0 if the node did not answer
	OtherPrefixes []string      // the other prefixes for which the node has a seal, sorted
}

func (r *Report) add(s Severity, what, do string) {
	r.Findings = append(r.Findings, Finding{s, what, do})
	r.OK = r.OK && s != Problem
}

const moreTimeAdvice = "check again, and give the check more time"

// addUnchecked adds a warning that a check could not be made, and why. Without it, the lack of a finding would look
// like a pass.
func (r *Report) addUnchecked(ctx context.Context, what string, why error) {
	text, do := diag.Advice(diag.ExplainTimeout(why), "check again")
	if ctx.Err() != nil {
		text = ctx.Err().Error()
		do = moreTimeAdvice
	}
	r.add(Warning, "not checked: "+what+": "+text, do)
}

// Nodes diagnoses every node, and returns one Report per node and the Verdict on all. scanLimit limits the scan for other
// prefixes; 0 means no limit. A scan takes a round trip per page, which adds up to minutes on a large and distant server.
func Nodes(ctx context.Context, s *nodeset.Set, scanLimit time.Duration) ([]Report, Verdict) {
	answers, err := s.Ask(ctx, nil, func(int) backend.Call { return s.About(backend.Hello) })
	if err != nil && answers == nil {
		answers = make([]node.Answer, len(s.Voters))
	}
	advice := "start it, or fix the address, the network or the credentials"
	if errors.Is(err, diag.ErrClosed) {
		advice = "make another Locker: this one was closed"
	}

	now := clock.Read(s.Clock)
	reports := make([]Report, len(s.Voters))
	mayBeNew := !s.Deployment.Survey().WasInUse && !slices.ContainsFunc(answers, showsOutage)
	var answered []int
	for i := range reports {
		r := &reports[i]
		r.Node = s.Names[i]
		r.OK = true

		a := &answers[i]
		if a.Code != backend.OK || a.Reply == nil || a.Reply.Facts == nil {
			what, do := diag.Advice(cmp.Or(a.Err, diag.ErrSilent), advice)
			if ctx.Err() != nil && errors.Is(a.Err, ctx.Err()) {
				what = "not checked: it had not answered yet: " + ctx.Err().Error()
				do = moreTimeAdvice
			}
			r.add(Problem, what, do)
			continue
		}

		answered = append(answered, i)
		Server(s, r, i, a.Reply)
		checkSeal(s, r, i, a.Reply, now)
		checkRoundTrip(s, r, i)
	}

	// Further requests go only to the nodes that have answered. Ask would take a nil list for all nodes.
	writes := testWrites(ctx, s, answered)
	var doubted []int
	hasOtherDatabase := false
	if len(answered) > 0 {
		checkClocks(ctx, s, reports, answered)
		doubted = checkRights(ctx, s, reports, answered, writes)
		hasOtherDatabase = checkDatabases(ctx, s, reports, answered)
	}
	ballots := ballotsOf(ctx, s, writes, doubted)
	quarantines := describeQuarantines(s, writes, ballots)

	failoverStops := false
	for _, i := range answered {
		f := answers[i].Reply.Facts
		checkSentinels(ctx, s, &reports[i], i, f)
		minReplicas := checkReplicationSettings(ctx, s, &reports[i], i, f)
		stops := checkNextFailover(ctx, s, &reports[i], i, f, minReplicas)
		failoverStops = failoverStops || stops
	}
	verdict := judge(s, ballots, failoverStops)
	verdict.Text += quarantines

	checkHosts(s, reports)
	checkPlacements(s, reports, answers)

	// The next two checks repeat or wait only while no Problem is known, so they follow those that may find one.
	checkAddresses(ctx, s, reports, answered)
	checkDeployments(ctx, s, reports)
	checkLists(ctx, s, reports, answers)

	// The scan comes last, since it may use up ctx.
	if len(answered) > 0 {
		checkPrefixes(ctx, s, reports, answered, scanLimit)
	}
	if mayBeNew {
		adviseOnFirstSeals(s, reports, hasOtherDatabase)
	}

	// A finding about the whole list goes to the first report.
	if n := len(reports); n > 0 && n%2 == 0 {
		reports[0].add(Warning, fmt.Sprintf("N = %d is even: it tolerates no more node failures than %d would", n, n-1),
			"use an odd number of nodes, three or five")
	}
	return reports, verdict
}

// checkRoundTrip sets r.RoundTrip, and warns if it is close to the node timeout.
func checkRoundTrip(s *nodeset.Set, r *Report, i int) {
	r.RoundTrip = s.Voters[i].RoundTrip()
	if 5*r.RoundTrip > 4*s.Timeout {
		r.add(Warning, fmt.Sprintf("a round trip takes %v, and an answer that takes longer than the node timeout of %v does not count", r.RoundTrip.Round(time.Millisecond), s.Timeout),
			"set the node timeout to two round trips or more, with "+diag.ForReader("WithNodeTimeout", "--node-timeout"))
	}
}

// Server adds to r the findings about the server's version and configuration. reply is node i's reply to a Hello.
func Server(s *nodeset.Set, r *Report, i int, reply *backend.Reply) {
	if err := s.Voters[i].HelloError(reply); err != nil {
		what, do := diag.Advice(err, "see the message; the node does not vote until that is fixed")
		r.add(Problem, what, do)
	}

	f := reply.Facts
	switch {
	case reply.InfoRefused != nil:
		r.add(Warning, "the user may not run INFO, so the server's version, role, replicas and eviction policy are not checked", "nothing, or give the user +info")
	case f.Version == "":
		r.add(Warning, "INFO shows no redis_version", "connect to the server itself instead of a proxy; servers that are not compatible with Redis 6.2 are not tested")
	case !backend.AtLeast(f.Version, 6, 2):
		r.add(Warning, strings.TrimSpace(f.Kind+" version "+f.Version)+" is older than 6.2", "use Redis 6.2 or newer, or Valkey; older versions get no fixes, and redlock is tested little with them")
	}

	checkConnections(r, f, s.Voters[i].Config().Kind)
	checkReplicas(r, f, s.Voters[i].Config())

	// These two modes have no quarantine, so the findings about it below do not apply.
	if s.Deployment.Mode == seal.Test {
		r.add(Warning, "unsafe test mode: two clients may hold the same lock after the server restarts, fails over or is flushed", "nothing on a throw-away server; anywhere else "+diag.TestModeOff)
		return
	}
	if s.Deployment.Mode == seal.BestEffort {
		r.add(Warning, "best effort: two clients may hold the same lock after the server restarts or fails over", "nothing, if that is what you chose")
		if f.Evicts() && reply.InfoRefused == nil {
			r.add(Warning, "it may evict locks, and with best effort two clients may then hold the same lock", "set maxmemory-policy noeviction, or use "+seal.CacheSetting(s.Reader)+" instead of best effort")
		}
		return
	}

	// An append-only file would not have prevented a quarantine, and does not end one.
	kind, _ := s.Voters[i].Spec().Kind(reply.Seal, reply.Replid)
	isQuarantined := reply.Quarantined || kind == seal.Stale
	if !f.AOF && !isQuarantined {
		r.add(Info, "it keeps no append-only file: after a crash it loses its locks and does not vote for "+s.Voters[i].Quarantine().String(),
			"nothing; or appendonly yes, to lose less when several restart")
	}
	if s.Deployment.Mode == seal.Cache {
		checkLedgerEviction(r, f, s.Voters[i].Quarantine())
		return
	}
	checkEviction(r, f, reply.Evicted, s.Deployment)
}

// showsOutage reports whether one node's answer to a Hello suggests that the list was used before, so that any node
// without a seal may have lost it.
func showsOutage(a node.Answer) bool {
	if a.Code != backend.OK || a.Reply == nil || a.Reply.Facts == nil {
		return false // the node may not have started yet
	}
	mayHaveEvictedSeal := a.Reply.Facts.EvictsAnyKey() && a.Reply.Evicted > 0
	return a.Reply.Seal != "" || a.Reply.Facts.Promoted || mayHaveEvictedSeal
}

// checkSeal reports on the node's seal and quarantine.
func checkSeal(s *nodeset.Set, r *Report, i int, reply *backend.Reply, now clock.Moment) {
	if s.Deployment.Mode == seal.Test {
		if err := s.Voters[i].TestModeError(); err != nil {
			what, do := diag.Advice(err, "")
			r.add(Problem, what, do)
		}
		return
	}

	spec := s.Voters[i].Spec()
	switch kind, got := spec.Kind(reply.Seal, reply.Replid); kind {
	case seal.Foreign:
		if got.IsLeftOver(spec) && s.Deployment.Survey().IsInForce {
			r.add(Problem, "it came back with the seal of an earlier setting, as from an old snapshot: "+got.Contrast(reply.Seal, "the others have", spec),
				"restart it empty, or delete the key "+s.Deployment.SealKey+" there; it votes again after a quarantine of at most "+s.Voters[i].Quarantine().String())
			return
		}
		r.add(Problem, "it is sealed for another setting: "+got.Contrast(reply.Seal, "this client has", spec), got.Advice(spec, s.Reader))

	case seal.Missing:
		r.add(Problem, noSeal, sealAdvice(s, i, reply))

	case seal.Stale:
		do := sealAdvice(s, i, reply)
		// On a full cache the next eviction would make a new seal stale again.
		if s.Mode == seal.Strict && reply.Facts.Evicts() && reply.Evicted > 0 {
			do = "if the cache is full, follow the warning about evictions; otherwise " + do
		}
		r.add(Problem, trust.WhyStale(got.Replid, reply.Replid)+"; "+describeServer(reply.Facts)+"; it is not sealed again yet", do)

	case seal.Ours:
		// A node with a valid seal may still lack its vote. UnprovenFor is how long it must wait because another master
		// may have served since the seal was written.
		if left := s.Voters[i].UnprovenFor(reply); left > 0 && !reply.Quarantined {
			what := "its sentinels have known it as the master for only a short time, as after their restart or reset, and it may have been replaced before that"
			if !s.Voters[i].Config().Kind.HasTerms() {
				what = "the address has led to another server since this one was sealed"
			}
			r.add(Problem, what, "wait: it votes in "+left.Round(time.Millisecond).String())
		} else if reply.Quarantined && s.Deployment.HasQuarantine() {
			checkQuarantine(s, r, i, reply, got, now)
		} else if at := got.At - now.Wall; at > s.Deployment.Quarantine && s.Deployment.HasQuarantine() {
			// Clients also measure the quarantine by their own clocks, from the seal's time.
			r.add(Warning, fmt.Sprintf("its seal was written by a clock that is %v ahead of ours, so it does not vote for a client that waits less than %v",
				at.Round(time.Second), s.Voters[i].Quarantine()), "let one process wait for longer than that ("+diag.ForReader("WithWait", "redlock run --wait")+"), which corrects the seal; and synchronize the clocks with NTP")
		}
	}
}

const noSeal = "it has no seal: it is new, or it lost its data"

// adviseOnFirstSeals completes the advice on the missing seals of a list that shows no earlier use. Only such a list may
// hear of the test mode, which has no quarantine.
func adviseOnFirstSeals(s *nodeset.Set, reports []Report, hasOtherDatabase bool) {
	before := diag.ForReader("call Locker.Init", "run redlock init") + ", which waits until the node votes, or "
	after := ". In tests only, use " + s.Reader.TestMode()

	// A seal under a forgotten prefix or database would make the mistake look like a deployment.
	if hasOtherDatabase || slices.ContainsFunc(reports, func(r Report) bool { return len(r.OtherPrefixes) > 0 }) {
		before = "give the prefix and the database of your clients, since others than these have a seal. Only if these are right, "
		after = ""
	}

	for _, r := range reports {
		if i := slices.IndexFunc(r.Findings, func(f Finding) bool { return f.What == noSeal }); i >= 0 {
			r.Findings[i].Do = before + r.Findings[i].Do + after
		}
	}
}

// sealAdvice returns advice on how node i gets the seal that it needs.
func sealAdvice(s *nodeset.Set, i int, reply *backend.Reply) string {
	// No client writes a seal while another node has a foreign one, or while the list is not known to be in force.
	if s.Deployment.ForeignError() != nil {
		return "first fix the nodes that are sealed for another setting"
	}
	if err := s.Deployment.Survey().Unverified; err != nil {
		_, do := diag.Advice(err, "")
		return do
	}

	left := max(s.Voters[i].DueQuarantine(), reply.QuarantineTTL) // a new seal does not shorten a running quarantine
	if left <= time.Millisecond {
		return "its quarantine has passed already, so it votes once " + s.Deployment.Survey().Sealers + " has sealed it"
	}
	return "begin its quarantine with " + s.Deployment.Survey().Sealers + ", after which it does not vote for " + left.Round(time.Millisecond).String()
}
