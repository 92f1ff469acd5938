package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/admin/check"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file has the methods with which operators check, seal and change a list of nodes. The packages in
// internal/core/admin do the work.

// Severity says how much a Finding matters.
type Severity int

// The severities, from least to most severe.
const (
	Info    Severity = iota // worth knowing
	Warning                 // should be fixed: a fault may stop locking or, where the finding says so, allow two holders
	Problem                 // the node does not vote or renew, or its vote is not safe
)

func (s Severity) String() string {
	return [...]string{"info", "warning", "problem"}[s]
}

// MarshalText returns the name of the severity.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Finding is one result of [Locker.Check]. Its field What describes the result, and Do says how to fix it.
type Finding struct {
	Severity Severity
	What, Do string
}

// NodeReport is the result of [Locker.Check] for one node.
type NodeReport struct {
	Node     string
	OK       bool // true if no finding is a Problem
	Findings []Finding
	// RoundTrip is the shortest of the node's recent round-trip times, or 0 if the node did not answer.
	RoundTrip time.Duration
	// OtherPrefixes lists the other key prefixes for which the node has a seal, sorted. A node that lacks this Locker's
	// seal omits those for which it is retired. The list may be incomplete if a Finding says that they were not checked.
	OtherPrefixes []string
	// Verdict is about all nodes of the Locker, and so is the same in each of its reports. In those of
	// [Sharded.Check] it is about the node's group.
	Verdict Verdict `json:"-"`
}

// Verdict says whether the nodes grant locks to a client with the Locker's settings, and how many failures that
// survives. It does not say that the locks are safe; the findings do. On a Cluster each lock has its own votes, and
// Voting and MayFail are those of the locks that have the fewest.
type Verdict struct {
	Granted bool // every lock has a quorum
	// Known is false if only an acquire would show whether there is a quorum: a test script has failed, a promoted
	// master may turn out to need no quarantine, or the context or the Locker has ended. Granted is false then.
	Known   bool
	Percent int // the percentage of lock names that are known to have a quorum; 0 or 100, except on a Cluster
	Nodes   int // the number of nodes
	Voting  int // how many of them are known to vote
	// MayFail is how many more nodes may fail while every lock keeps its quorum; 0 unless Granted is set. On a Cluster it
	// counts masters, which may have several votes, and assumes cluster-require-full-coverage no.
	MayFail int
	Text    string // all this in one line, with the length of any quarantine that costs a vote
}

func (r *NodeReport) add(s Severity, what, do string) {
	r.Findings = append(r.Findings, Finding{s, what, do})
	r.OK = r.OK && s != Problem
}

// Check tests whether every node is fit to vote, and reports what to fix. A fit node:
//   - is reachable, and is a master of a known version;
//   - is not the same server as another node of the list, nor on the same machine;
//   - is sealed for these settings, and out of quarantine;
//   - does not evict keys, and has min-replicas-to-write set if it has replicas;
//   - has a clock close to those of the other nodes;
//   - lets the user run the commands that the lock needs, which Check tries.
//
// Check warns of every setup that it knows to allow two holders, and of sentinels that do not answer. It reads two
// settings of a master with replicas by CONFIG GET, which the server may refuse.
//
// Check also detects clients that use other servers, addresses that lead to several servers, locks in other databases,
// and other prefixes. It writes nothing, and scans the servers' keys once, as [Locker.Held] does. If it finds another
// client's list of nodes that differs, it waits to see whether that list is still in use. This takes up to about 16 s,
// or a third of the max TTL if that is longer.
//
// The reports are in the order of the Locker's nodes. A check that could not be made, for example because ctx ended, is
// reported as a Finding. Each report also has the [Verdict], which says whether locks are granted now.
func (l *Locker) Check(ctx context.Context) []NodeReport { return l.diagnose(ctx, 0) }

// diagnose implements Check. scanLimit is that of [check.Nodes].
func (l *Locker) diagnose(ctx context.Context, scanLimit time.Duration) []NodeReport {
	all, verdict := check.Nodes(ctx, l.nodes, scanLimit)

	reports := make([]NodeReport, len(all))
	for i, r := range all {
		reports[i] = reportOf(r)
		reports[i].Verdict = Verdict(verdict)
	}
	return reports
}

func reportOf(r check.Report) NodeReport {
	report := NodeReport{Node: r.Node, OK: r.OK, RoundTrip: r.RoundTrip, OtherPrefixes: r.OtherPrefixes}
	for _, f := range r.Findings {
		// Package check numbers the severities in the same order.
		report.Findings = append(report.Findings, Finding{Severity(f.Severity), f.What, f.Do})
	}
	return report
}

