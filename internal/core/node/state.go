package node

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// Kind is how a vote's server is found.
type Kind uint8

// The kinds of nodes. Of all but a Plain one somebody else has to confirm which server has the vote.
const (
	Plain    Kind = iota // a server at an address of its own
	Sentinel             // the master of a Sentinel group
	Endpoint             // the master that an address leads to, which fails over
	Bucket               // a part of the names on a Cluster, or a vote that consists of such parts
)

// Config is what a node is made with. It never changes.
type Config struct {
	Kind            Kind
	Index           int // of its vote
	SealIndex       int // in the deployment: the index, but for a Cluster's buckets, of which a vote has many
	Votes           int // of the Cluster that the node is a bucket of, 0 for other kinds
	Name            string
	DB              int
	Deployment      *Deployment
	Timeout         time.Duration // the Locker's node timeout: of one request
	Lag             time.Duration // how long a deposed server of this vote may go on granting
	ConfirmationTTL time.Duration // how long a confirmation of its server lasts: the constant, but in simulations
}

// IsGroup reports whether the node is one master that may be replaced by its replica, outside a Cluster.
func (c Config) IsGroup() bool { return c.Kind == Sentinel || c.Kind == Endpoint }

// State is what is known of a node's server: what it is, whether its votes count, and how its clock stands to ours.
// Like its Pipeline it is a state machine without goroutine or clock, which a Voter guards.
type State struct {
	Config
	Pipeline Pipeline

	// The seal that was read last, and whether its time has passed.
	sealText    string
	sealReplid  string
	sealRead    clock.Instant // when any was read last, or its absence; zero: never yet
	sealSeen    clock.Instant // when this very seal was first read
	sealAfter   clock.Instant // …and when something else stood there last; zero: not known
	sealPassed  bool          // compared once per seal and connection
	sealHasTime bool          // …and it names a time that others may have to wait for
	sealTerm    string        // what stood beside it…
	recheckTerm bool          // …is to be compared anew
	asked       time.Duration // of our monotonic clock: when it was asked for what is read now

	needSeal bool   // a seal is to be written…
	expect   string // …over this one…
	replid   string // …for this replid
	cause    origin // …with what is known of its quarantine
	wantRead bool   // a quarantine was seen, and nobody knows how much is left
	wantTerm bool   // the seal is good, and what stands beside it is not
	wantTime bool   // …and its time has not come yet, so it was written by a clock that was ahead
	sealing  bool   // a Seal call is out
	renewing bool   // …that only keeps a good seal good for others
	sealErr  error  // the last one was refused, or its answer lost…
	sealWait time.Duration
	sealNext clock.Instant // …so the next one waits until then

	staleAfter clock.Instant // sealAfter, of the seal that is to be replaced
	origin     origin        // as it was read last
	originRead string        // …and its text
	process    process
	inquiry    inquiry

	quarFrom clock.Instant // a quarantine of quarLen was seen then
	quarLen  time.Duration

	facts     backend.Facts // of the newest connection check
	factsAt   clock.Instant // when it was sent
	haveFacts bool
	nodeTime  int64        // µs of the node's TIME at factsAt, corrected by later answers
	ahead     atomic.Int64 // …and how far it is ahead of our monotonic clock; 0 = not known
	rtt       roundTrip

	wakeOthers    bool // the others have to look again: they may be sealed now, or are to be asked
	killRefused   error
	events        []Event // what happened, for the shell to log and tell
	up            bool
	warned        bool // there is a Note that it is Replaceable
	wasReplica    bool // it was one, and nobody said whose: the old master may go on granting
	scriptsBypass bool // it lets scripts write that plain commands may not

	evicts        bool // it may delete keys to make room…
	evicted       bool // …and did
	sealedByCount bool // …or might when it was sealed

	testModeErr error // why the test mode refuses it
	sealIgnored bool  // there is a Note that the test mode has PassedOver its seal

	confirmedAt  clock.Instant // when those were asked of whom a majority named this server last
	Predecessors Predecessors  // whom the master of a Sentinel group or a Cluster replaced
	term         term          // …and under which epoch it has the vote
}

// Event is a node that went down or came back, or that there is something to say of.
type Event struct {
	Up           bool
	Replaceable  bool // it is a master that may be replaced and go on granting: nobody said what stops it then
	SealRefused  bool // it refused its seal, for Err
	SealIgnored  bool // it has another client's seal, which the test mode does not heed
	Moved        bool // another server is its master now
	AskOldMaster bool // the master that it replaced is to be asked
	Err          error
}

// NewState is a node of which nothing is known yet.
func NewState(c Config) *State {
	n := &State{Config: c}
	n.Pipeline.n = n
	return n
}

// TakeEvents returns what has happened to the node since the last call, and whether the other nodes have to look again.
func (n *State) TakeEvents() (events []Event, asked bool) {
	events, asked = n.events, n.wakeOthers
	n.events, n.wakeOthers = nil, false
	return events, asked
}

// Quarantine is how long the node abstains once it may have forgotten: the
// Locker's Q, and the time for which a deposed master of this vote may go on
// granting (hazard H12).
func (n *State) Quarantine() time.Duration {
	return n.Deployment.Quarantine + n.PredecessorLag()
}

// PredecessorLag is how long the server that this one may have replaced may go on granting. Of a
// master by itself that was a replica nobody has said that it would ever be promoted.
func (n *State) PredecessorLag() time.Duration {
	if n.wasReplica && n.Lag == 0 {
		return DeposedFor
	}
	return n.Lag
}

// mayHaveReplaced says that the vote's server may have replaced one that goes on granting. No
// extend counts while it is in quarantine, unless the old one has said that it is no
// master any more (predecessor.go): the other votes have to carry the lease.
func (n *State) mayHaveReplaced() bool { return n.PredecessorLag() > 0 }

// Spec is the seal that the node should bear.
func (n *State) Spec() seal.Spec {
	s := n.Deployment.Spec(n.DB)
	s.Votes = n.Votes
	return s
}

// SealCall is a call that is about the node's seal.
func (n *State) SealCall(op backend.Op) backend.Call {
	d := n.Deployment
	return backend.Call{Op: op, SealKey: d.SealKey, QuarantineKey: d.QuarantineKey, TermKey: n.termKey(), OriginKey: d.originKey}
}

// RunID returns the run_id of the server that the node was connected to last.
func (n *State) RunID() string { return n.facts.RunID }

// ClockAhead returns how far the node's clock is ahead of our monotonic one, in µs; 0 if that is not known. It needs no
// guard.
func (n *State) ClockAhead() int64 { return n.ahead.Load() }

// termKey is where the term stands; "" on a server that nobody replaces.
func (n *State) termKey() string {
	if n.Lag == 0 {
		return ""
	}
	return n.Deployment.termKey
}
