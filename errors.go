package redlock

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// The errors to branch on with errors.Is. The typed errors below match them and say more.
var (
	// ErrHeld means that somebody else has the name, or is getting it. A majority of the nodes voted, and
	// too few for us. Returned by Acquire, TryAcquire and Do.
	ErrHeld = errors.New("redlock: held by another")
	// ErrNoQuorum means that fewer than a majority of the nodes voted. Never true of an error that is
	// ErrHeld (promise P1).
	ErrNoQuorum = errors.New("redlock: no quorum")
	// ErrLost means that the lease ended before it was released.
	ErrLost = errors.New("redlock: lease lost")
	// ErrReleased means that the lease was released before; nothing was sent.
	ErrReleased = errors.New("redlock: lease already released")
	// ErrConfig means that an argument, a node or the deployment is set up in a way that cannot be safe.
	// Waiting does not mend it.
	ErrConfig = diag.ErrConfig
	// ErrQuarantined means that a node forgot what it may have granted and abstains until every lease of
	// that time has ended. Found in the chain of an ErrNoQuorum.
	ErrQuarantined = diag.ErrQuarantined
	// ErrClosed means that the Locker was closed.
	ErrClosed = diag.ErrClosed
)

// ConfigError reports an argument or a deployment that breaks a rule. It Is [ErrConfig].
type ConfigError struct {
	What  string // what was wrong: "name", "TTL", "node redis1:6379", …
	Value string // what it was, without secrets
	Rule  string // the rule, and what to do
}

func (e *ConfigError) Error() string {
	var b strings.Builder
	b.WriteString("redlock: ")
	b.WriteString(e.What)
	if e.Value != "" {
		b.WriteString(" ")
		b.WriteString(e.Value)
	}
	b.WriteString(": ")
	b.WriteString(e.Rule)
	return b.String()
}

// Is reports whether target is [ErrConfig].
func (e *ConfigError) Is(target error) bool { return target == ErrConfig }

// NodeError says which node failed, in which call, and why.
type NodeError struct {
	Node string // its address, without secrets
	Op   string // what it was asked: "acquire", "extend", "release", "connect", …
	Err  error
}

func (e *NodeError) Error() string { return e.Node + ": " + e.Op + ": " + e.Err.Error() }

// Unwrap gives the cause.
func (e *NodeError) Unwrap() error { return e.Err }

// nodesError hides a ConfigError of a single node from errors.Is: the call is
// ErrConfig only when no majority is possible without such nodes (promise P2).
// errors.As still finds it.
type nodesError struct{ conf *ConfigError }

func (e nodesError) Error() string { return e.conf.Error() }

// As is for errors.As.
func (e nodesError) As(target any) bool {
	if p, ok := target.(**ConfigError); ok {
		*p = e.conf
		return true
	}
	return false
}

// ofNode makes a NodeError.
func ofNode(node, op string, err error) *NodeError {
	if conf, ok := errors.AsType[*ConfigError](err); ok {
		err = nodesError{conf}
	}
	return &NodeError{Node: node, Op: op, Err: err}
}

// QuorumError reports that a call got no majority, and how the nodes answered. It Is [ErrHeld] when a
// majority voted and [ErrNoQuorum] when not, never both.
type QuorumError struct {
	Name    string // "" where it is about no name, as that of [Health.Err]
	N, Need int    // nodes, and how many of them make a majority
	// How the nodes answered; the four add up to N.
	Granted, Held, Failed, Pending int
	// RetryAfter is when trying again may first succeed: what is left of the
	// holder's lease, or of a quarantine; zero where it is not known.
	RetryAfter time.Duration
	// Nodes has a *NodeError for every node that did not vote, and for a key
	// that no holder would have left. Nil when there is none.
	Nodes *multierror.Error

	late bool // a majority was won, after the validity had ended
}

// held tells ErrHeld from ErrNoQuorum: no error is both (promise P1).
func (e *QuorumError) held() bool { return !e.late && e.Granted+e.Held >= e.Need }

