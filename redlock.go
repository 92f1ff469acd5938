// Package redlock provides distributed locks on Redis or Valkey, using the Redlock algorithm.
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
// [Locker.Do] releases the lock when the function returns. [Locker.Acquire] and [Locker.TryAcquire] return the held
// lock as a [Lease], which you release yourself. Call [Locker.Shutdown] when a service stops, so that other processes
// can acquire its locks at once.
//
// # How it works
//
// An acquire sends SET NX PX to all nodes at once, and succeeds if a quorum (a majority) grants the lock in time. The
// lease is valid for the TTL, counted from before the request, minus an allowance for clock drift. It is renewed
// automatically every third of the TTL, so a long job does not need a long TTL. A release is a compare-and-delete on
// every node, and wakes the next waiter.
//
// # Deployments
//
// One node is enough; three independent nodes survive the failure of one. A [Node] is a plain server ([Client],
// [Master]), a [Sentinel] group, one of the votes on a Redis [Cluster], or a managed primary ([Endpoint]). [ParseNodes]
// creates nodes from URLs, and [FromEnv] creates a [Locker] from environment variables.
//
// # First start
//
// Each node has a seal, a key that shows whether the server has kept its data. A node that is new, restarted, was
// promoted or lost its data does not vote until every lease that it may have lost has expired. This quarantine lasts
// about 12 s by default, and up to 24 s with Sentinel, Cluster or Endpoint. On new servers, Do and Acquire therefore
// wait at first, and TryAcquire fails. To skip that wait, run "redlock init" or [Locker.Init] once, before the first
// lock (not at every start). In tests use [WithUnsafeTestMode].
//
// # Guarantee and assumptions
//
// Two leases of one lock never overlap, unless both are read locks. A lease lasts from the return of the acquire until
// Release is called, [Lease.Context] is done or [Lease.Until] is reached, whichever comes first. Locks are still
// granted while a minority of the nodes is down, hung, slow or cut off, or has lost its data. The guarantee assumes that:
//
//   - clocks run at the same rate within the [Drift], 1 % by default, and no server's clock jumps forward;
//   - all clients use the same nodes, database, key prefix and max TTL;
//   - data loss is detectable, as it is after a restart or a flush, but not after a VM is resumed from a snapshot;
//   - nobody else deletes, renames or expires the lock's keys;
//   - a master that was replaced stops granting locks (see [Sentinel], [Cluster] and [Endpoint]).
//
// # Features
//
//   - Fencing tokens: [WithFencing], and package [github.com/redlock-go/redlock/fence] to check them at the resource.
//   - Leader election: package [github.com/redlock-go/redlock/election].
//   - Read/write locks: [Locker.AcquireShared]. Semaphores: [NewSemaphore].
//   - FIFO (fair) locks: [WithFair]. Reentrant locks: [WithReentry].
//   - Multi-lock (several locks at once, all or none): [Locker.AcquireAll].
//   - Jobs that run once per period or per tick of a schedule: [WithOncePer], [WithSchedule].
//   - Tickets, which pass a held lock to another process: [Lease.Ticket].
//   - In-memory nodes with fault injection, for your tests: package [github.com/redlock-go/redlock/redlocktest].
//
// # Limits
//
// A lease is not a mutex: code that continues after its context is done may overlap with the next holder. A paused
// process can still write late, and no lock prevents that: reject stale writes with a fencing token. No lock is granted
// without a quorum. In the repository, docs/how-it-works.md explains these limits, and docs/design/safety.md has the
// exact promises and assumptions.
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

// Locker acquires locks on one set of nodes. Create it once, like a database handle, with [New] or [FromEnv]. It is
// safe for concurrent use. It connects on the first call, and all its callers share one connection to each server until
// Close. Waiting for a lock takes a second connection, for Pub/Sub.
type Locker struct {
	settings      settings
	rules         protocol.Rules
	waiting       activity     // acquire calls in progress
	nodeBackAt    atomic.Int64 // when a node last came back up, on the monotonic clock
	renewalFailed atomic.Bool  // a renewal has failed since nodeBackAt
	nodes         *nodeset.Set
	sched         *schedule.Scheduler[*owner]
	lines         *waiters.Lines[*owner, *lockSettings]
	leftovers     fencing.Leftovers // fencing tokens that released leases had reserved but not used
	subscriptions *waiters.Subscriptions
	lists         nodeset.Lists
	log           *events.Log
	events        *events.Dispatcher
	token         func() string
	timers        sync.Pool // of *time.Timer
	signals       sync.Pool // of chan struct{}

	admissions activity      // calls that may have to undo their writes; Close waits for them, so that the undo is sent
	releases   activity      // Release and Ticket calls whose nodes or hooks have not finished
	stopping   chan struct{} // closed once Shutdown or Close has begun
	shutDown   atomic.Bool   // Shutdown has begun
	stopOnce   sync.Once
	closing    sync.Once
	unreleased []string // the locks that were still held at Close; written only inside closing.Do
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
	//mutant:TokenReused only := l.token(); l.token = func() string { return only }
	return l, nil
}

