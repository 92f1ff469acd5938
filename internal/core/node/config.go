package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the configuration of a node, and the calls that follow from it alone.

// Config is the immutable configuration of a node.
type Config struct {
	Kind         trust.Kind
	Index        int // index of the node's vote
	SealIndex    int // index in the Deployment; equal to Index, except that each bucket of a Cluster has its own
	ClusterVotes int // number of votes of the Cluster that this bucket belongs to; 0 for other kinds
	Name         string
	DB           int
	Deployment   *Deployment
	Patience     *hedge.Patience // shared by all buckets of a Cluster
	Timeout      time.Duration   // the Locker's node timeout, after which a request is late
	Lag          time.Duration   // how long a replaced master of this vote may continue to grant locks
}

// Keys describes the keys that the node's user must be allowed, for the advice on a refusal.
func (c Config) Keys() diag.Keys { return c.Deployment.Keys(c.ClusterVotes > 0) }

// spec returns the settings that the node's seal should have.
func (c Config) spec() seal.Spec { return c.Deployment.SpecOfNode(c.DB, c.ClusterVotes) }

// sealCall returns a call of op with the keys of the node's seal.
func (c Config) sealCall(op backend.Op) backend.Call { return c.Deployment.Call(op, c.Kind.HasTerms()) }

// helloCall returns the node's connection check.
func (c Config) helloCall() backend.Call {
	hello := c.sealCall(backend.Hello)
	hello.Brief = c.Deployment.IsTestMode()
	return hello
}

// newTrust returns the state that decides the node's votes.
func (c Config) newTrust() *trust.State {
	return trust.NewState(c.Deployment.Membership, trust.Config{
		Kind: c.Kind, Index: c.SealIndex, ClusterVotes: c.ClusterVotes, Name: c.Name, DB: c.DB, Timeout: c.Timeout, Lag: c.Lag,
	})
}
