package redlock

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is the quorum of Redlock: step 3 of runRound in redlock.go, which has the whole algorithm. It decides a
// round from its tally of votes, and builds the caller's error for a round that was not won. It does no I/O and reads
// no clock.
//
// Not every successful SET is a vote: the server must also be a master with a valid seal, and not be in quarantine.
// That is decided before an answer is counted here; see "What makes an answer a vote" in internal/core/node/doc.go.

// rules implements the two rules of Redlock: the quorum, in this file, and the validity, in clock.go. It is passed to
// package protocol, so that the library and the exhaustive search run the same code.
type rules struct{ drift Drift }

// Majority returns how many of n nodes make a quorum. Any two quorums share a node, and a node grants a lock to only
// one holder at a time.
func (rules) Majority(n int) int {
	//mutant:HalfQuorum return n / 2
	return n/2 + 1
}

// Judge decides a round as soon as the pending votes can no longer change the verdict.
func (rules) Judge(t vote.Tally) vote.Verdict {
	switch {
	case t.Foreign > 0:
		// A node is sealed for other settings. Clients with those may count a quorum that does not overlap ours, or
		// hold leases that outlast our quarantine.
		return vote.BadConfig
	case t.Granted >= t.Need:
		return vote.Won
	case t.Granted+t.Pending >= t.Need:
		return vote.Undecided // a quorum for us is still possible
	case t.Granted+t.Held >= t.Need:
		return vote.Refused // a quorum has voted, so the obstacle is another caller, and not an outage
	case t.Failed+t.Misconfigured > t.Nodes()-t.Need:
		return withoutQuorum(t)
	}
	return vote.Undecided // we cannot win, but the pending votes decide between Refused and NoQuorum
}

// JudgeFinal decides a round that Judge left undecided, once no more votes will arrive.
func (rules) JudgeFinal(t vote.Tally) vote.Verdict {
	if t.Granted+t.Held >= t.Need {
		return vote.Refused
	}
	return withoutQuorum(t)
}

// withoutQuorum returns the verdict of a round in which too few nodes voted. The verdict is BadConfig only if the
// correctly configured nodes are too few for a quorum, since waiting cannot help then.
func withoutQuorum(t vote.Tally) vote.Verdict {
	if t.Misconfigured > t.Nodes()-t.Need {
		return vote.BadConfig
	}
	return vote.NoQuorum
}

// checkNodes rejects a list of nodes that is empty, or has an invalid or duplicate node.
func checkNodes(nodes []Node) error {
	if len(nodes) == 0 {
		return &ConfigError{"nodes", "none", "give at least one; three or five to survive the loss of one or two"}
	}

	var errs []error
	seen := make(map[string]int)
	for i, n := range nodes {
		switch {
		case n.err != nil:
			errs = append(errs, n.err)
		case n.dialer == nil:
			errs = append(errs, &ConfigError{fmt.Sprintf("node %d", i), "", "is the zero Node; make it with Master, Client or ParseNodes"})
		default:
			// A quorum is safe only if its nodes fail independently, which two entries for one server do not.
			if j, ok := seen[n.where]; ok {
				errs = append(errs, &ConfigError{fmt.Sprintf("node %d", i), n.String(), fmt.Sprintf("is listed twice (node %d is the same); list every server once", j)})
			}
			seen[n.where] = i
		}
	}
	return errors.Join(errs...)
}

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

	late   bool   // match ErrNoQuorum whatever the counts, as when a quorum came after the validity had ended
	paused bool   // nobody holds the lock, but a crash pause is in force
	advice string // what the caller can do about a missing quorum; see withQuorumAdvice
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
		fmt.Fprintf(&b, "redlock: %q is held by another", name)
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
	if e.RetryAfter > 0 {
		fmt.Fprintf(&b, "; try again in %v", e.RetryAfter.Round(time.Millisecond))
	}
	if e.advice != "" {
		b.WriteString("; " + e.advice)
	}

	writeNodes(&b, e.Nodes)
	return b.String()
}

// Is reports whether target is the one of [ErrHeld] and [ErrNoQuorum] that applies.
func (e *QuorumError) Is(target error) bool {
	switch target {
	case ErrHeld:
		return e.isHeld()
	case ErrNoQuorum:
		return !e.isHeld()
	}
	return false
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
