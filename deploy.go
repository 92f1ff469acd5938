package redlock

import (
	"context"
	"errors"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is what operators ask of all nodes at once: to seal them, to change their list, and whether
// they are fit to vote. Package nodeset does the work.

// Init prepares new nodes, so that they grant locks at once. It writes their seal, the key by which
// clients see that a node has kept its data. The caller vouches that nobody can hold a lock there.
// Without Init the first acquire on a new deployment waits for the quarantine once (max TTL plus 1 %
// and 2 s), after every node has answered.
//
// The quarantine is skipped only if all nodes answer, none has a seal and none
// holds keys of the prefix. If any has a seal, one without is a node that
// forgot: it gets the ordinary quarantine, and Init says so with an error that
// Is [ErrQuarantined]. On nodes that are all sealed for this setting it does
// nothing and returns nil, so it may be repeated. Do not call it at start-up:
// nodes that all restarted empty look new.
//
// Other errors: a *[QuorumError] when a node does not answer, Is [ErrConfig]
// for foreign seals and for keys of the prefix; nothing is written then. Several
// that run at the same moment with one setting all succeed.
func (l *Locker) Init(ctx context.Context) error { return l.nodes.Init(ctx, false) }

// InitForce prepares new nodes as [Locker.Init] does, even if they have keys of the prefix. It is for
// a server that carries other data under it, or locks of another library during a migration. The
// caller vouches that no holder of this library's locks is alive.
func (l *Locker) InitForce(ctx context.Context) error { return l.nodes.Init(ctx, true) }

// Reseal changes a deployment's number of nodes or max TTL to this Locker's. It makes two passes over
// all nodes. The first writes a seal that counts for nobody, so that clients of the old setting get
// ErrConfig. The second writes the new seal, with the longer of the old and the new quarantine. One
// node that does not answer stops it, with a *[QuorumError]; it may be repeated, and has to be, until
// it returns nil. Nothing is locked until the quarantine ends.
func (l *Locker) Reseal(ctx context.Context) error { return l.nodes.Reseal(ctx) }

// Reconfigure moves a deployment from another list of nodes to this Locker's. It has two phases, as
// joint consensus does: first every node of both lists gets a seal that counts for nobody, so that the
// old list can grant nothing any more; only when that stands the nodes of the new list get its seal,
// with a quarantine that outlasts every lease of the old one, and nodes that leave are retired.
// Between the phases neither list grants, so that two clients of different lists never hold one name
// together.
//
// From is the old list, whole. Every node of both must answer, but for those in
// gone: nodes of the old list that are shut down for good, fewer than a majority
// of it, and none of the new list. The new list's version ([WithListVersion]) must
// be above the old one's; clients of the old list get [ErrConfig] from then on.
// Leases that stand end within their TTL, and nothing is locked until the
// quarantine ends.
//
// It may be repeated, and has to be, with the same arguments, until it returns nil:
// what was interrupted goes on where it stopped, and on nodes that are all moved it
// does nothing. Until the second phase begins, [Locker.UndoReconfigure] goes back.
// Clients get the new list when it has returned nil, not before. Where the new max TTL
// is below the old one, nodes that restart during the quarantine learn from the others
// how long it is: do not restart all of them until it ends.
//
// Errors: a *[QuorumError] when a node does not answer; Is [ErrConfig] for seals of
// neither list, for a version that is not above the old one, and when the new list
// is at work already. Nothing was written then.
func (l *Locker) Reconfigure(ctx context.Context, from []Node, gone ...Node) error {
	if err := errors.Join(checkMoved(from), checkMoved(gone)); err != nil {
		return err
	}
	return l.nodes.Reconfigure(ctx, sites(from), sites(gone))
}

// UndoReconfigure cancels a Reconfigure that has not reached its second phase. This Locker has the old
// list, with the old version; to is the list that was to be moved to, and gone those of both that are
// shut down for good. It has two phases as well, so that a Reconfigure that is still at work somewhere
// can not open the new list behind its back. The old list's nodes get its seal again, with a
// quarantine; the others are retired, and may be moved to again. Where no change was begun it does
// nothing.
//
// It is refused, with an error that Is [ErrConfig], when a node bears the new list's
// seal: then finish the change, and make another one to go back.
func (l *Locker) UndoReconfigure(ctx context.Context, to []Node, gone ...Node) error {
	if err := errors.Join(checkMoved(to), checkMoved(gone)); err != nil {
		return err
	}
	return l.nodes.UndoReconfigure(ctx, sites(to), sites(gone))
}

// Retire takes all nodes of this Locker out of whatever list they belonged to: each
// gets a seal that counts for nobody. It is for a node that leaves its deployment
// but stays up. Clients that still list one get [ErrConfig] from all their calls, so
// give them the new list first, or at once. All nodes must answer; it may be
// repeated. A retired node must not forget its data while clients of its old list
// still run: shut it down, or stop them.
func (l *Locker) Retire(ctx context.Context) error { return l.nodes.Retire(ctx) }

// checkMoved refuses what is no list of nodes; an empty one may be.
func checkMoved(nodes []Node) error {
	if len(nodes) == 0 {
		return nil
	}
	return checkNodes(nodes)
}

// Severity says how much a Finding matters.
type Severity int

// The severities, least first, as package nodeset counts them.
const (
	Info    Severity = iota // worth knowing
	Warning                 // safe, but not as it should be
	Problem                 // the node does not vote, or its vote is not safe
)

func (s Severity) String() string {
	return [...]string{"info", "warning", "problem"}[s]
}

// MarshalText writes the severity as its name.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Finding is one thing that Check found, and what to do about it.
type Finding struct {
	Severity Severity
	What, Do string
}

// NodeReport is what Check says of one node.
type NodeReport struct {
	Node     string
	OK       bool // no finding is a Problem
	Findings []Finding
}

func (r *NodeReport) add(s Severity, what, do string) {
	r.Findings = append(r.Findings, Finding{s, what, do})
	r.OK = r.OK && s != Problem
}

// Check asks every node whether it is fit to vote, and reports what to mend. A fit node is reachable,
// a master, no other node of the list nor on the machine of one, sealed for this setting and out of
// quarantine, not evicting, with min-replicas-to-write where it has replicas, of a version that is
// known, with a clock near the others', and with a user that may do what the lock needs, which it
// tries. It also finds clients that vote on other servers, addresses that lead to several, and locks
// in other databases. It writes nothing, and takes up to a third of the max TTL or 16 s where a list
// that differs may be out of use. Nodes come in the order of the Locker's; a ctx that ends early
// leaves the rest unreachable.
func (l *Locker) Check(ctx context.Context) []NodeReport {
	all := l.nodes.Check(ctx)
	reports := make([]NodeReport, len(all))
	for i, r := range all {
		reports[i] = reportOf(r)
	}
	return reports
}

func reportOf(r nodeset.Report) NodeReport {
	report := NodeReport{Node: r.Node, OK: r.OK}
	for _, f := range r.Findings {
		report.Findings = append(report.Findings, Finding{Severity(f.Severity), f.What, f.Do})
	}
	return report
}

// Health says whether a Locker can lock now, and how busy it is. It is for a readiness probe, and for gauges.
type Health struct {
	Nodes   []NodeHealth // in the order of the Locker's nodes
	Leases  int          // that this Locker holds, nested ones not counted
	Waiting int          // callers that want a lease and have none yet

	misfit error // a seal of another setting, which keeps every vote from counting
}

// NodeHealth says whether a node votes.
type NodeHealth struct {
	Node string
	Err  error // why it does not; nil when it does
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

// Err returns why nothing can be locked now, and nil while a majority of the nodes votes. It Is
// [ErrNoQuorum] or [ErrConfig], and names the nodes that do not vote.
func (h Health) Err() error {
	need, voting := rules{}.Majority(len(h.Nodes)), h.Voting()
	if h.misfit != nil {
		return h.misfit
	}
	if voting >= need {
		return nil
	}
	var all *multierror.Error
	for _, node := range h.Nodes {
		if node.Err != nil {
			all = appendNode(all, node.Node, "health", node.Err)
		}
	}
	return &QuorumError{N: len(h.Nodes), Need: need, Granted: voting, Failed: len(h.Nodes) - voting, Nodes: all}
}

// Health asks every node whether it votes: one small question on the connection that locks
// use, and none where a node is known to be down. It takes a round trip, and at most two node timeouts,
// when a node hangs. Of a Cluster it asks one bucket of each vote. As an acquire does, it lets nodes
// that lost their seal have a new one: else a service that locks only when it is ready would never be. A
// Locker that was closed has no node that votes.
func (l *Locker) Health(ctx context.Context) Health {
	l.nodes.Deployment.Want()
	h := Health{Waiting: int(l.asking.Load()), Leases: l.leases()}
	answers, err := l.askFit(ctx)
	servers := make(map[string]bool)
	for i := range answers {
		a := &answers[i]
		switch {
		case a.Err == nil && err != nil && a.Code == backend.None:
			a.Err = err
		case a.Err == nil && a.Server != "" && servers[a.Server]:
			a.Err = protocol.ErrTwin
		}
		servers[a.Server] = a.Err == nil || servers[a.Server]
		h.Nodes = append(h.Nodes, NodeHealth{l.nodes.Names[i], a.Err})
	}
	h.misfit = l.nodes.Deployment.Misfit()
	return h
}

// askFit asks every node once whether it votes.
func (l *Locker) askFit(ctx context.Context) ([]node.Answer, error) {
	return l.nodes.Ask(ctx, nil, func(int) backend.Call {
		return backend.Call{Op: node.OpFit, Key: l.nodes.Deployment.TryKey}
	})
}

// leases counts the leases that this Locker holds.
func (l *Locker) leases() (n int) {
	for _, e := range l.sched.All() {
		o := e.Lease
		o.mu.Lock()
		if o.state.Phase == protocol.Held {
			n++
		}
		o.mu.Unlock()
	}
	return n
}
