package redlock

import (
	"errors"
	"fmt"

	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is the quorum of Redlock: step 3 of runRound in redlock.go, which has the whole algorithm. It decides a
// round from its tally of votes. It does no I/O and reads no clock.
//
// Not every successful SET is a vote: the server must also be a master with a valid seal, and not be in quarantine.
// That is decided before an answer is counted here; see "What makes an answer a vote" in internal/core/trust/doc.go.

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
