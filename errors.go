package redlock

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// Errors to test for with [errors.Is]. The error types of this package match them, and add details.
var (
	// ErrHeld means that another caller holds the lock, or is acquiring it: a quorum of the nodes voted, but too few
	// granted the lock. Acquire, TryAcquire and Do return it.
	ErrHeld = errors.New("redlock: held by another")
	// ErrNoQuorum means that fewer than a quorum (a majority) of the nodes voted. No error matches both ErrNoQuorum
	// and ErrHeld. [WithQuorumWait] lets a call wait for a quorum.
	ErrNoQuorum = errors.New("redlock: no quorum")
	// ErrLost means that the lease ended before it was released.
	ErrLost = errors.New("redlock: lease lost")
	// ErrReleased means that the lease was already released; nothing was sent to the nodes.
	ErrReleased = errors.New("redlock: lease already released")
	// ErrConfig means that an argument, a node or the deployment is set up in a way that cannot be safe. An acquire
	// does not wait for that to change, and retrying does not fix it. [ErrDenied] and the errors beside it tell the
	// common causes apart.
	//
	// A password or a certificate that is rotated, and reaches this process late, looks like a revoked one. Calls fail
	// with ErrConfig until it arrives in its file or callback. The same Locker then works again, so no restart is needed.
	ErrConfig = diag.ErrConfig
	// ErrQuarantined means that a node may have lost locks that it had granted, and does not vote until all of them
	// have expired. An acquire that fails for this reason matches both ErrNoQuorum and ErrQuarantined.
	ErrQuarantined = diag.ErrQuarantined
	// ErrClosed means that the Locker was closed.
	ErrClosed = diag.ErrClosed
)

// The kinds of [ErrConfig] that whoever runs the program can fix, to test for with [errors.Is]. An error that matches
// one of them also matches ErrConfig. It may match several, since nodes may have different faults, or none, as for a
// bad argument.
//
// One node is enough for ErrSealed, once it has answered. An acquire matches the other kinds only if the misconfigured
// nodes leave no quorum. The same goes for calls that take no lock, such as [Locker.Health] and [Lease.Extend]. Their
// error may match [ErrNoQuorum] as well, so test for ErrConfig first.
var (
	// ErrDenied means that a server or a sentinel refuses the user or the password, or a command or key that the lock needs.
	ErrDenied = diag.ErrDenied
	// ErrNoInfo means that a server refuses INFO, or hides a field of it that shows a restart, a failover or an
	// eviction. A refusal also matches [ErrDenied], so test for ErrNoInfo first.
	ErrNoInfo = diag.ErrNoInfo
	// ErrTLS means that the client or the server refuses the other's certificate, or that TLS fails for another reason
	// that the handshake names. A port that only hangs up or stays silent looks like an outage: that is [ErrNoQuorum].
	ErrTLS = diag.ErrTLS
	// ErrTopology means that a single server, a sentinel or a member of a Cluster was given as one of the others.
	ErrTopology = diag.ErrTopology
	// ErrSealed means that the nodes are sealed for another mode, max TTL or list of nodes than this Locker has, or
	// that a node was retired.
	ErrSealed = diag.ErrSealed
)

