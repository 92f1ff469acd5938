// Package redlock is a lock that lives on N independent Redis masters and is
// held by whoever wins a majority of them.
//
// # Model
//
// [New] makes a [Locker] over a list of nodes; [Locker.Acquire] and
// [Locker.TryAcquire] make a [Lease] on a name; [Locker.Do] runs a function
// under one. A lease is won by SET NX PX on all nodes at once, when a majority
// grants it within its validity: the TTL, less the time since the first byte
// was sent, less the drift that clocks may have. It is renewed every third of
// the TTL, and released by a compare-and-delete on every node.
//
// # Promise
//
// For each name the intervals from the return of an acquire to the first of
// Release's call, the end of Lease.Context and Lease.Until of any two holders
// do not overlap, while a minority of the nodes is dead, hung, slow, forgetful
// or cut off, as long as clocks run alike within the drift, all clients share
// one list of nodes, one N and one key prefix, and nobody else deletes the
// lock's keys. A node that restarted, was promoted or lost its data knows that
// it may have forgotten leases (the seal) and abstains until they have ended
// (quarantine).
//
// # Waiting
//
// Who waits does not poll. Callers of one Locker line up per name, and the first
// of them registers at one node, from where a release wakes the process that has
// waited for longest; a poll, at most a second later, is the safety net for a
// wake-up that was lost. [WithBackoff] sets the pause where no wake-up can come:
// after a round without quorum, after a split vote, and while no node can be
// listened to. A release with a next caller in the same Locker that asked for the
// same TTL, label and renewal hands the lease over without asking a node, at most
// eight times in a row.
//
// # More than a lock
//
// [WithFencing] gives each lease a number that rises from holder to holder, for the
// resource to check (package fence); [WithFair] keeps the order of callers in every
// process; [Locker.AcquireAll] holds several names as one lease, all or none;
// [Locker.AcquireShared] lets many read or one write; [NewSemaphore] lets n in;
// [WithReentry] lets a call that holds a name acquire it again. Package election
// keeps one process the leader, package redlocktest gives tests a Locker over nodes
// in memory, whose faults the test decides.
//
// # Limits
//
// A lease is not a mutex: code that goes on when its context is done may
// overlap with the next holder. No lock service can stop a process that was
// paused at the wrong moment. Where that must not happen, let the resource
// check; docs/safety.md says what is assumed and what is not promised.
package redlock