// Health says whether a Locker can acquire locks now, and how busy it is. Use it for status pages and gauges. Use it for
// a readiness probe only if a replica is useless without locks: when the nodes have no quorum, all replicas become unready
// at once.
type Health struct {
	Nodes   []NodeHealth // in the order of the Locker's nodes
	Leases  int          // leases that this Locker holds, not counting nested ones
	Waiting int          // callers that are waiting for a lease

	closed    bool    // Shutdown or Close has begun
	configErr error   // a node has a seal with other settings, so no vote counts
	ctxErr    error   // why the check ended early: the context ended, or the Locker was closed
	groups    []error // only for a Sharded: for each group, why it cannot lock, or nil
}

// NodeHealth says whether a node votes.
type NodeHealth struct {
	Node string
	Err  error // why the node does not vote; nil if it votes
}

// Voting returns how many nodes vote.
func (h Health) Voting() (n int) {
	for _, node := range h.Nodes {
		if node.Err == nil {
			n++
		}
	}
	return n
}

// Err returns nil if a quorum of the nodes votes, and otherwise the reason why no lock can be acquired. The error
// matches [ErrNoQuorum] or [ErrConfig], or both if misconfigured nodes leave no quorum, and names the nodes that do not
// vote. If the context ended the check before a quorum had answered, Err returns the context's error. Once Shutdown or
// Close has begun, it returns [ErrClosed]. For [Sharded.Health] it joins the errors of all groups that cannot lock.
func (h Health) Err() error {
	need := rules{}.Majority(len(h.Nodes))
	voting := h.Voting()
	switch {
	case h.groups != nil:
		return errors.Join(h.groups...)
	case h.closed:
		return ErrClosed
	case h.configErr != nil:
		return h.configErr
	case voting >= need:
		return nil // even if the context has ended before the other nodes answered
	case h.ctxErr != nil:
		return h.ctxErr
	}

	var all *multierror.Error
	for _, node := range h.Nodes {
		if node.Err != nil {
			all = appendNode(all, node.Node, "health", node.Err)
		}
	}
	err := &QuorumError{N: len(h.Nodes), Need: need, Granted: voting, Failed: len(h.Nodes) - voting, Nodes: all}
	return quorumRule{len(h.Nodes), need}.withKinds(err)
}

// Health checks whether each node votes. It sends each node one small request on the connection that locks use, except
// for nodes that are known to be down. The request includes a write that changes nothing, so a node that refuses writes
// is reported as not voting: for example if it is full, lacks replicas or cannot save, or if the user may not set a
// lock's key.
//
// Health takes one round trip, or at most two node timeouts if a node hangs. On a Cluster it checks one bucket of each
// vote. Like an acquire, it gives a new seal to nodes that lost theirs; otherwise a service that locks only when it is
// ready would never become ready. After Close no node votes.
func (l *Locker) Health(ctx context.Context) Health {
	l.nodes.Deployment.EnableSealing()

	h := Health{Waiting: int(l.waiting.open.Load()), Leases: l.countLeases()}
	answers, err := l.nodes.AskVotes(ctx, l.nodes.Deployment.TryKey)
	for i := range answers {
		h.Nodes = append(h.Nodes, NodeHealth{l.nodes.Names[i], answers[i].Err})
		if answers[i].Err != nil {
			l.lists.RecordUse() // a process that is not ready gets no other calls
		}
	}

	h.closed = l.isStopping()
	h.configErr = l.nodes.Deployment.SealMismatch()
	h.ctxErr = err
	return h
}

// Init returns once the nodes grant locks. It gives a seal to each node that needs one, and waits until its quarantine
// is over, since a new node looks like one that has just lost its locks. It logs how long that takes;
// docs/topologies.md#what-an-outage-costs has the figures. If all nodes vote already, Init returns at once.
//
// Init is optional: without it, the first acquire begins the quarantine. It is safe at any time, also at every start of a
// program and in several processes at once. If no node has a seal, this Locker's max TTL, list version and mode become
// the deployment's, as with an acquire.
//
// A new deployment needs every node. One that is in use needs only a quorum, and Init logs a warning about the other
// nodes. Init waits for one quarantine of each node, and not for a node that is down or refuses its seal. If too few
// vote then, the error matches [ErrNoQuorum], and has the cause for each node. It matches [ErrConfig] if any node is
// misconfigured or sealed for other settings. If ctx ends first, the quarantines go on, and Init may be repeated.
func (l *Locker) Init(ctx context.Context) error {
	did, err := change.Init(ctx, l.nodes, func(left time.Duration) {
		l.log.Warn("init waits", "redlock: Init waits until the nodes have left their quarantine", "for", left.Round(100*time.Millisecond))
	})
	if did.NotVoting != nil {
		l.log.Warn("init without a minority", "redlock: locks are granted, but some nodes do not vote", "error", did.NotVoting)
	}
	return l.withSealMismatch(l.everyNode().withKinds(err))
}

