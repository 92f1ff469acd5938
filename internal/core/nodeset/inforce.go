package nodeset

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file keeps operations that need no vote, such as Inspect, Break and History, from answering "free" or "done" for
// a list that is not in force. They read the seals every time, since a connection outlives a change of the nodes.

// RequireInForce returns a *diag.Config if a node's seal shows that this list is not in force, and the error of
// NoMajority if too few nodes answer. One such seal is enough, so it waits for every node that is not known to be down.
// It writes nothing. On a Cluster it reads the seals of the buckets that store name.
//
// It also refuses a client in test mode on the servers of a real deployment, and a client without cache mode if a
// quorum is sealed for that mode.
func (s *Set) RequireInForce(ctx context.Context, name, bucket string) error {
	err := s.readInForce(ctx, name, bucket)
	if err != nil && s.OnFailedRead != nil {
		s.OnFailedRead()
	}
	return err
}

// readInForce reads the seals, and returns the result of RequireInForce.
func (s *Set) readInForce(ctx context.Context, name, bucket string) error {
	answers, err := s.askSeals(ctx, name, bucket)
	if refusal := s.Deployment.ForeignError(); refusal != nil && s.Mode == seal.Test {
		return refusal
	}

	shown := 0
	var failed *multierror.Error
	for i := range answers {
		a := &answers[i]
		if a.Code != backend.OK {
			failed = s.Failed(failed, s.Names[i], backend.Check.String(), a.Err)
			continue
		}
		shown++

		// If a quorum of these nodes has a later list version, they are the list in force. A caller that does not vote
		// need not know its version.
		own := s.VoterFor(i, name, bucket).Spec()
		want := own
		got, _ := seal.Parse(a.Reply.Seal)
		hasSameVersion := func(b *node.Answer) bool {
			other, _ := seal.Parse(shownSeal(b))
			return other.IsInForce() && other.List == got.List
		}
		if got.List > want.List && Count(answers, hasSameVersion) >= s.Majority {
			want.List = got.List
		}

		// A client without the ledger would take an evicted lock for free, and the ledger would undo its Break.
		inCacheMode := func(b *node.Answer) bool {
			other, _ := seal.Parse(shownSeal(b))
			return other.Mode == seal.Cache
		}
		lacksLedger := s.Mode != seal.Cache && inCacheMode(a) && Count(answers, inCacheMode) >= s.Majority //mutant:LedgerUnread false
		if lacksLedger {
			return diag.OtherSeal.Wrong("node "+s.Names[i], "", "is sealed for cache mode, without which its locks cannot be read; give this client "+seal.CacheSetting(s.Reader))
		}

		// The node may be closed or retired, or belong to a later list or to one of another size. Another max TTL does
		// not matter here.
		if got.Outdates(want) {
			return diag.OtherSeal.Wrong("node "+s.Names[i], "", fmt.Sprintf("shows that this list of nodes is not in force: %s; %s",
				got.Contrast(a.Reply.Seal, "this client has", own), got.Advice(own, s.Reader)))
		}
	}

	if err == nil && shown < s.Majority {
		return s.NoMajority(name, shown, failed)
	}
	return err
}

// shownSeal returns the seal in an answer from askSeals, or "" if there is none.
func shownSeal(a *node.Answer) string {
	if a.Code != backend.OK {
		return ""
	}
	return a.Reply.Seal
}

// WhileInForce runs read concurrently with [Set.RequireInForce], so that together they take one round trip. An outdated
// list explains any failure of read, so that error takes precedence.
func (s *Set) WhileInForce(ctx context.Context, name, bucket string, read func() error) error {
	sealed := make(chan error, 1)
	go func() { sealed <- s.RequireInForce(ctx, name, bucket) }()
	err := read()

	sealErr := <-sealed
	if _, outdated := sealErr.(*diag.Config); outdated || err == nil { //nolint:errorlint // must not match a Config wrapped by NoMajority
		return sealErr
	}
	return err
}

// IsUnsealed reports whether every node answers, and none has a seal. Sharded.Init asks before it seals, to learn which
// of its groups are new.
func (s *Set) IsUnsealed(ctx context.Context) bool {
	answers, _ := s.askSeals(ctx, "any", "") // the name only selects a bucket of a Cluster
	return Count(answers, func(a *node.Answer) bool { return a.Code == backend.OK && a.Reply.Seal == "" }) == len(answers)
}

// askSeals reads the seal of the site that stores name, on every node that is not known to be down.
func (s *Set) askSeals(ctx context.Context, name, bucket string) ([]node.Answer, error) {
	check := s.About(backend.Check)
	check.RoutingKey = s.RoutingKey(name, bucket)
	return s.AskUntil(ctx, node.Call{Own: &check}, nil)
}
