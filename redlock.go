// Package redlock is a distributed lock on Redis or Valkey that implements the Redlock algorithm.
//
//	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379"}) // the client that you already have
//	locker, err := redlock.New([]redlock.Node{redlock.Client(rdb)})
//	if err != nil {
//		return err
//	}
//	defer locker.Close()
//
//	return locker.Do(ctx, "invoice:42", func(ctx context.Context) error { // waits for the lock
//		return send(ctx) // one process at a time; ctx is cancelled if the lock is lost
//	})
//
// [Locker.Acquire] and [Locker.TryAcquire] return the held lock as a [Lease], which you release yourself.
// A service ends with [Locker.Shutdown], so that its locks pass to another process at once.
//
// # How it works
//
// An acquire sends SET NX PX to all nodes at once. It succeeds if a quorum (a majority) grants the lock within
// its validity: the TTL, less the time since the first byte was sent, less the clock drift. The lease is renewed
// automatically every third of the TTL, so you do not need a long TTL. A release is a compare-and-delete on every
// node, and wakes a waiter.
//
// # Deployments
//
// One node is enough; three independent nodes survive the failure of one. A [Node] is a plain server ([Client],
// [Master]), a [Sentinel] group, a vote on a Redis [Cluster], or a managed primary ([Endpoint]). [ParseNodes]
// makes nodes from URLs, and [FromEnv] makes a [Locker] from environment variables.
//
// # First start
//
// Each node has a seal, a key that shows whether the server has kept its data. A node that is new, restarted, was
// promoted or lost its data does not vote until every lease that it may have forgotten has expired. This
// quarantine lasts about 12 s by default, and up to 24 s with Sentinel, Cluster or Endpoint. So on new
// servers Do and Acquire wait at first, and TryAcquire fails. To skip that wait, run "redlock init" or
// [Locker.Init] once, before the first lock (not at every start). In tests use [WithUnsafeTestMode].
//
// # Guarantee and assumptions
//
// Two holders of a lock never overlap, unless both are readers. A hold lasts from the return of the acquire until
// Release is called, [Lease.Context] is done or [Lease.Until] is reached, whichever is first. A minority of the
// nodes may be down, hung, slow or cut off, or lose its data. The guarantee assumes that:
//
//   - clocks run at the same rate within the [Drift], 1 % by default, and do not jump forward;
//   - all clients use the same list of nodes, key prefix and max TTL;
//   - a server that lost data shows it, and nobody else deletes the lock's keys.
//
// # Features
//
//   - Fencing tokens: [WithFencing], and package fence for the resource that checks them.
//   - Leader election: package election.
//   - Read/write locks: [Locker.AcquireShared]. Semaphores: [NewSemaphore].
//   - FIFO (fair) locks: [WithFair]. Reentrant locks: [WithReentry].
//   - Multi-lock (several locks at once, all or none): [Locker.AcquireAll].
//   - Jobs that run once per period: [WithOncePer].
//   - Tickets, which pass a held lock to another process: [Lease.Ticket].
//   - In-memory nodes with fault injection, for your tests: package redlocktest.
//
// # Limits
//
// A lease is not a mutex: code that continues after its context is done may overlap with the next holder. A
// paused process can still write late, and no lock prevents that: reject stale writes with a fencing token. No
// lock is granted without a quorum. docs/safety.md lists all assumptions and limits.
package redlock

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/carry"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/events"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// Locker acquires locks on one set of nodes. Make it once, like a database handle, with [New] or [FromEnv]. It is
// safe for concurrent use. It connects on the first call, and keeps one connection to each server until Close,
// which all its callers share.
type Locker struct {
	settings      settings
	rules         protocol.Rules
	waiting       activity     // callers without a lease yet
	nodeBackAt    atomic.Int64 // when a node came back last, on the monotonic clock
	renewalFailed atomic.Bool  // since then
	nodes         *nodeset.Set
	sched         *schedule.Scheduler[*owner]
	lines         *waiters.Lines[*owner, *lockSettings]
	leftovers     fencing.Leftovers // of the fences that leases had
	subscriptions *waiters.Subscriptions
	lists         nodeset.Lists
	log           *events.Log
	events        *events.Dispatcher
	token         func() string
	timers        sync.Pool // of *time.Timer
	signals       sync.Pool // of chan struct{}

	admissions activity      // calls that may have to take back what they wrote; Close waits, so that this is still sent
	releases   activity      // Release and Ticket calls whose nodes or hooks have not finished
	stopping   chan struct{} // closed once Shutdown or Close has begun
	shutDown   atomic.Bool   // Shutdown has begun
	stopOnce   sync.Once
	closing    sync.Once
	unreleased []string // the locks that were held at Close; written under closing
}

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
	l := &Locker{settings: set, rules: rules{set.drift}, token: token.Dated(set.clock), stopping: make(chan struct{})}
	l.sched = schedule.New[*owner](set.clock)
	l.log = events.NewLog(set.logger, set.clock)
	l.events = events.NewDispatcher(l.log)
	l.nodes = nodeset.New(sites(nodes), set.nodeSettings(len(nodes), l.sched.HasLeases), l.handleNodeEvent)
	l.subscriptions = waiters.NewSubscriptions(l.nodes)
	l.lines = waiters.NewLines[*owner, *lockSettings](l.subscriptions, set.queueCapacity)
	l.lists = nodeset.Lists{Set: l.nodes, Warn: l.log.Warn, OnMismatch: l.notifyOtherServers}
	return l, nil
}