// InitForce lets new nodes grant locks at once, without the quarantine that [Locker.Init] waits for. Use it for servers
// that the caller has just made, as in a test. Anywhere else it is unsafe: nodes that have all restarted empty or were
// flushed look new, and two processes could then hold one lock.
//
// The quarantine is skipped only if all nodes answer, and none has a seal. If only some have one, the others have lost
// their data: they get the ordinary quarantine, and the error matches [ErrQuarantined]. InitForce neither ends nor waits
// for a quarantine that has begun, and logs a warning if it leaves one. Its other errors are those of Init.
func (l *Locker) InitForce(ctx context.Context) error {
	did, err := change.InitForce(ctx, l.nodes)
	if did.Waiting {
		l.log.Warn("init in quarantine", "redlock: InitForce does not end a quarantine: some nodes do not vote until theirs is over, which Init waits for")
	}

	// A node in quarantine has answered, so it makes for ErrNoQuorum only where it does for an acquire.
	rule := l.everyNode()
	if errors.Is(err, ErrQuarantined) {
		rule = l.majority()
	}
	return l.withSealMismatch(rule.withKinds(err))
}

// SealReport is the result of [Locker.Seal] for one node. For a vote on a Cluster it covers all buckets of the vote.
type SealReport struct {
	Node       string
	Sealed     bool          // the node got a new seal during the call; false if it needed none, or see Err
	Quarantine time.Duration // the remaining quarantine; 0 if there is none
	Err        error         // why the node may still need a seal; nil if it has one
}

// Seal writes a new seal on every node, and every bucket of a Cluster, that needs one. Call it after a restart or a
// failover, so that the quarantine begins at once, and not with the next acquire, which would have to wait for it.
// Seal takes no lock, and repeating it does not prolong a quarantine. New nodes are quarantined too, since they look
// like nodes that restarted empty. [Locker.Init] also waits until the nodes vote.
//
// If no node has a seal, this Locker's max TTL, list version and mode become the deployment's, as with an acquire. So
// call Seal only on a Locker that has the settings of the clients.
//
// If a node does not answer, is loading its data or refuses its seal, Seal retries for up to wait. It does not retry
// after a configuration error ([ErrConfig]), and does not wait for a quarantine to end.
//
// The reports are in the order of the Locker's nodes. The error is nil if all nodes are sealed, and otherwise has a
// *[NodeError] for each node that may not be. If those nodes would fail an acquire, it matches [ErrNoQuorum] or ErrConfig
// as that would. If ctx is done or the Locker is closed, there are no reports.
func (l *Locker) Seal(ctx context.Context, wait time.Duration) ([]SealReport, error) {
	all, err := change.SealAll(ctx, l.nodes, wait, nil)
	if err != nil {
		return nil, err
	}

	reports := make([]SealReport, len(all))
	var failed *multierror.Error
	for i, r := range all {
		reports[i] = SealReport(r)
		if r.Err != nil {
			failed = appendNode(failed, r.Node, "seal", r.Err)
		}
	}
	return reports, l.withSealMismatch(l.majority().withKinds(failed.ErrorOrNil()))
}

// Reseal adds nodes to a deployment, or changes its max TTL or mode ([WithCacheMode], [WithBestEffort]), so that it
// matches this Locker.
// It works like a [Locker.Reconfigure] that keeps the list version and all old nodes. Repeat the call until it returns
// nil; each call begins a quarantine. No lock is granted until the quarantine ends, and clients with the old settings
// get [ErrConfig]. To roll back an unfinished change, call Reseal on a Locker with the old nodes and settings. On empty
// nodes, Reseal creates a deployment that starts with a quarantine.
//
// An old node that is missing from the list is assumed to be dead. If it still runs, two processes could hold one lock.
//
// Reseal returns a *[QuorumError] if a node does not answer. The error matches [ErrConfig] if the list has fewer nodes
// than the seals record, the list version differs, a node is retired, or an outstanding ticket could not be redeemed
// with the new settings.
func (l *Locker) Reseal(ctx context.Context) error {
	_, err := change.Reseal(ctx, l.nodes)
	return l.everyNode().withKinds(err)
}

