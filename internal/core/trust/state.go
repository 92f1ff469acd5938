package trust

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file declares the State of a node. Each part of it has its logic in a file of its own.

// Kind says how a node's server is located.
type Kind uint8

// The kinds of nodes. They differ in who confirms the master (confirmation.go).
const (
	Address  Kind = iota // whichever server an address leads to
	Sentinel             // the master of a Sentinel group
	Bucket               // one bucket of the locks on a Cluster, or a vote made up of such buckets
)

// HasTerms reports whether the failovers of such a node are counted (term.go).
func (k Kind) HasTerms() bool { return k != Address }

// Config describes a node.
type Config struct {
	Kind         Kind
	Index        int // in seal.Settings.Names
	ClusterVotes int // how many votes the Cluster of a Bucket has; 0 for other kinds
	Name         string
	DB           int
	Timeout      time.Duration // the node timeout, after which a request is late
	Lag          time.Duration // by how much each quarantine is longer: DeposedFor, or 0 for an address that is no endpoint
}

// State decides whether the answers of one node count. It outlasts the connections, so each part describes the server that
// answered last. It is not safe for concurrent use.
type State struct {
	config   Config
	settings *seal.Settings
	members  *Membership
	notices  []Notice

	// The server. Most of this comes from the connection checks (hello.go).
	server      server
	process     process
	clock       serverClock
	eviction    eviction
	replication replication
	replicas    replicas
	withheld    withheld
	rejection   error // why no vote counts on the current connection any more

	// Its seal and quarantine. Every check brings the seal to readSeal (readseal.go), which either accepts it into seal
	// or plans a newSeal. The field sealing tracks the Seal call, whose reply starts the quarantine, and a proof may
	// shorten that. Outside best effort and test mode, an acquire counts only if no newSeal is needed and seal.passed
	// is set.
	seal        lastSeal
	origin      origin // the origin that was read last; it may belong to another seal (originOf)
	originRead  string // the text from which origin was parsed
	newSeal     newSeal
	reason      reason
	sealing     sealing
	quarantine  quarantine
	inquiry     inquiry
	testModeErr error // why test mode refuses the node; never cleared
	leftEmpty   bool  // the last check found no seal, and planned none since the Locker was idle

	// Its failovers. Confirm updates these.
	confirmed    Confirmation // the last one
	naming       naming       // for a Sentinel group
	watched      watched      // for a Sentinel group
	address      address      // for an address
	shared       shared       // for an address
	predecessors predecessors // the masters that the current one has replaced
	term         term         // the epoch under which the server is the master
}

// NewState returns the state of a node of m that has not been contacted yet.
func NewState(m *Membership, c Config) *State {
	return &State{config: c, settings: &m.settings, members: m}
}

// keys describes the node's keys, for the advice on a refusal.
func (n *State) keys() diag.Keys { return n.settings.Keys(n.config.ClusterVotes > 0) }

// spec returns the settings that the node's seal should have.
func (n *State) spec() seal.Spec { return n.settings.SpecOfNode(n.config.DB, n.config.ClusterVotes) }

// sealCall returns a call of op with the keys of the node's seal, quarantine, term and origin filled in.
func (n *State) sealCall(op backend.Op) backend.Call {
	return n.settings.Call(op, n.config.Kind.HasTerms())
}

// runID returns the run_id of the server that the node was last connected to.
func (n *State) runID() string { return n.server.facts.RunID }

// serverID is [ServerID] for that server.
func (n *State) serverID() string { return ServerID(&n.server.facts) }