func (e *QuorumError) Error() string {
	var b strings.Builder
	switch {
	case e.held():
		fmt.Fprintf(&b, "redlock: %q is held by another", e.Name)
	case e.Name == "": // it is about the nodes
		b.WriteString("redlock: no quorum")
	default:
		fmt.Fprintf(&b, "redlock: no quorum for %q", e.Name)
	}
	fmt.Fprintf(&b, " (%d of %d needed; %d granted, %d held, %d failed, %d silent)",
		e.Need, e.N, e.Granted, e.Held, e.Failed, e.Pending)
	if e.RetryAfter > 0 {
		fmt.Fprintf(&b, "; try again in %v", e.RetryAfter.Round(time.Millisecond))
	}
	writeNodes(&b, e.Nodes)
	return b.String()
}

// Is reports whether target is the verdict: [ErrHeld] or [ErrNoQuorum].
func (e *QuorumError) Is(target error) bool {
	switch target {
	case ErrHeld:
		return e.held()
	case ErrNoQuorum:
		return !e.held()
	}
	return false
}

// Unwrap gives the nodes' own errors.
func (e *QuorumError) Unwrap() error {
	if e.Nodes == nil {
		return nil
	}
	return e.Nodes
}

// LostReason says why a lease ended before its release.
type LostReason int

// The reasons of a [LostError].
const (
	// LostExpired: the validity ended, and nothing was to renew it.
	LostExpired LostReason = iota + 1
	// LostTaken: a majority of the nodes that had confirmed the lease no
	// longer has it: deleted by hand, evicted, or forgotten.
	LostTaken
	// LostBroken: somebody freed it with Break.
	LostBroken
	// LostNoQuorum: it could not be renewed before the validity ended, because
	// no majority answered.
	LostNoQuorum
	// LostMaxHold: WithMaxHold was up.
	LostMaxHold
	// LostClosed: the Locker was closed.
	LostClosed
)

func (r LostReason) String() string {
	switch r {
	case LostExpired:
		return "expired"
	case LostTaken:
		return "taken"
	case LostBroken:
		return "broken"
	case LostNoQuorum:
		return "no quorum to renew it"
	case LostMaxHold:
		return "max hold"
	case LostClosed:
		return "locker closed"
	}
	return "unknown"
}

// LostError reports a lease that ended before its release. Work under it may have overlapped with
// another holder's from Until on. It Is [ErrLost].
type LostError struct {
	Names  []string
	Reason LostReason
	Until  time.Time // the end of the last validity that was confirmed
	// Nodes has what the nodes said in the last round, as *NodeError. Nil when
	// there is nothing to say.
	Nodes *multierror.Error
}

func (e *LostError) Error() string {
	var b strings.Builder
	why := e.Reason.String()
	if e.Reason == LostTaken {
		why += ": the nodes have it no more, since they restarted, or its key was deleted or evicted"
	}
	fmt.Fprintf(&b, "redlock: lease of %q lost (%s); it was valid until %s", strings.Join(e.Names, ", "), why, e.Until.Format(time.RFC3339Nano))
	writeNodes(&b, e.Nodes)
	return b.String()
}

// Is reports whether target is [ErrLost].
func (e *LostError) Is(target error) bool { return target == ErrLost }

// Unwrap gives the nodes' own errors.
func (e *LostError) Unwrap() error {
	if e.Nodes == nil {
		return nil
	}
	return e.Nodes
}

// What a node said that does not count, in the words of a NodeError.
var (
	errLate           = errors.New("the majority came after the validity had ended; the nodes are too slow for this TTL")
	errReadded        = errors.New("the key was gone; it was set again and counts later")
	errReaddedEarlier = errors.New("the key had been set again and does not count yet")
	errUnbacked       = errors.New("it is in quarantine, and has no vote for this lease that still lasts; a renewal counts here again when the quarantine ends")
	errOther          = errors.New("another holder has the key")
	errBroken         = errors.New("the lease was freed with Break")
	errStale          = errors.New("the extend reached the node too late, so it wrote nothing")
	errGone           = errors.New("the key was gone before the release")
)

// writeNodes adds what the nodes said to the text of an error.
func writeNodes(b *strings.Builder, nodes *multierror.Error) {
	if nodes == nil {
		return
	}
	for _, err := range nodes.Errors {
		b.WriteString("; ")
		b.WriteString(err.Error())
	}
}

// listErrors is how several nodes' errors read in one line.
func listErrors(errs []error) string {
	lines := make([]string, len(errs))
	for i, err := range errs {
		lines[i] = err.Error()
	}
	return strings.Join(lines, "; ")
}

