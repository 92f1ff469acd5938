package redlock

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file has the caller's error for a round that was not won.

// QuorumError reports that a call did not succeed on a quorum of the nodes, and how the nodes answered. It
// matches [ErrHeld] if a quorum voted and [ErrNoQuorum] otherwise, never both.
type QuorumError struct {
	Name    string // the lock's name; "" if the error is not about a lock, as with [Health.Err]
	N, Need int    // the number of nodes, and the size of a quorum
	// How the nodes answered; the four add up to N.
	Granted, Held, Failed, Pending int
	// Holder is the holder's label ([WithLabel]), if there is one and the call learned it without an extra request.
	Holder string
	// RetryAfter is the time until a retry may succeed: the remainder of the holder's lease, or of a quarantine. It is
	// zero if unknown.
	RetryAfter time.Duration
	// Nodes has a *NodeError for every node that did not vote, and for a foreign client's key that has no token or no
	// TTL. It is nil if there are no such errors.
	Nodes *multierror.Error

	late     bool   // match ErrNoQuorum whatever the counts, as when a quorum came after the validity had ended
	paused   bool   // nobody holds the lock, but a crash pause is in force
	heldName string // of several locks, one that is in the way; "" if unknown
	advice   string // what the caller can do about a missing quorum; see withQuorumAdvice

	config *diag.Config // set if a call that takes no lock lacks a quorum because of misconfigured nodes; see withKinds
}

// isHeld reports whether e matches ErrHeld rather than ErrNoQuorum. No error matches both (promise P1).
func (e *QuorumError) isHeld() bool { return !e.late && e.Granted+e.Held >= e.Need }

// quarantineLeft returns the time until enough of the quarantines in e.Nodes are over for a quorum, or 0 if they are too
// few. It reads the nodes' errors, so that RetryAfter and their texts cannot disagree.
func (e *QuorumError) quarantineLeft() time.Duration {
	var left []time.Duration
	for _, err := range e.Nodes.WrappedErrors() {
		var q *diag.Quarantined
		if errors.As(err, &q) {
			left = append(left, q.Left)
		}
	}

	return vote.Tally{Need: e.Need, Granted: e.Granted}.RetryAfter(left)
}

func (e *QuorumError) Error() string {
	name := shownNames(e.Name)

	var b strings.Builder
	switch {
	case e.paused:
		return fmt.Sprintf("redlock: %q is held back by a crash pause, since its last holder did not release it; try again in %v, or end the pause with %s",
			name, e.RetryAfter.Round(time.Millisecond), diag.ForReader("Locker.Reset", "redlock reset"))
	case e.isHeld():
		b.WriteString("redlock: ")
		if e.heldName != "" {
			fmt.Fprintf(&b, "%q of ", shownNames(e.heldName))
		}
		fmt.Fprintf(&b, "%q is held by another", name)
		if e.Holder != "" {
			fmt.Fprintf(&b, ": %q", e.Holder)
		}
	case e.Name == "": // the error is about the nodes, not a lock
		b.WriteString("redlock: no quorum")
	default:
		fmt.Fprintf(&b, "redlock: no quorum for %q", name)
	}

	fmt.Fprintf(&b, " (%d of %d needed; %d granted, %d held, %d failed, %d silent)",
		e.Need, e.N, e.Granted, e.Held, e.Failed, e.Pending)
	if e.RetryAfter > 0 && !e.awaitsSeal() {
		fmt.Fprintf(&b, "; try again in %v", e.RetryAfter.Round(time.Millisecond))
	}

	// The causes come first, since a longer wait does not help against all of them.
	writeNodes(&b, e.Nodes)
	if e.advice != "" {
		b.WriteString("; " + e.advice)
	}
	return b.String()
}

// awaitsSeal reports whether RetryAfter may count on a quarantine that cannot begin.
func (e *QuorumError) awaitsSeal() bool {
	return !e.isHeld() && slices.ContainsFunc(e.Nodes.WrappedErrors(), func(err error) bool {
		q, ok := errtype.As[*diag.Quarantined](err)
		return ok && q.Unsealed != nil
	})
}

// Is reports whether target is the one of [ErrHeld] and [ErrNoQuorum] that applies. For a call that takes no lock,
// target may also be [ErrConfig] or one of its kinds, if the misconfigured nodes leave no quorum.
func (e *QuorumError) Is(target error) bool {
	switch target {
	case ErrHeld:
		return e.isHeld()
	case ErrNoQuorum:
		return !e.isHeld()
	}
	return e.config != nil && e.config.Is(target)
}

// Unwrap returns the errors of the nodes.
func (e *QuorumError) Unwrap() error {
	if e.Nodes == nil {
		return nil
	}
	return e.Nodes
}

// The reasons why a round can fail although a quorum granted the lock.
var (
	errLate    = errors.New("the quorum was reached after the validity had ended; the nodes are too slow for this TTL")
	errNoFence = errors.New("the fencing token could not be written to a quorum in time, so the lock was released")
)