// Reconfigure moves a deployment from another list of nodes to this Locker's. It first closes every node of both lists,
// so that none grants locks, and copies fencing counters, run records and crash pauses to the new list. Then it opens
// the new list, with a quarantine that outlasts every lease of the old one, and retires the nodes that are no longer
// listed. So clients of different lists never hold the same lock together. Existing leases end within the max TTL.
// If an old server has an allkeys-* policy, stop its clients first: it may evict the seal that refuses them.
//
// from is the complete old list. Every node of both lists must answer, except those in gone: nodes of the old
// list that are shut down for good. They must be fewer than a quorum of the old list, and not in the new one. The
// new list's version ([WithListVersion]) must be above the old one's; clients of the old list get [ErrConfig]
// from then on.
//
// Repeat the call until it returns nil, and give clients the new list only then. Repeating a finished change does
// nothing. If a new node dies meanwhile, shut it down and repeat the call with an empty server in its place. Until the
// new list is opened, [Locker.UndoReconfigure] rolls the change back. If the new max TTL is below the old one, a node
// that restarts during the quarantine learns its length from the others: do not restart all nodes until it ends.
//
// Reconfigure returns a *[QuorumError] if a node does not answer. The error matches [ErrConfig] if the change is not
// safe: the old list was moved elsewhere, a later change has superseded this one, a new node already has its own seal, a
// ticket is outstanding, or the new nodes' clocks are so far behind that fencing tokens would decrease. The message says
// what to do, and whether nodes are closed.
func (l *Locker) Reconfigure(ctx context.Context, from []Node, gone ...Node) error {
	_, err := l.changeList(ctx, change.Reconfigure, from, gone)
	return l.everyNode().withKinds(err)
}

// UndoReconfigure cancels a [Locker.Reconfigure] that has not opened the new list. This Locker must have the old
// list, with the old version. to is the list that Reconfigure was moving to, and gone are the nodes of either
// list that are shut down for good. The undo closes both lists first, so that a Reconfigure that is still running
// elsewhere cannot open the new one meanwhile. The old list's nodes get their seal back, with a quarantine; the
// others are retired, and a later Reconfigure may use them again. If no change was begun, the call does nothing.
//
// UndoReconfigure returns nil only if a majority of the old list's nodes has that list's seal again. If the new list was
// already opened, the error matches [ErrConfig]: finish the change, and then move back with another Reconfigure.
func (l *Locker) UndoReconfigure(ctx context.Context, to []Node, gone ...Node) error {
	_, err := l.changeList(ctx, change.UndoReconfigure, to, gone)
	return l.everyNode().withKinds(err)
}

// Retire removes all nodes of this Locker from whichever list they belonged to, by giving each a seal that no client
// accepts. Use it for a node that leaves its deployment but stays up. Retire the node first, and give clients the
// new list afterwards: while all nodes of both lists vote, two clients can hold one lock.
//
// A retired node grants no lock. Once a client has its answer, that client acquires no lock ([ErrConfig]) until it has
// the new list. Before that, a quorum of the other nodes may still grant one. Existing leases continue while a quorum
// is left.
//
// All nodes must answer, and the call may be repeated. A retired node must not lose its data while clients of its
// old list still run: shut the node down, or stop those clients.
func (l *Locker) Retire(ctx context.Context) error {
	_, err := change.Retire(ctx, l.nodes)
	return l.everyNode().withKinds(err)
}

// listChange is change.Reconfigure or change.UndoReconfigure.
type listChange func(ctx context.Context, s *nodeset.Set, other, gone []nodeset.Site) (change.Outcome, error)

// changeList runs a change between the Locker's nodes and other. New has not seen other and gone, so they are checked here.
func (l *Locker) changeList(ctx context.Context, run listChange, other, gone []Node) (change.Outcome, error) {
	if err := errors.Join(checkOptionalNodes(other), checkOptionalNodes(gone)); err != nil {
		return change.Outcome{}, err
	}
	return run(ctx, l.nodes, sites(other), sites(gone))
}

// checkOptionalNodes is checkNodes for a list that may be empty.
func checkOptionalNodes(nodes []Node) error {
	if len(nodes) == 0 {
		return nil
	}
	return checkNodes(nodes)
}
