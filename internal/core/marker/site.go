package marker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// MaxPeriod is the longest period: that of a yearly job in a leap year.
const MaxPeriod = 366 * 24 * time.Hour

// site addresses the records of one lock on the nodes. Job, Crash, Ticket and ReleaseRequest embed it, to send their
// calls to all nodes and to judge whether a majority has answered.
type site struct {
	set  *nodeset.Set
	name string
	keys RecordKeys   // none for a ticket
	read backend.Call // the call that reads the records; its routing key is that of the current place

	places []string // see nodeset.Set.Places; none for a ticket

	refusedAll []bool // by node: it has answered every write of the caller with an error; nil before the first write
}

// newSite returns the site of a lock's records of the kind markerPrefix.
func newSite(set *nodeset.Set, markerPrefix, name, bucket string) site {
	keys := KeysOf(set.Prefix, name, markerPrefix)
	if set.Deployment.IsTestMode() {
		keys.Index = "" // miniredis lets time pass by shortening TTLs, so a lasting key would never end
	}
	return site{set: set, name: name, keys: keys, read: keys.Call("", "", nil), places: set.Places(name, bucket)}
}

// eachPlace directs the site's calls to one place of the records after the other. With WithBucket on a Cluster there
// are two, and each needs a majority of its own.
func (s *site) eachPlace(yield func() bool) {
	for _, bucket := range s.places {
		s.read.RoutingKey = s.set.RoutingKey(s.name, bucket)
		if !yield() {
			return
		}
	}
}

// call returns the call that writes w if token holds the lock, or is "". With a nil w it only reads.
func (s *site) call(token string, w *RecordWrite) backend.Call {
	return s.keys.Call(s.read.RoutingKey, token, w)
}

// callNodes sends c to all nodes, and waits until counts accepts the answers of a majority. It returns the answers
// even with an error.
func (s *site) callNodes(ctx context.Context, c backend.Call, counts func(*node.Answer) bool) ([]node.Answer, error) {
	answers, err := s.set.AskUntil(ctx, node.Call{Own: &c}, func(answers []node.Answer) bool { return nodeset.Count(answers, counts) >= s.set.Majority })
	if err == nil {
		err = s.noMajority(answers, counts)
	}
	return answers, err
}

// noMajority returns nil if counts accepts a majority of the answers. Otherwise its error says why each node failed.
func (s *site) noMajority(answers []node.Answer, counts func(*node.Answer) bool) error {
	n := nodeset.Count(answers, counts)
	if n >= s.set.Majority {
		return nil
	}

	var failed *multierror.Error
	for i := range answers {
		switch a := &answers[i]; {
		case counts(a): // this node has not failed
		case a.Err != nil:
			failed = s.set.Failed(failed, s.set.Names[i], s.read.Name(), a.Err)
		case a.Code == backend.Other && recordOf(a) != nil:
			failed = s.set.Failed(failed, s.set.Names[i], s.read.Name(), errChanged)
		default:
			failed = s.set.Failed(failed, s.set.Names[i], s.read.Name(), errNotHeld)
		}
	}
	return s.set.NoMajority(s.name, n, failed)
}

// The reasons why a node wrote nothing.
var (
	errNotHeld = errors.New("the lease does not hold the lock on this node, so nothing was written")
	errChanged = errors.New("the record has changed since it was read, so nothing was written")
)

// broadcast sends c to all nodes without waiting for the answers. The call reaches each node before any later call of
// this Locker, such as the release.
func (s *site) broadcast(c backend.Call) {
	for i := range s.set.Voters {
		s.set.Send(i, node.Call{Own: &c})
	}
}

// noteWrite records the answers to a write that may have to be undone.
func (s *site) noteWrite(answers []node.Answer) {
	if s.refusedAll == nil {
		s.refusedAll = slices.Repeat([]bool{true}, len(answers))
	}
	for i := range answers {
		s.refusedAll[i] = s.refusedAll[i] && answers[i].Code == backend.Error
	}
}

// undo sends w, which takes back what the holder of token has written, ahead of the release and without waiting.
func (s *site) undo(token string, w *RecordWrite) {
	for range s.eachPlace {
		c := s.keys.undoCall(s.read.RoutingKey, token, w)
		for i := range s.set.Voters {
			// The undo is repeated until the node confirms it, since a record that stayed would skip a run or start a
			// pause. But a node that has refused every write has nothing to undo, and may refuse the undo for ever.
			mayHaveWrite := s.refusedAll == nil || !s.refusedAll[i] //mutant:UndoOnce false
			s.set.Send(i, node.Call{Own: &c, Owed: mayHaveWrite})
		}
	}
}

// recordOf returns the records in a node's answer, or nil if there are none.
func recordOf(a *node.Answer) *Recorded { return RecordedIn(a.Reply) }

// isEligible reports whether a node answered and may vote. Only such a node is believed when it shows no record.
func isEligible(a *node.Answer) bool { return recordOf(a) != nil && a.Err == nil }

// isHolding reports whether a node may vote and has the writer's token at the lock's key.
func isHolding(a *node.Answer) bool { return isEligible(a) && a.Code != backend.Gone }

// hasWritten reports whether a node accepted a write.
func hasWritten(a *node.Answer) bool { return a.Code == backend.OK }

// markers returns the markers in the answers.
func markers(answers []node.Answer) (all []string) {
	for i := range answers {
		if r := recordOf(&answers[i]); r != nil && r.Marker != "" {
			all = append(all, r.Marker)
		}
	}
	return all
}