// nodeSettings returns the settings for a set of n nodes. holds reports whether the Locker holds any lease.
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

// checkName rejects a lock name that cannot safely appear in keys, logs and errors. A long name is rejected rather than
// hashed, so that an operator can always find a key by the lock's name.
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

// isPrintable reports whether s is valid UTF-8 without control characters.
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
//	REDLOCK_NODES               the nodes, separated by commas or newlines, in the syntax of ParseNodes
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
// precedence. Each new connection reads them again. An empty variable counts as unset. An option in opts overrides its
// variable.
//
// Clients with different prefixes do not exclude each other, so FromEnv reads the nodes' seals if REDLOCK_PREFIX is in
// doubt. A value that looks like a mistake in an env file or a template (a comment, a leading or trailing space,
// ${NAME}) is refused unless a node is sealed for it, and one in quotes always. An empty value is refused if the nodes
// are sealed for the prefix "" and not for the default, since the redlock command then uses "".
//
// FromEnv does no other network I/O. All bad values are reported together, each as a *[ConfigError] that names the
// variable and shows no password. A variable that looks misspelt is logged.
func FromEnv(opts ...Option) (*Locker, error) {
	vars := config.Of(os.Environ())
	nodes, err := envNodes(vars)
	own, more := envOptions(vars, opts)
	var l *Locker
	if err = errors.Join(err, more); err == nil {
		l, err = New(nodes, append(own, opts...)...)
	}
	if !setsPrefix(opts) {
		if refusal := checkEnvPrefix(vars, nodes, l); refusal != nil {
			err = errors.Join(err, refusal)
		}
	}
	if err != nil {
		if l != nil {
			_ = l.Close()
		}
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

// checkEnvPrefix lets the seals decide about a REDLOCK_PREFIX that is in doubt. l is nil if other settings are invalid.
// An empty variable never selects "": a replica that starts later may find other seals, and choose differently.
func checkEnvPrefix(vars config.Variables, nodes []Node, l *Locker) error {
	useOf := func(prefix string) nodeset.PrefixUse {
		if l == nil || l.settings.testMode {
			return nodeset.PrefixUse{}
		}
		set := l.nodes.Settings
		set.Prefix = prefix
		return nodeset.ReadPrefixUse(sites(nodes), set)
	}
	name := config.Name(config.Prefix)
	if odd := vars.OddPrefix(); odd != nil {
		var use nodeset.PrefixUse
		if !odd.IsQuoted() { // no release of FromEnv accepted that, so no program needs the I/O
			use = useOf(odd.Value)
		}
		if use.Sealed {
			return nil
		}
		return errors.Join(&ConfigError{name, "", fmt.Sprintf("%v, or if all clients use exactly this prefix, give WithKeyPrefix(%q)", odd, odd.Value)}, use.Err)
	}
	if !vars.HasEmptyPrefix() || !useOf("").Alike {
		return nil
	}
	const advice = `to share the locks without a prefix, give WithKeyPrefix(""); otherwise unset the variable`
	if use := useOf(defaultPrefix); !use.Sealed && use.Err == nil {
		return &ConfigError{name, "", fmt.Sprintf(`is empty, and the nodes are sealed for the prefix "" but not for %q; %s`, defaultPrefix, advice)}
	}
	l.settings.logger.Warn(fmt.Sprintf(`redlock: %s is empty, which means %q, but the nodes are sealed for the prefix "" too; %s`, name, defaultPrefix, advice))
	return nil
}

// envSettings are the flags of the redlock command whose variables FromEnv reads. "nodes" must come first.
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

// envOptions returns an option for each variable that is set. REDLOCK_PREFIX is not read if given has WithKeyPrefix.
func envOptions(vars config.Variables, given []Option) (opts []Option, err error) {
	var errs []error
	for _, setting := range envSettings[1:] {
		if setting == config.Prefix && setsPrefix(given) {
			continue
		}
		text, err := vars.Value(setting)
		if setting == config.Prefix && vars.OddPrefix() != nil {
			err = nil // checkEnvPrefix decides
		}
		if text != "" && err == nil {
			var option Option
			if option, err = envOption(setting, text); option != nil {
				opts = append(opts, option)
			}
		}
		if err != nil {
			errs = append(errs, &ConfigError{config.Name(setting), "", err.Error()})
		}
	}
	return opts, errors.Join(errs...)
}

// envOption parses the value of a variable. It returns a nil Option if the value selects the default.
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
	case d == 0: // selects the default node timeout, as --node-timeout 0 does
		return nil, nil //nolint:nilnil // as said above
	}
	return WithNodeTimeout(d), nil
}

// ifTrue parses text as a boolean, and returns option if it is true and nil otherwise.
func ifTrue(text string, option Option) (Option, error) {
	on, err := config.Bool(text)
	if !on {
		return nil, err
	}
	return option, nil
}