func asQuorum(err error) (*QuorumError, bool) { return errors.AsType[*QuorumError](err) }

// taken is the error for a name that somebody has, as is known without a round. left is
// when it may be free; 0 where that is not known.
func (l *Locker) taken(name string, left time.Duration) *QuorumError {
	n := len(l.nodes.Voters)
	return &QuorumError{Name: name, N: n, Need: majority(n), Held: n, RetryAfter: left}
}

// retryAfter is when a round may win after this verdict; 0 where that is not known.
func retryAfter(verdict error) time.Duration {
	if q, ok := asQuorum(verdict); ok {
		return q.RetryAfter
	}
	return 0
}

// ErrQueueFull means that more callers queue for a name than [WithFair] allows.
var ErrQueueFull = errors.New("redlock: queue full")

// QueueFullError reports that a name's queue is full on so many nodes that no majority is left. It Is
// [ErrQueueFull], and [ErrHeld].
type QueueFullError struct {
	Name    string
	Places  int // how many may queue
	N, Full int // nodes, and on how many the queue is full

	verdict error
}

func (e *QueueFullError) Error() string {
	return fmt.Sprintf("redlock: the queue for %q is full (%d places, on %d of %d nodes); "+
		"try again later, or ask without WithFair", e.Name, e.Places, e.Full, e.N)
}

// Is reports whether target is [ErrQueueFull].
func (e *QueueFullError) Is(target error) bool { return target == ErrQueueFull }

// Unwrap gives the verdict of the round.
func (e *QueueFullError) Unwrap() error { return e.verdict }

// appendNode adds one node's error to a list that may be nil.
func appendNode(all *multierror.Error, node, op string, err error) *multierror.Error {
	all = multierror.Append(all, ofNode(node, op, err))
	all.ErrorFormat = listErrors
	return all
}

// configVerdict is the error of a round that configuration ended: a seal is of another setting, or too
// many nodes are set up wrongly. A node in mere trouble costs only its own vote (promise P2).
func (l *Locker) configVerdict(s *leaseState) error {
	if err := l.nodes.Deployment.Misfit(); err != nil {
		return err
	}
	bad := s.round.counts[vote.Misconfigured]
	return &diag.ConfigOfNodes{
		Conf:  diag.Wrong("nodes", fmt.Sprintf("%d of %d", bad, len(s.nodes)), "are set up so that no majority can vote"),
		Nodes: s.nodeErrors("acquire", l.nodes.Names),
	}
}

// verdict makes the error of a round that did not win, or won and came to nothing. The mutex
// is held.
func (o *owner) verdict(v verdict, late error) error {
	s := &o.state
	if v == undecided {
		return nil
	}
	if v == badConfig {
		return o.l.configVerdict(s)
	}
	if err := o.l.nodes.Deployment.Misfit(); v == noQuorum && err != nil {
		// Where the others abstain a round ends before the node with the foreign seal
		// is asked, and whoever waits would wait for ever.
		return err
	}
	g, hd, f, p := s.round.tally()
	e := &QuorumError{
		Name: s.Name, N: len(s.nodes), Need: s.round.need,
		Granted: g, Held: hd, Failed: f, Pending: p,
		Nodes: s.nodeErrors("acquire", o.l.nodes.Names), late: late != nil,
	}
	if late != nil {
		e.Nodes = appendNode(e.Nodes, "all nodes", "acquire", late)
	}
	if v == noQuorum {
		e.RetryAfter = s.round.retryAfter(s.quarantines)
	}
	return e
}

// final says that waiting does not mend an error.
func final(err error) bool {
	_, ended := errors.AsType[*diag.Ended](err)
	return ended || errors.Is(err, ErrClosed) ||
		errors.Is(err, ErrConfig) && !errors.Is(err, ErrNoQuorum) && !errors.Is(err, ErrHeld)
}

// extendTrouble is what an answer that does not count means.
func extendTrouble(c backend.Code) error {
	switch c {
	case backend.Readded:
		return errReadded
	case backend.Other:
		return errOther
	case backend.Broken:
		return errBroken
	case backend.Stale:
		return errStale
	}
	return node.ErrNoReply
}