// nodeSettings are the settings that concern the nodes.
func (s *settings) nodeSettings(n int, holds func() bool) nodeset.Settings {
	need, mode := rules{}.Majority(n), seal.Strict
	switch {
	case s.testMode:
		mode = seal.Test
	case s.bestEffort:
		mode = seal.BestEffort
	}
	return nodeset.Settings{
		Mode: mode, Prefix: s.prefix, Bucket: s.lock.bucket, MaxTTL: s.maxTTL, List: s.list, Timeout: s.nodeTimeout, Clock: s.clock, Failed: appendNode,
		Majority: need, Holds: holds, Carrier: carry.Carrier{},
		NoMajority: func(name string, granted int, nodes *multierror.Error) error {
			return &QuorumError{Name: name, N: n, Need: need, Granted: granted, Failed: n - granted, Nodes: nodes}
		},
		Missing: func(op string, n, granted, failed int, nodes *multierror.Error) error {
			return &QuorumError{Name: op, N: n, Need: n, Granted: granted, Failed: failed, Nodes: nodes, late: true}
		},
	}
}

const maxName = 512

// checkName keeps names to what every node, log and error can carry: long ones
// are refused, never hashed, so that a key can be found by its name.
func (l *Locker) checkName(name string) error {
	switch {
	case strings.HasPrefix(l.settings.prefix+name, backend.OwnKeys):
		return &ConfigError{"name", fmt.Sprintf("%.32q", name), "makes a key that begins with " + backend.OwnKeys +
			", which is where the lock keeps labels and seals; use another name or WithKeyPrefix"}
	case name == "":
		return &ConfigError{"name", `""`, "must not be empty"}
	case len(name) > maxName:
		return &ConfigError{"name", fmt.Sprintf("%.32q… (%d bytes)", name, len(name)),
			fmt.Sprintf("must be at most %d bytes; shorten it, or lock a digest of it", maxName)}
	case !isPrintable(name):
		return &ConfigError{"name", fmt.Sprintf("%q", name), "must be valid UTF-8 without control characters"}
	}
	return nil
}

// isPrintable says whether s is valid UTF-8 without control characters.
func isPrintable(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	for _, r := range s {
		if unicode.IsControl(r) {
			return false
		}
	}
	return true
}

