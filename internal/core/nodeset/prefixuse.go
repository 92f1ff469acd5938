package nodeset

import (
	"context"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file finds out whether a prefix is in use. FromEnv and the command ask if REDLOCK_PREFIX is empty or looks like
// a mistake, such as an unexpanded ${APP}, since clients with different prefixes do not exclude each other.

// PrefixUse is what the seals say about a Set's prefix. One seal is enough, since other nodes may have lost theirs.
type PrefixUse struct {
	Sealed bool  // a node has a seal for the prefix
	Alike  bool  // a node's seal also has this client's settings
	Err    error // no seal was found, but fewer than a quorum of the nodes answered
}

// ReadPrefixUse connects to the nodes only to find out whether set.Prefix is in use.
func ReadPrefixUse(nodes []Site, set Settings) PrefixUse {
	s := New(nodes, set, func(*node.Voter, node.Event) {})
	defer s.Close()
	return s.ReadPrefixUse(context.Background())
}

// ReadPrefixUse reads the seals, and writes nothing. It does not wait for a minority that hangs. A prefix that the
// user's ACL forbids counts as unused: no client with these credentials can lock under it.
func (s *Set) ReadPrefixUse(ctx context.Context) (use PrefixUse) {
	const name = "any" // only selects a bucket of a Cluster
	check := s.About(backend.Check)
	check.RoutingKey = s.RoutingKey(name, "")

	isAnswer := func(a *node.Answer) bool { return a.Code == backend.OK || diag.LacksRight(a.Err) }
	hasQuorum := func(answers []node.Answer) bool { return Count(answers, isAnswer) >= s.Majority }
	answers, err := s.AskUntil(ctx, node.Call{Own: &check}, hasQuorum)
	if err != nil {
		return PrefixUse{Err: err}
	}

	var failed *multierror.Error
	for i := range answers {
		if a := &answers[i]; !isAnswer(a) {
			failed = s.Failed(failed, s.Names[i], backend.Check.String(), a.Err)
		} else if text := shownSeal(a); text != "" {
			got, _ := seal.Parse(text)
			use.Sealed = true
			use.Alike = use.Alike || got.Spec == s.VoterFor(i, name, "").Spec()
		}
	}

	if !use.Sealed && !hasQuorum(answers) {
		use.Err = s.NoMajority(s.Deployment.SealKey, Count(answers, isAnswer), failed)
	}
	return use
}
