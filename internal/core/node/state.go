package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file declares a node's configuration and its State. Each part of the State has its logic in a file of its own.

// Kind says how a node's server is located.
type Kind uint8

// The kinds of nodes. For every kind but Plain, the current master must be confirmed regularly (failover.go). A Plain
// node is probed instead (address.go).
const (
	Plain    Kind = iota // a server whose address is not declared to move
	Sentinel             // the master of a Sentinel group
	Endpoint             // the master behind an address that fails over
	Bucket               // one bucket of the locks on a Cluster, or a vote made up of such buckets
)

// Config is the immutable configuration of a node.
type Config struct {
	Kind         Kind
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

// IsGroup reports whether the node is a master outside a Cluster that may be replaced by one of its replicas.
func (c Config) IsGroup() bool { return c.Kind == Sentinel || c.Kind == Endpoint }

// State holds what is known about a node's server: its identity, whether its votes count, and the offset of its clock.
// Like a Pipeline, it is a state machine without goroutine or clock. The Voter's mutex guards it. It outlasts the
// connections, so each part describes the server that answered last. The type of each part says what changes it.
type State struct {
	Config
	reports  reports
	standing standing

	// The server. Most of this comes from the connection checks (hello.go), which only a busy pipeline repeats.
	server      server
	process     process
	clock       serverClock
	pace        pace
	eviction    eviction
	replication replication

	// Its seal and quarantine. Every check brings the seal to readSeal (eligible.go), which either accepts it into seal
	// or plans a newSeal. The field sealing tracks the Seal call, whose reply starts the quarantine, and an inquiry may
	// shorten that. Outside best effort and test mode, an acquire counts only if no newSeal is needed and seal.passed
	// is set.
	seal       lastSeal
	origin     origin // the origin that was read last; it may belong to another seal (originOf)
	originRead string // the text from which origin was parsed
	newSeal    newSeal
	reason     reason
	sealing    sealing
	quarantine quarantine
	inquiry    inquiry
	testMode   testMode
	purging    purging
	leftEmpty  bool // the last check found no seal, and planned none since the Locker was idle (idle.go)

	// Its failovers. Lookups of the master update these (failover.go, owner.go), and for a Plain node its new connections
	// (address.go). Except on a Plain node, no vote counts once confirmedAt is more than ConfirmationTTL ago.
	confirmedAt  clock.Instant // when the last successful confirmation of the master was requested
	naming       naming        // for a Sentinel group
	watched      watched       // for a Sentinel group
	address      address       // for a Plain node
	predecessors Predecessors  // the masters that the current one has replaced
	term         term          // the epoch under which the server is the master
}

// Machine is the two state machines of a node. The Pipeline consults and updates the State, which cannot reach the
// Pipeline.
type Machine struct {
	State
	Pipeline Pipeline
}

// NewMachine returns the machine of a node that has not been contacted yet.
func NewMachine(c Config) *Machine {
	m := &Machine{State: State{Config: c}}
	m.Pipeline.n = &m.State
	return m
}

// spec returns the settings that the node's seal should have.
func (n *State) spec() seal.Spec {
	s := n.Deployment.Spec(n.DB)
	s.Votes = n.ClusterVotes
	return s
}

// sealCall returns a call of op with the keys of the node's seal, quarantine, term and origin filled in.
func (n *State) sealCall(op backend.Op) backend.Call {
	d := n.Deployment
	return backend.Call{
		Op:       op,
		SealKeys: backend.SealKeys{SealKey: d.SealKey, QuarantineKey: d.QuarantineKey, TermKey: n.termKey(), OriginKey: d.originKey},
	}
}

// runID returns the run_id of the server that the node was last connected to.
func (n *State) runID() string { return n.server.facts.RunID }

// clockAhead returns the node's TIME minus our monotonic clock in µs, or 0 if that is unknown. It may be called without
// the Voter's mutex.
func (n *State) clockAhead() int64 { return n.clock.ahead.Load() }

// termKey returns the key of the term, or "" for a server that does not fail over.
func (n *State) termKey() string {
	if n.Lag == 0 {
		return ""
	}
	return n.Deployment.termKey
}