import (
	"context"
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

// Locker locks names on one set of nodes. It is made once, like a database
// handle, and is safe for concurrent use. It connects with the first call, and
// holds one connection per node (a few on slow links) and one goroutine for
// each, until Close.
type Locker struct {
	settings      settings
	rules         protocol.Rules
	waiting       atomic.Int64 // callers without a lease yet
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

	closing sync.Once
}

// New makes a Locker over the given nodes, of which a majority must answer for
// anything to be locked: three or five. It does no I/O. Bad arguments are
// reported all together, each as a *[ConfigError].
func New(which []Node, opts ...Option) (*Locker, error) {
	set := defaults()
	for _, o := range opts {
		if o == nil {
			return nil, &ConfigError{"option", "nil", "leave it out"}
		}
		o.applyLocker(&set)
	}
	if err := errors.Join(checkNodes(which), set.complete()); err != nil {
		return nil, err
	}
	l := &Locker{settings: set, rules: rules{set.drift}, token: token.Dated(set.clock)}
	l.sched = schedule.New[*owner](set.clock)
	l.log = events.NewLog(set.logger, set.clock)
	l.events = events.NewDispatcher(l.log)
	l.nodes = nodeset.New(sites(which), set.ofNodes(len(which)), l.noted)
	l.subscriptions = waiters.NewSubscriptions(l.nodes)
	l.lines = waiters.NewLines[*owner, *lockSettings](l.subscriptions, set.lock.bucket, retryAfter)
	l.lists = nodeset.Lists{Set: l.nodes, Warn: l.log.Warn, Tell: l.tellOtherServers}
	return l, nil
}

// Close ends the Locker: waiters get ErrClosed, the Context of every lease is
// done (LostClosed) and its renewal stops; keys are left to their TTL. What is
// on its way to nodes that answer is still sent. It waits for the pipelines, which
// takes at most a few node timeouts, and may be called more than once.
func (l *Locker) Close() error {
	l.closing.Do(func() {
		l.lists.Finish(l.settings.nodeTimeout)
		close(l.nodes.Closed)
		for _, e := range l.sched.Close() {
			o := e.Lease
			o.mu.Lock()
			n := o.end(LostClosed)
			o.mu.Unlock()
			o.apply(&n)
		}
		l.nodes.AwaitSeals(context.Background())
		l.subscriptions.Close()
		l.nodes.Unfollow()
		l.lists.Looks.Wait()
		l.nodes.HangUp()
		l.events.Close()
	})
	return nil
}

// ofNodes are the settings that concern the nodes.
func (s *settings) ofNodes(n int) nodeset.Settings {
	need, mode := rules{}.Majority(n), seal.Strict
	if s.bestEffort {
		mode = seal.BestEffort
	}
	return nodeset.Settings{
		Mode: mode, Prefix: s.prefix, MaxTTL: s.maxTTL, List: s.list, Timeout: s.nodeTimeout, Clock: s.clock, Failed: appendNode,
		Majority: need,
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
	case !printable(name):
		return &ConfigError{"name", fmt.Sprintf("%q", name), "must be valid UTF-8 without control characters"}
	}
	return nil
}

// printable says whether s is valid UTF-8 without control characters.
func printable(s string) bool {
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

// FromEnv makes a Locker of the variables that the command redlock reads, so that a service and
// its operators say REDLOCK_NODES once:
//
//	REDLOCK_NODES               the nodes, separated by commas, as ParseNodes takes them
//	REDLOCK_PASSWORD            of the nodes that have none in their address
//	REDLOCK_SENTINEL_PASSWORD   of their sentinels
//	REDLOCK_PREFIX              WithKeyPrefix
//	REDLOCK_TTL                 WithTTL, as 5s
//	REDLOCK_MAX_TTL             WithMaxTTL
//	REDLOCK_NODE_TIMEOUT        WithNodeTimeout
//	REDLOCK_LIST_VERSION        WithListVersion
//	REDLOCK_BEST_EFFORT         WithBestEffort, as true
//
// REDLOCK_PASSWORD_FILE and REDLOCK_SENTINEL_PASSWORD_FILE name files with the passwords, and come first. An
// empty variable is not set. An option that is given here comes before its variable.
//
// It does no network I/O. Everything that is wrong is reported together, each as a *[ConfigError]
// that names the variable, and no password is shown. A variable that looks misspelt is logged.
func FromEnv(opts ...Option) (*Locker, error) {
	vars := config.Of(os.Environ())
	nodes, err := envNodes(vars)
	own, more := envOptions(vars)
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
	return l, nil
}

// envSettings are the flags whose variables count for a service, too.
var envSettings = []string{"nodes", config.Prefix, "ttl", "max-ttl", "node-timeout", "list-version", "best-effort"}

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
		rule := "names no nodes; name one Redis, as in localhost:6379, or three, of which any one may fail: redis1:6379,redis2:6379,redis3:6379"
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

// envOptions are those whose variables are set.
func envOptions(vars config.Variables) (opts []Option, err error) {
	var errs []error
	for _, setting := range envSettings[1:] {
		text, err := vars.Value(setting)
		if text != "" && err == nil {
			var option Option
			if option, err = envOption(setting, text); option != nil {
				opts = append(opts, option)
			}
		}
		if _, quoted := errors.AsType[*config.QuotedError](err); quoted {
			err = fmt.Errorf("%w, or give WithKeyPrefix if they belong there", err)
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
			return nil, fmt.Errorf("%q is no whole number", text)
		}
		return WithListVersion(n), nil
	case "best-effort":
		on, err := config.Bool(text)
		if !on || err != nil {
			return nil, err
		}
		return WithBestEffort(), nil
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
