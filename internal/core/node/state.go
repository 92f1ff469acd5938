package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// State is what all pipelines to one server share: what it is, whether its votes
// count, and how its clock stands to ours. Like the pipelines it is a state machine
// without goroutine or clock; its shell guards it.
type State struct {
	Index      int
	Place      int // in the deployment: the index, but for a Cluster's buckets, of which a vote has many
	Votes      int // of the Cluster that the node is a bucket of, 0 for a server of its own
	Name       string
	db         int
	Deployment *Deployment
	Timeout    time.Duration // the Locker's node timeout: of a dial, of a batch
	Lag        time.Duration // how long a deposed server of this vote may go on granting
	Pipelines  []*Pipeline   // the first for as long as the node is in use, more on slow links

	// The seal that was read last, and whether its time has passed.
	sealText   string
	sealReplid string
	sealRead   clock.Instant // when any was read last, or its absence; zero: never yet
	sealSeen   clock.Instant // when this very seal was first read
	sealAfter  clock.Instant // …and when something else stood there last; zero: not known
	sealPassed bool          // compared once per seal and connection
	sealYoung  bool          // …and it names a time that others may have to wait for
	sealTerm   string        // what stood beside it…
	termNew    bool          // …is to be compared anew
	Asked      time.Duration // of our monotonic clock: when it was asked for what is read now

	NeedSeal bool   // a seal is to be written…
	expect   string // …over this one…
	replid   string // …for this replid
	wantLook bool   // a quarantine was seen, and nobody knows how much is left
	wantTerm bool   // the seal is good, and what stands beside it is not
	wantTime bool   // …and its time has not come yet, so it was written by a clock that was ahead
	sealing  bool   // a Seal call is out
	renewing bool   // …that only keeps a good seal good for others
	SealWhy  error  // the last one was refused, or its answer lost…
	sealWait time.Duration
	sealNext clock.Instant // …so the next one waits until then

	quarFrom clock.Instant // a quarantine of quarLen was seen then
	quarLen  time.Duration

	Facts    backend.Facts // of the newest connection check
	factsAt  clock.Instant // when it was sent
	haveFact bool
	nodeTime int64        // µs of the node's TIME at factsAt, corrected by later answers
	Ahead    atomic.Int64 // …and how far it is ahead of our monotonic clock; 0 = not known
	RTT      RoundTrip

	Open          int  // pipelines that serve
	AskedLast     bool // the others have to look again: they may be sealed now, or are to be asked
	killRefused   error
	Notes         []Note // what happened, for the shell to log and tell
	up            bool
	answeredAt    time.Duration // when any pipeline had its last answer
	usedAt        time.Duration // …as used saw it last
	warned        bool          // there is a Note that it is Replaceable
	wasReplica    bool          // it was one, and nobody said whose: the old master may go on granting
	scriptsBypass bool          // it lets scripts write that plain commands may not

	evicts        bool // it may delete keys to make room…
	evicted       bool // …and did
	sealedByCount bool // …or might when it was sealed

	Group    bool          // the master of a Sentinel group
	Endpoint bool          // …that has no sentinels but an address (endpoint.go)
	Heard    clock.Instant // …when they were asked of whom a majority named it last
	drops    int           // …how often all connections were to be dropped

	Before Predecessors // whom the master of a Sentinel group or a Cluster replaced
	term   term         // …and under which epoch it has the vote
}

// Note is a node that went down or came back, or that there is something to say of.
type Note struct {
	Up          bool
	Replaceable bool // it is a master that may be replaced and go on granting: nobody said what stops it then
	Seal        bool // it refused its seal, for Err
	Old         bool // the master that it replaced is to be asked
	Err         error
}

// NewState is a node of which nothing is known yet.
func NewState(index int, name string, db int, d *Deployment, timeout time.Duration) *State {
	n := &State{Index: index, Place: index, Name: name, db: db, Deployment: d, Timeout: timeout}
	n.Pipelines = []*Pipeline{{N: n}}
	return n
}

// Quarantine is how long the node abstains once it may have forgotten: the
// Locker's Q, and the time for which a deposed master of this vote may go on
// granting (hazard H12).
func (n *State) Quarantine() time.Duration {
	return n.Deployment.Quarantine + n.GoesOn()
}

// GoesOn is how long the server that this one may have replaced may go on granting. Of a
// master by itself that was a replica nobody has said that it would ever be promoted.
func (n *State) GoesOn() time.Duration {
	if n.wasReplica && n.Lag == 0 {
		return DeposedFor
	}
	return n.Lag
}

// mayHaveReplaced says that the vote's server may have replaced one that goes on granting. No
// extend counts while it is in quarantine, unless the old one has said that it is no
// master any more (predecessor.go): the other votes have to carry the lease.
func (n *State) mayHaveReplaced() bool { return n.GoesOn() > 0 }

// Spec is the seal that the node should bear.
func (n *State) Spec() seal.Spec {
	s := n.Deployment.Spec(n.db)
	s.Votes = n.Votes
	return s
}

// Drop ends all connections, those too that are being begun.
func (n *State) Drop() {
	n.drops++
	for _, l := range n.Pipelines {
		if l.Phase == PhaseOpen {
			l.HangUp = true
		}
	}
}

// Greets says that the node is met for the first time, or anew after a break.
func (n *State) Greets() bool {
	return slices.ContainsFunc(n.Pipelines, func(l *Pipeline) bool {
		begins := l.Phase == phaseCold && (len(l.Queue) > 0 || l.probe)
		return (begins || l.Phase == phaseDialing || l.Phase == phaseGreeting) && l.backoff == 0
	})
}

// About is a call that is about the node's seal.
func (n *State) About(op backend.Op) backend.Call {
	return backend.Call{Op: op, SealKey: n.Deployment.SealKey, QuarantineKey: n.Deployment.QuarantineKey, TermKey: n.termKey()}
}
