package redlock

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is what operators do: seal the nodes, change their list, check their health, see who holds a lock,
// and break one. Packages nodeset and inspect do the work.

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
	h := Health{Waiting: int(l.waiting.Load()), Leases: l.leases()}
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

// Status says who holds a name and who waits for it, as the nodes show it.
type Status struct {
	Name string
	// Known says that a majority of the nodes answered, without those that have
	// no key and are in quarantine: they may have forgotten it.
	Known bool
	// Held says that one token stands on a majority of the nodes, or several do that
	// share the name.
	Held bool
	// Token, Label and TTL are of the holder: TTL is how long a majority of
	// the nodes keeps it at least, if it is not renewed. Without a holder
	// they are zero.
	Token, Label string
	TTL          time.Duration
	// Shared are the tokens of those who have the name by AcquireShared, sorted, of
	// whom each stands on a majority of the nodes; nil where none does. Token is ""
	// then.
	Shared []string
	// Queue is who stands in the queue of [WithFair] on a majority of the nodes, the
	// first one first: an identity of the process, a number, and the label. At most
	// 1 000.
	Queue []string
	// Since is when the holder's process got the name, by its own clock, and of several readers the
	// first; zero where the token does not say so, as those of other libraries and of earlier versions.
	Since time.Time
	// Waiting are the processes that wait for the name, who has waited for longest first. Those of
	// [WithFair] are in Queue.
	Waiting []Waiting
	Nodes   []NodeStatus // in the order of the Locker's nodes
}

// NodeStatus says who holds a name on one node.
type NodeStatus struct {
	Node  string
	Token string // "" = free
	Label string
	// TTL of the key; below zero for a key without one, which no holder of
	// this lock would leave.
	TTL time.Duration
	// Type of what stands there: "none", "string", or another type's name,
	// which is no lock, unless Shared has somebody.
	Type string
	// Shared are the tokens of those who share the name here, sorted.
	Shared []string
	// Reserved is for whom of the queue a release keeps the name, which nobody
	// holds then.
	Reserved    string
	Quarantined bool
	Err         error // why it did not answer
}

// Inspect asks every node who holds name and who waits for it. It decides nothing: what it reports may
// be over by the time it returns. The error is that of ctx, [ErrClosed], or of a bad name; nodes that
// do not answer are in the Status. Names that calls lock with [WithBucket] are seen by a Locker that
// was made with it.
func (l *Locker) Inspect(ctx context.Context, name string) (Status, error) {
	s := Status{Name: name}
	if err := l.checkName(name); err != nil {
		return s, err
	}
	key := l.settings.prefix + name
	spot := l.nodes.Spot(name, l.settings.lock.bucket)
	answers, err := l.nodes.Ask(ctx, nil, func(int) backend.Call {
		return inspect.Call(key, spot)
	})
	if err != nil {
		return s, err
	}
	at := make([]*node.Voter, len(l.nodes.Voters))
	for i, v := range l.nodes.Voters {
		at[i] = v.Of(spot)
	}
	return l.statusOf(name, answers, at), nil
}

// nthLongest is the n-th longest of some times: what n of them reach.
func nthLongest(times []time.Duration, n int) time.Duration {
	slices.Sort(times)
	return times[len(times)-n]
}

// Waiting is a process that waits for a name.
type Waiting struct {
	Process string    // what tells it from others; it changes with every start
	Since   time.Time // by the clock of the node at which it waits
}

