package node

import (
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// Deployment is what all pipelines of a Locker share.
type Deployment struct {
	seal.Settings     // a copy, which must not be changed
	*trust.Membership // what the nodes have shown of the deployment

	// These pace the retries. All pipelines have one Jitter, so that the buckets of a Cluster stay in step, and can share a
	// lookup or a dial. With the zero values nothing is random, and the Locker never rests.
	Demand *hedge.Demand
	Jitter hedge.Jitter

	// Which nodes are in trouble (trouble.go). mu guards troubles, and is taken after a Voter's mutex.
	mu             sync.Mutex
	troubles       []troubledNode // by Config.SealIndex
	isShortOfVotes atomic.Bool    // the votes that have no trouble are no quorum; changes only under mu
}

// NewDeployment returns a Deployment whose nodes have not been checked yet.
func NewDeployment(s seal.Settings) *Deployment {
	return &Deployment{Settings: s, Membership: trust.NewMembership(s), troubles: make([]troubledNode, len(s.Names))}
}
