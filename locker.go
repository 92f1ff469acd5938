package redlock

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/events"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// Locker acquires locks on one set of nodes. Create it once, like a database handle, with [New] or [FromEnv]. It is
// safe for concurrent use. It connects on the first call, and all its callers share one connection to each server until
// Close. Waiting for a lock takes a second connection, for Pub/Sub.
type Locker struct {
	carrier
	settings      settings
	rules         protocol.Rules
	waiting       activity     // acquire calls in progress
	nodeBackAt    atomic.Int64 // when a node last came back up, on the monotonic clock
	renewalFailed atomic.Bool  // a renewal has failed since nodeBackAt
	outage        *outage
	nodes         *nodeset.Set
	sched         *schedule.Scheduler[*leaseDriver]
	lines         *waiters.Lines[*leaseDriver, *lockSettings]
	blockages     waiters.Blockages
	subscriptions *waiters.Subscriptions
	lists         nodeset.Lists
	sweeper       marker.Sweeper
	log           *events.Log
	nodeLogs      []*events.NodeLog // by node
	events        *events.Dispatcher
	token         func() string // returns a new token; with a reused one, a late delete could free a later lease
	timers        sync.Pool     // of *time.Timer
	signals       sync.Pool     // of chan struct{}

	admissions activity      // calls that may have to undo their writes; Close waits for them, so that the undo is sent
	releases   activity      // Release and Ticket calls whose nodes or hooks have not finished
	stopping   chan struct{} // closed once Shutdown or Close has begun
	shutDown   atomic.Bool   // Shutdown has begun
	outOfTime  atomic.Bool   // a Shutdown has run out of time, so Close waits for no undo
	stopOnce   sync.Once
	closing    sync.Once
	unreleased []string // the locks that were still held at Close; written only inside closing.Do
}

// carrier lets the command reach the nodes and the commandAPI of a Locker, through nodeset.Of and nodeset.CommandAPIOf.
type carrier = nodeset.Carrier[commandAPI]

// New returns a Locker over the given nodes. A lock needs a quorum (a majority) of them. One node is enough;
// three survive the failure of one, and five the failure of two. New does no I/O. All bad arguments are reported
// together, each as a *[ConfigError].
func New(nodes []Node, opts ...Option) (*Locker, error) {
	set := defaults()
	for _, o := range opts {
		if o == nil {
			return nil, &ConfigError{"option", "nil", "leave it out"}
		}
		o.applyLocker(&set)
	}
	if err := errors.Join(checkNodes(nodes), set.complete()); err != nil {
		return nil, err
	}

	l := &Locker{settings: set, rules: rules{set.drift}, token: token.Dated(set.clock), outage: newOutage(), stopping: make(chan struct{})}
	l.sched = schedule.New[*leaseDriver](set.clock)
	l.log = events.NewLog(set.logger, set.clock)
	l.events = events.NewDispatcher(l.log)
	for _, n := range nodes {
		l.nodeLogs = append(l.nodeLogs, l.log.ForNode(n.dialer.Node()))
	}

	l.nodes = nodeset.New(sites(nodes), set.nodeSettings(len(nodes), l.sched.HasLeases), l.handleNodeEvent)
	l.carrier = nodeset.Carry(l.nodes, commandAPI{l})
	l.subscriptions = waiters.NewSubscriptions(l.nodes)
	l.lines = waiters.NewLines[*leaseDriver, *lockSettings](l.subscriptions, set.queueCapacity)
	l.sweeper.Set = l.nodes
	l.lists = nodeset.Lists{Set: l.nodes, Warn: l.log.Warn, OnMismatch: l.notifyOtherServers, HasCallers: func() bool { return l.waiting.open.Load() > 0 }}
	l.nodes.OnFailedRead = l.lists.RecordUse
	//mutant:TokenReused only := l.token(); l.token = func() string { return only }
	return l, nil
}

// nodeSettings returns the settings for a set of n nodes. holds reports whether the Locker holds any lease.
func (s *settings) nodeSettings(n int, holds func() bool) nodeset.Settings {
	need := rules{}.Majority(n)
	mode := seal.Strict
	switch {
	case s.testMode:
		mode = seal.Test
	case s.cacheMode:
		mode = seal.Cache
	case s.bestEffort:
		mode = seal.BestEffort
	}

	return nodeset.Settings{
		Mode: mode, Prefix: s.prefix, Bucket: s.lock.bucket, MaxTTL: s.maxTTL, List: s.list, Timeout: s.nodeTimeout, Clock: s.clock, Failed: appendNode,
		Majority: need, Holds: holds, Reader: diag.Reader{Redsync: s.lock.byValue != nil},
		NoMajority: func(name string, granted int, nodes *multierror.Error) error {
			return &QuorumError{Name: name, N: n, Need: need, Granted: granted, Failed: n - granted, Nodes: nodes}
		},
		Missing: func(op string, n, granted, failed int, nodes *multierror.Error) error {
			return &QuorumError{Name: op, N: n, Need: n, Granted: granted, Failed: failed, Nodes: nodes, late: true}
		},
	}
}