// ConfigError reports an argument or a deployment that breaks a rule. It matches [ErrConfig].
type ConfigError struct {
	What  string // the argument or setting: "name", "TTL", "node redis1:6379", …
	Value string // the bad value, without secrets
	Rule  string // the broken rule, and how to fix it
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

// NodeError reports which node failed, in which operation, and why.
type NodeError struct {
	Node string // the node's address, without secrets
	Op   string // the operation: "acquire", "extend", "release", "connect", …
	Err  error
}

func (e *NodeError) Error() string { return e.Node + ": " + e.Op + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *NodeError) Unwrap() error { return e.Err }

// hiddenConfigError hides a single node's ConfigError from errors.Is, since a call matches ErrConfig only if no quorum
// is possible without the misconfigured nodes (promise P2). errors.As still finds the ConfigError.
type hiddenConfigError struct {
	conf *ConfigError
	kind diag.Kind // for withKinds, which judges all nodes together
}

func (e hiddenConfigError) Error() string { return e.conf.Error() }

// As lets errors.As find the ConfigError.
func (e hiddenConfigError) As(target any) bool {
	if p, ok := target.(**ConfigError); ok {
		*p = e.conf
		return true
	}
	return false
}

// newNodeError returns a NodeError that does not match ErrConfig through a ConfigError; see hiddenConfigError.
func newNodeError(node, op string, err error) *NodeError {
	if conf, ok := errtype.As[*ConfigError](err); ok {
		err = hiddenConfigError{conf, diag.KindOf(err)}
	}
	return &NodeError{Node: node, Op: op, Err: err}
}

// LostReason is the reason why a lease ended before its release.
type LostReason int

// The reasons of a [LostError].
const (
	// LostExpired means that the lease expired because it was not being renewed, or because its process had stalled.
	LostExpired LostReason = iota + 1
	// LostTaken means that a majority of the nodes that had confirmed the lease no longer has its key: the key was
	// deleted by hand, evicted, or lost. A release also reports it if a quorum answers, and too few of those have the key.
	LostTaken
	// LostBroken means that somebody released the lock with Break.
	LostBroken
	// LostNoQuorum means that no quorum answered a renewal before the validity ended.
	LostNoQuorum
	// LostMaxHold means that the limit of WithMaxHold was reached.
	LostMaxHold
	// LostClosed means that the Locker was closed.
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

// LostError reports a lease that ended before its release. Work that continued after Until may have overlapped with
// that of another holder. It matches [ErrLost].
type LostError struct {
	Names  []string
	Reason LostReason
	Until  time.Time // the end of the last validity that was confirmed
	// Nodes has a *NodeError for each node that failed in the last round, or is nil. With [LostNoQuorum] it is never
	// nil, and describes the last renewal that failed or went unanswered.
	Nodes *multierror.Error
	// Stalled is set with [LostExpired] if this process did not run in time to renew or refresh the lease: it
	// was paused, suspended or overloaded.
	Stalled bool
}

func (e *LostError) Error() string {
	var b strings.Builder
	why := e.Reason.String()
	if e.Reason == LostTaken {
		why += ": the nodes no longer have its key: they restarted, or the key was deleted or evicted"
	}

	fmt.Fprintf(&b, "redlock: lease of %q lost (%s); it was valid until %s", shownNames(strings.Join(e.Names, ", ")), why, e.Until.Format(time.RFC3339Nano))
	if e.Stalled {
		b.WriteString("; this process was paused or overloaded, and did not renew it within its TTL or the max TTL, whichever is shorter")
	}
	writeNodes(&b, e.Nodes)
	return b.String()
}

// Is reports whether target is [ErrLost].
func (e *LostError) Is(target error) bool { return target == ErrLost }

// Unwrap returns the errors of the nodes.
func (e *LostError) Unwrap() error {
	if e.Nodes == nil {
		return nil
	}
	return e.Nodes
}

func asQuorum(err error) (*QuorumError, bool) { return errtype.As[*QuorumError](err) }

// heldError returns an ErrHeld for a lock that is known to be unavailable without a round. left is the time until the
// lock may be free, or 0 if unknown.
func (l *Locker) heldError(name string, left time.Duration) *QuorumError {
	n := len(l.nodes.Voters)
	return &QuorumError{Name: name, N: n, Need: l.nodes.Majority, Held: n, RetryAfter: left}
}

// retryAfter returns how soon after this verdict another round may succeed, or 0 if unknown.
func retryAfter(verdict error) time.Duration {
	if q, ok := asQuorum(verdict); ok {
		return q.RetryAfter
	}
	return 0
}

// ErrQueueFull means that a caller with [WithFair] could not join a lock's queue, because all its places are taken.
var ErrQueueFull = errors.New("redlock: queue full")

// QueueFullError reports that a lock's queue is full on so many nodes that no quorum is left. It matches
// [ErrQueueFull] and [ErrHeld].
type QueueFullError struct {
	Name    string
	Places  int // the capacity of the queue
	N, Full int // the number of nodes, and of those whose queue is full

	verdict error
}

func (e *QueueFullError) Error() string {
	return fmt.Sprintf("redlock: the queue for %q is full (%d places, on %d of %d nodes); "+
		"try again later, or acquire it without %s", e.Name, e.Places, e.Full, e.N, diag.ForReader("WithFair", "--fair"))
}

// Is reports whether target is [ErrQueueFull].
func (e *QueueFullError) Is(target error) bool { return target == ErrQueueFull }

// Unwrap returns the error of the attempt that found the queue full.
func (e *QueueFullError) Unwrap() error { return e.verdict }

// appendNode adds one node's error to a list that may be nil.
func appendNode(all *multierror.Error, node, op string, err error) *multierror.Error {
	all = multierror.Append(all, newNodeError(node, op, err))
	all.ErrorFormat = listErrors
	return all
}

// isFinal reports whether retrying after err is pointless: the context is done, the Locker is closed, or the
// configuration is wrong, and not just that of a minority of the nodes.
func isFinal(err error) bool {
	if _, ended := errtype.As[*diag.Ended](err); ended || errors.Is(err, ErrClosed) {
		return true
	}
	return errors.Is(err, ErrConfig) && !errors.Is(err, ErrNoQuorum) && !errors.Is(err, ErrHeld)
}

// lateError returns the error of a call whose lease ended during the step op.
func (l *Locker) lateError(name, op string) *QuorumError {
	n := len(l.nodes.Voters)
	return &QuorumError{Name: name, N: n, Need: l.nodes.Majority, Granted: n, late: true, Nodes: appendNode(nil, "all nodes", op, errLate)}
}