// FromEnv returns a Locker configured by the environment variables that the redlock command reads, so that a
// service and its operators share one configuration:
//
//	REDLOCK_NODES               the nodes, separated by commas or line ends, in the syntax of ParseNodes
//	REDLOCK_PASSWORD            the password of the nodes that have none in their address
//	REDLOCK_SENTINEL_PASSWORD   the password of their sentinels
//	REDLOCK_PREFIX              WithKeyPrefix
//	REDLOCK_TTL                 WithTTL, for example 5s
//	REDLOCK_MAX_TTL             WithMaxTTL
//	REDLOCK_NODE_TIMEOUT        WithNodeTimeout
//	REDLOCK_LIST_VERSION        WithListVersion
//	REDLOCK_BEST_EFFORT         WithBestEffort, if true
//	REDLOCK_UNSAFE_TEST_MODE    WithUnsafeTestMode, if true, with a warning in the log
//
// REDLOCK_PASSWORD_FILE and REDLOCK_SENTINEL_PASSWORD_FILE name files that contain the passwords, and take
// precedence. Each new connection reads them again. An empty variable counts as unset. An option in opts
// overrides its variable. A REDLOCK_PREFIX that looks like an accident of a file or a template (quotes, a comment,
// a blank at one end, ${NAME}) is refused, since clients with different prefixes do not exclude each other.
//
// FromEnv does no network I/O. All bad values are reported together, each as a *[ConfigError] that names the
// variable and shows no password. A variable that looks misspelt is logged.
func FromEnv(opts ...Option) (*Locker, error) {
	vars := config.Of(os.Environ())
	nodes, err := envNodes(vars)
	own, more := envOptions(vars, opts)
	if err = errors.Join(err, more); err != nil {
		return nil, err
	}
	l, err := New(nodes, append(own, opts...)...)
	if err != nil {
		return nil, err
	}
	for _, text := range vars.Misspelt(envSettings) {
		l.settings.logger.Warn("redlock: " + text)
	}
	if on, _ := vars.Value(config.TestMode); on != "" && l.settings.testMode {
		l.settings.logger.Warn("redlock: " + config.TestModeWarning)
	}
	return l, nil
}

// envSettings are the flags whose variables count for a service, too.
var envSettings = []string{"nodes", config.Prefix, "ttl", "max-ttl", "node-timeout", "list-version", "best-effort", config.TestMode}

func envNodes(vars config.Variables) ([]Node, error) {
	name := config.Name("nodes")
	list, err := vars.Value("nodes")
	if err != nil {
		return nil, &ConfigError{name, "", err.Error()}
	}
	urls, err := vars.URLs(list)
	if err != nil {
		return nil, &ConfigError{"variables", "", err.Error()}
	}
	if len(urls) == 0 {
		rule := "lists no nodes; give one Redis server, as in localhost:6379, or three, of which any one may fail: redis1:6379,redis2:6379,redis3:6379"
		if vars[config.Kept] != "" {
			rule += "; " + config.WhyKept
		}
		return nil, &ConfigError{name, "", rule}
	}
	nodes, err := ParseNodes(urls...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return nodes, nil
}

// setsPrefix reports whether one of the options is WithKeyPrefix.
func setsPrefix(opts []Option) bool {
	const unset = "\x00" // no prefix may have a control character
	set := settings{prefix: unset}
	for _, o := range opts {
		if o != nil {
			o.applyLocker(&set)
		}
	}
	return set.prefix != unset
}

// envOptions are those whose variables are set. The prefix's variable is not read if given overrides it.
func envOptions(vars config.Variables, given []Option) (opts []Option, err error) {
	var errs []error
	for _, setting := range envSettings[1:] {
		if setting == config.Prefix && setsPrefix(given) {
			continue
		}
		text, err := vars.Value(setting)
		if text != "" && err == nil {
			var option Option
			if option, err = envOption(setting, text); option != nil {
				opts = append(opts, option)
			}
		}
		if odd, ok := errors.AsType[*config.PrefixError](err); ok && odd.IsUsable() {
			err = fmt.Errorf("%w, or if all clients use exactly this prefix, give WithKeyPrefix(%q)", err, odd.Value)
		}
		if err != nil {
			errs = append(errs, &ConfigError{config.Name(setting), "", err.Error()})
		}
	}
	return opts, errors.Join(errs...)
}

// envOption is what a variable says; nil for a default.
func envOption(setting, text string) (Option, error) {
	switch setting {
	case config.Prefix:
		return WithKeyPrefix(text), nil
	case "list-version":
		n, err := strconv.Atoi(text)
		if err != nil {
			return nil, fmt.Errorf("%q is not a whole number", text)
		}
		return WithListVersion(n), nil
	case "best-effort":
		return ifTrue(text, WithBestEffort())
	case config.TestMode:
		return ifTrue(text, WithUnsafeTestMode())
	}
	d, err := config.Duration(text)
	switch {
	case err != nil:
		return nil, err
	case setting == "ttl":
		return WithTTL(d), nil
	case setting == "max-ttl":
		return WithMaxTTL(d), nil
	case d == 0: // the node timeout's default, as for its flag
		return nil, nil //nolint:nilnil // as said above
	}
	return WithNodeTimeout(d), nil
}

// ifTrue returns the option of a variable that is on, and nil for one that is off.
func ifTrue(text string, option Option) (Option, error) {
	on, err := config.Bool(text)
	if !on {
		return nil, err
	}
	return option, nil
}