// statusOf is how a name stands, by the answers of the voters, of which at are those that
// have its keys.
func (l *Locker) statusOf(name string, answers []node.Answer, at []*node.Voter) Status {
	s := Status{Name: name}
	need, known := l.nodes.Majority, 0
	ttls := make(map[string][]time.Duration)
	shared := make(map[string][]time.Duration)
	labels := make(map[string]string)
	for i := range answers {
		a := &answers[i]
		ns := NodeStatus{Node: l.nodes.Names[i], Err: a.Err}
		abstains := at[i].Quarantined()
		if a.Code == backend.OK {
			if !abstains || a.Reply.Value != "" || len(a.Reply.Values) > 0 {
				known++ // a node that may have forgotten says nothing by having no key
			}
			ns.Token, ns.Label, ns.TTL, ns.Type = a.Reply.Value, a.Reply.Label, a.Reply.TTL, a.Reply.Type
			if who, kept := strings.CutPrefix(ns.Token, backend.Reserved); kept {
				ns.Token, ns.Reserved = "", strings.TrimPrefix(who, backend.ChannelPrefix)
			}
			ns.Shared = a.Reply.Values
			for _, id := range ns.Shared {
				shared[id] = append(shared[id], ns.TTL)
			}
			if ns.Token != "" {
				ttls[ns.Token] = append(ttls[ns.Token], ns.TTL)
				labels[ns.Token] = ns.Label
			}
		}
		ns.Quarantined = abstains
		s.Nodes = append(s.Nodes, ns)
	}
	s.Known, s.Queue = known >= need, inspect.Queue(answers, need)
	for _, w := range inspect.Waiters(answers) {
		s.Waiting = append(s.Waiting, Waiting(w))
	}
	for id, left := range ttls {
		if len(left) >= need {
			s.Held, s.Token, s.Label, s.TTL, s.Since = true, id, labels[id], nthLongest(left, need), token.Since(id)
		}
	}
	for id, left := range shared {
		if len(left) >= need {
			s.Held, s.Shared, s.TTL = true, append(s.Shared, id), max(s.TTL, nthLongest(left, need))
			if at := token.Since(id); s.Since.IsZero() || at.Before(s.Since) {
				s.Since = at
			}
		}
	}
	slices.Sort(s.Shared)
	return s
}

// Held lists all names that somebody holds, and says of each what [Locker.Inspect] does; they come
// sorted. In pattern * stands for any text, ? for one character, and a backslash before either for
// itself; "" is "*". With WithKeyPrefix("") any key may be a lock, so the pattern has to begin with
// what the names begin with.
//
// It reads every node's keys page by page (SCAN), and rests after each for as long as it took,
// so a busy server is asked less. What changes meanwhile may be seen or not. A name that stands on a
// minority of the nodes is held by nobody, and left out.
//
// Nodes that do not answer are passed over. Where no majority is left the error is a
// *[QuorumError] with the pattern as the name.
func (l *Locker) Held(ctx context.Context, pattern string) ([]Status, error) {
	if len(pattern) > maxName || !printable(pattern) {
		return nil, &ConfigError{"pattern", strconv.Quote(pattern[:min(len(pattern), 32)]), "must be at most " + strconv.Itoa(maxName) + " bytes of UTF-8 without control characters"}
	}
	var held []Status
	err := inspect.Names(ctx, l.nodes, pattern, func(name string, answers []node.Answer, at []*node.Voter) {
		if s := l.statusOf(name, answers, at); s.Held && l.checkName(name) == nil {
			held = append(held, s)
		}
	})
	if err != nil {
		return nil, err
	}
	return held, nil
}

// Break frees name from the holder whose token is given, and from no other. The holder's renewals do
// not bring it back: its Lease is lost (LostBroken) with the next one, and one without renewal lasts
// until its TTL is over. For a hundredth of the TTL after the last renewal its process may yet hand it
// to another caller there. To break a name that is locked with [WithBucket], make the Locker with that
// option.
//
// Nil: that holder does not hold the name any more, on a majority. A
// *[QuorumError]: another holder has it (Is ErrHeld), or no majority answered
// (Is ErrNoQuorum).
func (l *Locker) Break(ctx context.Context, name, token string) error {
	if err := l.checkName(name); err != nil {
		return err
	}
	if token == "" || len(token) > maxName {
		return &ConfigError{"token", "", "must be the holder's; Inspect shows it"}
	}
	key := l.settings.prefix + name
	l.lines.Broken(name, token)
	answers, err := l.nodes.Ask(ctx, nil, func(int) backend.Call {
		return backend.Call{
			Op: backend.Break, Key: key, Spot: l.settings.lock.bucket, Token: token, MarkKey: backend.MarkKey(key, token), LabelKey: backend.LabelKey(key), TTL: l.settings.maxTTL,
		}
	})
	if err != nil {
		return err
	}
	e := &QuorumError{Name: name, N: len(l.nodes.Voters), Need: l.nodes.Majority}
	var all *multierror.Error
	for i := range answers {
		switch a := &answers[i]; a.Code {
		case backend.Deleted, backend.Gone:
			e.Granted++
		case backend.Other:
			e.Held++
		default:
			e.Failed++
			all = appendNode(all, l.nodes.Names[i], "break", a.Err)
		}
	}
	if e.Granted >= e.Need {
		return nil
	}
	e.Nodes = all
	return e
}
