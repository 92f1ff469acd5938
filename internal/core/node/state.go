package node

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// Kind says how a node's server is located.
type Kind uint8

// The kinds of nodes. For every kind but Plain, the current master must be confirmed regularly (failover.go).
const (
	Plain    Kind = iota // a single server at a fixed address
	Sentinel             // the master of a Sentinel group
	Endpoint             // the master behind an address that fails over
	Bucket               // one bucket of the locks on a Cluster, or a vote made up of such buckets
)

// Config is the immutable configuration of a node.
type Config struct {
	Kind            Kind
	Index           int // index of the node's vote
	SealIndex       int // index in the Deployment; equal to Index, except that each bucket of a Cluster has its own
	Votes           int // number of votes of the Cluster that this bucket belongs to; 0 for other kinds
	Name            string
	DB              int
	Deployment      *Deployment
	Timeout         time.Duration // the Locker's node timeout, after which a request is late
	Lag             time.Duration // how long a replaced master of this vote may continue to grant locks
	ConfirmationTTL time.Duration // the constant ConfirmationTTL, except in simulations
}

// IsGroup reports whether the node is a master outside a Cluster that may be replaced by one of its replicas.
func (c Config) IsGroup() bool { return c.Kind == Sentinel || c.Kind == Endpoint }

// State holds what is known about a node's server: its identity, whether its votes count, and the offset of its clock.
// Like its Pipeline, it is a state machine without goroutine or clock. The Voter's mutex guards it.
type State struct {
	Config
	Pipeline Pipeline

	// The seal that was read last.
	sealText    string
	sealReplid  string
	sealRead    clock.Instant // when the seal key was last read, present or not; zero if never
	sealSeen    clock.Instant // when this exact seal was first read
	sealAfter   clock.Instant // the last read before this seal appeared; zero if unknown
	sealPassed  bool          // the seal's quarantine is known to be over; evaluated once per seal and connection
	sealHasTime bool          // the seal has a timestamp, for which other clients may have to wait
	sealTerm    string        // the term that was stored with the seal
	recheckTerm bool          // the next check must compare the term again
	asked       time.Duration // monotonic time at which the reply now being read was requested

	needSeal bool          // a new seal must be written
	expect   string        // the text that the new seal replaces
	replid   string        // the replication ID for the new seal
	cause    origin        // what is known about the cause of the new seal's quarantine
	wantRead bool          // a quarantine was seen, and its remaining time must be read
	wantTerm bool          // the seal is valid, but its term or origin must be rewritten
	wantTime bool          // the seal is valid, but was dated in the future by a clock that was ahead
	sealing  bool          // a Seal call is in flight
	renewing bool          // the call in flight only refreshes a valid seal for other clients
	sealErr  error         // why the last Seal call failed
	sealWait time.Duration // the current backoff between Seal calls
	sealNext clock.Instant // earliest time of the next Seal call

	staleAfter clock.Instant // sealAfter of the seal that is to be replaced
	origin     origin        // the origin that was read last
	originRead string        // the text from which origin was parsed
	process    process
	inquiry    inquiry

	quarFrom clock.Instant // when the remaining quarantine was last read
	quarLen  time.Duration // the remaining quarantine at quarFrom

	facts     backend.Facts // from the latest connection check
	factsAt   clock.Instant // the local instant that corresponds to nodeTime
	haveFacts bool
	nodeTime  int64        // the node's TIME at factsAt in µs, corrected by later replies
	ahead     atomic.Int64 // the node's TIME minus our monotonic clock, in µs; 0 if unknown
	rtt       roundTrip

	lastTrip    time.Duration // how long the last batch took
	extendSlack time.Duration // 0 unless an extend was too slow for its deadline, and none has been quick since

	wakeOthers    bool // the other pipelines must be woken, to read their seals or to write one
	killRefused   error
	events        []Event // events for the Voter to report
	up            bool
	warned        bool // the Replaceable event has been emitted
	wasReplica    bool // the server is a promoted replica outside a Cluster, so its old master may still grant locks
	scriptsBypass bool // scripts can write even when min-replicas-to-write blocks plain commands

	evicts        bool // the server may evict keys
	evicted       bool // an eviction caused the current quarantine
	sealedByCount bool // the seal contains an eviction count

	testModeErr error // why test mode refuses the node
	sealIgnored bool  // the SealIgnored event has been emitted

	confirmedAt  clock.Instant // when the last successful confirmation of the master was requested
	Predecessors Predecessors  // the masters that the current one has replaced
	term         term          // the epoch under which the server is the master
}

// NewState returns the state of a node that has not been contacted yet.
func NewState(c Config) *State {
	n := &State{Config: c}
	n.Pipeline.n = n
	return n
}

// Spec returns the settings that the node's seal should have.
func (n *State) Spec() seal.Spec {
	s := n.Deployment.Spec(n.DB)
	s.Votes = n.Votes
	return s
}

// SealCall returns a call of op with the keys of the node's seal, quarantine, term and origin filled in.
func (n *State) SealCall(op backend.Op) backend.Call {
	d := n.Deployment
	return backend.Call{Op: op, SealKey: d.SealKey, QuarantineKey: d.QuarantineKey, TermKey: n.termKey(), OriginKey: d.originKey}
}

// RunID returns the run_id of the server that the node was last connected to.
func (n *State) RunID() string { return n.facts.RunID }

// ClockAhead returns the node's TIME minus our monotonic clock in µs, or 0 if that is unknown. It may be called without
// the Voter's mutex.
func (n *State) ClockAhead() int64 { return n.ahead.Load() }

// termKey returns the key of the term, or "" for a server that does not fail over.
func (n *State) termKey() string {
	if n.Lag == 0 {
		return ""
	}
	return n.Deployment.termKey
}
