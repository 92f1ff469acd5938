package marker

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// MaxPeriod is the longest period: that of a job of every year, and a leap day.
const MaxPeriod = 366 * 24 * time.Hour

// site is where the records of one lock stand.
type site struct {
	set  *nodeset.Set
	name string
	read backend.Call // the request that changes nothing
}

func newSite(set *nodeset.Set, markerPrefix, name, bucket string) site {
	key := set.Prefix + name
	return site{set, name, backend.Call{Op: backend.Record, Key: key, MarkerKey: markerPrefix + key, RoutingKey: set.RoutingKey(name, bucket)}}
}

// call returns the request that writes w under the lock of token; a read for a nil w.
func (s *site) call(token string, w *backend.RecordWrite) backend.Call {
	c := s.read
	c.Token, c.Write = token, w
	return c
}

// ask sends a request to all nodes, until a majority has given an answer that counts. The answers are returned also
// with an error.
func (s *site) ask(ctx context.Context, c backend.Call, counts func(*node.Answer) bool) ([]node.Answer, error) {
	answers, err := s.set.AskUntil(ctx, node.Call{Own: &c}, func(answers []node.Answer) bool { return nodeset.Count(answers, counts) >= s.set.Majority })
	if err == nil {
		err = s.noMajority(answers, counts)
	}
	return answers, err
}

// noMajority returns nil if a majority of the answers counts, and else an error that says why the others do not.
func (s *site) noMajority(answers []node.Answer, counts func(*node.Answer) bool) error {
	n := nodeset.Count(answers, counts)
	if n >= s.set.Majority {
		return nil
	}
	var failed *multierror.Error
	for i := range answers {
		switch a := &answers[i]; {
		case counts(a):
		case a.Err != nil:
			failed = s.set.Failed(failed, s.set.Names[i], s.read.Op.String(), a.Err)
		case a.Code == backend.Other && recordOf(a) != nil:
			failed = s.set.Failed(failed, s.set.Names[i], s.read.Op.String(), errChanged)
		default:
			failed = s.set.Failed(failed, s.set.Names[i], s.read.Op.String(), errNotHeld)
		}
	}
	return s.set.NoMajority(s.name, n, failed)
}

// Why a node wrote nothing.
var (
	errNotHeld = errors.New("the lease does not hold the lock on this node, so nothing was written")
	errChanged = errors.New("the record has changed since it was read, so nothing was written")
)

// broadcast sends a request to all nodes, and waits for none. The request reaches a node before any later one of this
// Locker, such as the release.
func (s *site) broadcast(c backend.Call) {
	for i := range s.set.Voters {
		s.set.Send(i, node.Call{Own: &c})
	}
}

// recordOf returns what a node showed, and nil if it gave no answer.
func recordOf(a *node.Answer) *backend.Recorded {
	if a.Reply == nil {
		return nil
	}
	return a.Reply.Record
}

// isEligible reports whether a node answered and votes. That there is no record is believed only of such nodes.
func isEligible(a *node.Answer) bool { return recordOf(a) != nil && a.Err == nil }

// isHolding reports whether a node that votes had the writer's token at the lock.
func isHolding(a *node.Answer) bool { return isEligible(a) && a.Code != backend.Gone }

// hasWritten reports whether a node took a write.
func hasWritten(a *node.Answer) bool { return a.Code == backend.OK }

// markers returns the markers that the nodes showed.
func markers(answers []node.Answer) (all []string) {
	for i := range answers {
		if r := recordOf(&answers[i]); r != nil && r.Marker != "" {
			all = append(all, r.Marker)
		}
	}
	return all
}
