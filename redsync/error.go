package redsync

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

var (
	// ErrFailed reports that the context was done before the lock was acquired.
	ErrFailed = errors.New("redsync: failed to acquire lock")
	// ErrExtendFailed reports that the lock was not extended.
	ErrExtendFailed = errors.New("redsync: failed to extend lock")
	// ErrLockAlreadyExpired reports that the lock had expired before Unlock.
	ErrLockAlreadyExpired = errors.New("redsync: failed to unlock, lock was already expired")
)

// ErrTaken reports that somebody else holds the lock, and then matches [redlock.ErrHeld]. As in redsync, Extend also
// returns it for a lock that has expired.
type ErrTaken struct { //nolint:errname // redsync's name
	Nodes []int // the indexes of the pools that voted
	err   error
}

func (e ErrTaken) Error() string { return fmt.Sprintf("lock already taken, locked nodes: %v", e.Nodes) }

// Unwrap returns the underlying redlock error.
func (e ErrTaken) Unwrap() error { return e.err }

// ErrNodeTaken is never returned, and exists only so that programs that use it compile. [ErrTaken] lists all nodes.
type ErrNodeTaken struct { //nolint:errname // redsync's name
	Node int
}

func (e ErrNodeTaken) Error() string { return fmt.Sprintf("node #%d: lock already taken", e.Node) }

// RedisError reports a server that did not vote.
type RedisError struct {
	Node int // the index of the pool; -1 for a Redsync from Over
	Err  error
}

func (e RedisError) Error() string {
	return diag.Escape(fmt.Sprintf("node #%d: %s", e.Node, e.Err)) // a server may repeat the mutex's name
}

// Unwrap returns the cause.
func (e RedisError) Unwrap() error { return e.Err }

// quorumError is a redlock error that also matches the corresponding redsync errors.
type quorumError struct {
	error
	nodes     []error
	ownLocker bool // this package made the Locker, so the program cannot pass it an option
}

func (e *quorumError) Error() string {
	if !e.ownLocker {
		return e.error.Error()
	}
	return strings.ReplaceAll(e.error.Error(), "WithNodeTimeout", "the ReadTimeout of its client or WithTimeoutFactor")
}

func (e *quorumError) Unwrap() []error { return append([]error{e.error}, e.nodes...) }

// failure translates a redlock error into redsync's.
func (k *link) failure(err error) error {
	if _, ok := errtype.As[*redlock.QuorumError](err); !ok {
		return err
	}
	if errors.Is(err, redlock.ErrHeld) {
		return k.taken(err)
	}

	failed := &quorumError{error: err, ownLocker: k.nodes != nil}
	for _, node := range k.silent(err) {
		failed.nodes = append(failed.nodes, node)
	}
	return failed
}

// taken returns the error for a lock that somebody else holds. It lists the nodes that did not fail in err.
func (k *link) taken(err error) error {
	taken := &ErrTaken{err: err}
	silent := k.silent(err)
	for i := range k.nodes {
		if !slices.ContainsFunc(silent, func(e *RedisError) bool { return e.Node == i }) {
			taken.Nodes = append(taken.Nodes, i)
		}
	}
	return taken
}

// silent returns the nodes that gave no vote in the round that err is about.
func (k *link) silent(err error) (nodes []*RedisError) {
	quorum, ok := errtype.As[*redlock.QuorumError](err)
	if !ok || quorum.Nodes == nil {
		return nil
	}

	for _, err := range quorum.Nodes.Errors {
		if node, ok := errtype.As[*redlock.NodeError](err); ok {
			nodes = append(nodes, &RedisError{Node: slices.Index(k.nodes, node.Node), Err: node})
		}
	}
	return nodes
}

// unknown returns a *RedisError for every node that did not answer a read. A node in quarantine has answered.
func (k *link) unknown(found redlock.Status) error {
	var errs []error
	for _, node := range found.Nodes {
		if node.Err != nil {
			errs = append(errs, &RedisError{Node: slices.Index(k.nodes, node.Node), Err: node.Err})
		}
	}
	return errors.Join(errs...)
}

// doubt returns a *RedisError for every node that could complete a quorum for value: one that did not answer the read, or
// is in quarantine and may have lost the key. It returns nil if found settles whether value has the lock.
func (k *link) doubt(found redlock.Status, value string) error {
	shown := 0
	var errs []error
	for _, node := range found.Nodes {
		switch index := slices.Index(k.nodes, node.Node); {
		case node.Token == value:
			shown++
		case node.Err != nil:
			errs = append(errs, &RedisError{Node: index, Err: node.Err})
		case node.Quarantined && node.Type == "none":
			errs = append(errs, &RedisError{Node: index, Err: redlock.ErrQuarantined})
		}
	}

	switch minority := len(found.Nodes) / 2; {
	case shown > minority || shown+len(errs) <= minority:
		return nil
	case !found.InDoubt:
		return k.unknown(found) // a lock that a quorum has lost counts as expired, as in redsync
	}
	return errors.Join(errs...)
}

// wasLost reports whether err is that of a lease that was lost for one of the reasons.
func wasLost(err error, reasons ...redlock.LostReason) bool {
	lost, ok := errtype.As[*redlock.LostError](err)
	return ok && slices.Contains(reasons, lost.Reason)
}
