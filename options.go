package redlock

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/token"
)

// To add an Option of the Locker, such as WithKeyPrefix:
//
//  1. Add a field to settings, and a With function that returns a lockerOption.
//  2. Set its default in defaults, and validate it in settings.complete.
//  3. Add a row under "Options" in docs/reference.md.
//
// To add a LockOption of a call, such as WithMinHold:
//
//  1. Add a field to one group of lockSettings: leaseOptions, holdOptions, waitOptions or jobOptions.
//  2. In options_table.go, add a bit to optionSet and a row to optionTable, which says to which calls the option applies.
//     If a call refuses the option, give the reason in whyRefused.
//  3. Write a With function that returns a lockOption, which sets the field and adds the bit to lockSettings.given.
//  4. Set its default in defaults, and validate it in lockSettings.check. The call finds the value in request.opts.
//  5. In docs/reference.md add a row under "Options", and name the calls to which the option does not apply under "Calls
//     and options". Add an entry to effects in test/lock/options_test.go. TestLockOptions_ApplyAsTheManualsTableSays then
//     tries the option with every kind of call.
//
// A duration needs a checked range or clock.Bound, and a row in test/durations. A checked range gets a row in docs/limits.md.
//
// For an environment variable, also extend envSettings and envOption in options_env.go. Flags are in
// internal/cli/grammar.go.

// Forever makes [WithWait] wait until the context is done, and lifts the limit of [WithMaxHold]. It is the default of
// both. Any other duration of more than a hundred years counts as a hundred, unless it is refused.
const Forever = time.Duration(math.MaxInt64)

const (
	defaultTTL    = 10 * time.Second
	defaultPrefix = config.DefaultPrefix

	usualNodeTimeout = 250 * time.Millisecond // the default node timeout, unless TTL/10 is less
)

// Option configures a Locker in [New]. Every [LockOption] is an Option too, and then sets the default for all
// calls.
type Option interface{ applyLocker(*settings) }

// LockOption configures one call. Passed to [New], it sets the default for all calls. Not every option applies to every
// call: a call that cannot provide what an option promises returns a *[ConfigError]. See "Calls and options" in
// docs/reference.md.
type LockOption interface {
	Option
	applyLock(*lockSettings)
}

type lockerOption func(*settings)

func (f lockerOption) applyLocker(s *settings) { f(s) }

type lockOption func(*lockSettings)

func (f lockOption) applyLocker(s *settings)   { f(&s.lock) }
func (f lockOption) applyLock(s *lockSettings) { f(s) }

// settings is the configuration of a Locker. lock has the defaults for its calls.
type settings struct {
	maxTTL        time.Duration
	nodeTimeout   time.Duration
	drift         Drift
	clock         Clock
	prefix        string
	hooks         hookSets
	logger        *slog.Logger
	bestEffort    bool
	cacheMode     bool
	testMode      bool
	list          int    // the list version
	group         string // the group name, for Shard
	queueCapacity int    // the number of places in a lock's queue
	lock          lockSettings
}

// lockSettings is the configuration of one call. The top of this file lists the steps for adding an option.
type lockSettings struct {
	leaseOptions
	holdOptions
	waitOptions
	jobOptions
	backoff Backoff   // the delay between the attempts of any step that is retried
	given   optionSet // the options that were passed to the call, as opposed to the Locker's defaults
	err     error     // a bad argument of an option; check returns it
}

// leaseOptions determine the lease that is requested from the nodes. A lease is handed over only to a waiter with equal
// leaseOptions, so all fields must be comparable.
type leaseOptions struct {
	ttl     time.Duration
	label   string
	bucket  string // where the keys have copies on a Cluster; "" for none
	renew   bool
	fencing bool

	crashPause time.Duration  // 0 for none
	byValue    *token.ByValue // set only by package redsync
}

// holdOptions limit how long a lock is held. After a hand-over, those of the new holder apply.
type holdOptions struct {
	maxHold time.Duration // 0 for none
	minHold time.Duration
}

// waitOptions determine what a call does if the lock is held, or no quorum votes.
type waitOptions struct {
	wait    time.Duration
	fair    bool
	asking  bool
	reentry bool
	standby bool

	holderWait holderWait // if it is set, wait is Forever

	quorumWait    time.Duration
	hasQuorumWait bool // the call or the Locker was given one, so that 0 means 0

	scheduled *marker.Scheduled // set only by the integrations for schedulers
	due       *time.Time        // when such a scheduler was to start the job, if it knows
}

// jobOptions determine how often a job may run.
type jobOptions struct {
	period   time.Duration // of WithOncePer; 0 for none
	tick     time.Time     // zero for none
	schedule Schedule      // nil for none
	rerun    bool
}

// isJob reports whether the call is a job, whose runs are recorded on the nodes.
func (o *jobOptions) isJob() bool { return o.period > 0 || !o.tick.IsZero() || o.schedule != nil }

// WithMaxTTL sets the longest time for which a holder trusts one confirmation by the nodes, and so the longest outage
// that a lease survives. A longer TTL does not need it; see [WithTTL]. The default is 10 s.
//
// A higher max TTL has a price: every quarantine becomes as much longer (docs/quarantine.md#quarantine-lengths). With two
// minutes, a single Redis grants no locks for over two minutes after each restart. The max TTL is also part of the seal,
// so all clients of a deployment must use the same value, and only [Locker.Reseal] or [Locker.Reconfigure] changes it.
func WithMaxTTL(d time.Duration) Option {
	return lockerOption(func(s *settings) { s.maxTTL = d })
}

// WithNodeTimeout sets how long a call waits for a node to answer one request. It must be longer than the round trip.
// The default is a tenth of the Locker's TTL, at least 5 ms and at most 250 ms. Connecting takes several requests, each
// with this timeout, and a call waits for the connection. The timeout ends neither a connection nor an automatic
// renewal, so leases survive a slow server.
func WithNodeTimeout(d time.Duration) Option {
	return lockerOption(func(s *settings) { s.nodeTimeout = d })
}

// WithDrift sets the allowance for clock drift during one lease. The default is 1 % of the TTL plus 2 ms.
func WithDrift(d Drift) Option {
	d.Fixed = clock.Bound(d.Fixed)
	return lockerOption(func(s *settings) { s.drift = d })
}

// WithClock sets the clock. The default is the system clock.
func WithClock(c Clock) Option {
	return lockerOption(func(s *settings) { s.clock = c })
}

// WithKeyPrefix sets the text that precedes the name in a lock's key. The default is "lock:". All clients with
// one prefix in a database must agree on the nodes, the mode and the max TTL, so give unrelated programs different prefixes.
//
// To share locks with redsync or redislock, pass the prefix that their keys already have: for "certs/locks/NAME", pass
// "certs/locks/" and lock NAME. Keep "" for keys that have nothing in common, since package redsync uses that prefix too.
// On a Cluster, only package redsync takes their keys. See docs/redsync.md#choose-the-prefix.
func WithKeyPrefix(prefix string) Option {
	return lockerOption(func(s *settings) { s.prefix = prefix })
}

// WithHooks adds callbacks for metrics and traces. It may be given several times: all Hooks are then called, in the
// order of the options, and each AcquireDone gets the context that its own AcquireStart returned.
func WithHooks(h Hooks) Option {
	return lockerOption(func(s *settings) { s.hooks = append(s.hooks, h) })
}

// WithLogger sets the logger for warnings. The default is slog.Default(). Nothing is logged while all is healthy. A
// warning about the same problem, such as a node that is down, is logged at most once every 10 s.
func WithLogger(l *slog.Logger) Option {
	return lockerOption(func(s *settings) { s.logger = l })
}

// WithGroupName names this Locker's group of nodes for [Shard], which assigns locks to groups by the groups' names. All
// clients must give a group the same name, and keep it when the group's nodes change. To name a group that had no name,
// use the text that [Locker.GroupName] returns: no lock then moves to another group, so clients can be updated
// one at a time.
func WithGroupName(name string) Option {
	return lockerOption(func(s *settings) { s.group = name })
}

// WithBestEffort turns off the quarantine and the check for eviction. A node that restarted empty, was promoted
// or evicts keys votes at once, so two holders are possible after any of these. A server whose INFO does not
// identify it, such as Redis Cloud, votes too. The mode is part of the seal, so clients with and without the
// option cannot share a deployment. A server that evicts keys does not need it: see [WithCacheMode].
//
// After a restart, a failover or a flush, fencing tokens skip ahead, so that two holders get different ones. A resource
// that checks them thus needs no quarantine. After each such event, and on a new Redis, a lock must be taken at least
// 5 s before the next event; docs/service.md#not-waiting-for-a-quarantine has all conditions.
func WithBestEffort() Option {
	return lockerOption(func(s *settings) { s.bestEffort = true })
}

// WithUnsafeTestMode makes throw-away servers grant locks at once: a Redis that is new, restarted or flushed, or
// miniredis, also as a Cluster or behind minisentinel. Never use it in production, since two processes can hold one lock
// after a server has lost its data.
//
// The Locker needs no seal and writes none, so Lockers with different max TTLs can share a server, and [Locker.Init]
// has nothing to do. If a client without the option has just begun a quarantine on the server, the Locker ignores it
// and logs a warning. A Locker that recognises a server of a real deployment returns a *[ConfigError] from then on, but
// it can miss one (docs/testing.md). Reseal, Reconfigure and Retire always return that error. The option overrides
// [WithBestEffort] and [WithCacheMode].
func WithUnsafeTestMode() Option {
	return lockerOption(func(s *settings) { s.testMode = true })
}

// WithListVersion sets the version of the list of nodes, which is part of the seal: clients of an older list are
// refused once [Locker.Reconfigure] has moved the deployment to a newer one. The default is 0, a deployment's
// first list; the maximum is 1 000 000.
func WithListVersion(version int) Option {
	return lockerOption(func(s *settings) { s.list = version })
}

// WithTTL sets how long a lease lasts unless it is renewed. The TTL decides how soon the lock is free after its
// holder crashes, not how long the lock may be held. It must be from 10 ms to ten years, and is
// rounded up to whole milliseconds. The default is 10 s, or the max TTL if that is less.
//
// A TTL above the max TTL ([WithMaxTTL]) costs a second request, and each refused caller one more read. The acquire waits
// for the answer only with [WithoutRenewal] or [WithMinHold], and in Redeem.
// The keys get the whole TTL, and the holder refreshes them every third of the max TTL. [Lease.Until] and the Context
// never reach further than the max TTL beyond the last refresh, so an outage of about that length still ends the lease.
// Release it then, too: its keys stay until a Release reaches the nodes, or for the whole TTL if the process exits first.
// [Locker.Shutdown] gives them up to a max TTL.
func WithTTL(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.ttl = d
		s.given |= optTTL
	})
}

// WithWait limits how long Acquire waits. With 0, Acquire does not wait for a holder, like TryAcquire. The default is
// [Forever]: until the context is done. An outage counts against d. To limit only the wait for a holder, use
// [WithHolderWait] instead; the last of the two applies.
//
// The call may take a little longer than d. An attempt that is in progress is completed, which takes a node timeout if
// nodes hang. A split vote between simultaneous callers gets a node timeout and eight round trips to be resolved.
func WithWait(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.wait = d
		s.holderWait = holderWait{}
		s.given = s.given&^optHolderWait | optWait
	})
}

// WithBackoff sets the delay between a waiter's attempts when no wake-up can be expected: while the Locker cannot
// subscribe to any node or use the queue, and after a win that was of no use. For a waiter that has a place in the
// queue, the delay is limited to 667 ms. The default is [FullJitter] from 10 ms to 500 ms. It does not apply in an
// outage, in which the calls of a Locker take turns, at most 500 ms apart.
func WithBackoff(b Backoff) LockOption {
	return lockOption(func(s *lockSettings) {
		s.backoff = b
		s.given |= optBackoff
	})
}

// WithRenewal renews the lease automatically, every third of its TTL or of the max TTL, whichever is less, until it is
// released or lost, its max hold is reached or the Locker is closed. It is the default.
func WithRenewal() LockOption {
	return lockOption(func(s *lockSettings) {
		s.renew = true
		s.given |= optRenewal
	})
}

// WithoutRenewal turns automatic renewal off: the lease expires with its TTL unless [Lease.Extend] is called. A
// lease with a TTL above the max TTL is still refreshed until then, which does not lengthen it.
func WithoutRenewal() LockOption {
	return lockOption(func(s *lockSettings) {
		s.renew = false
		s.given |= optRenewal
	})
}

// WithFencing gives every lease a fencing token ([Lease.Fence]): a number that is higher than that of every earlier
// holder, so that the resource can reject stale writes. Fencing is off by default. It usually costs no extra round
// trip, and one if the nodes' counters differ. Each lock keeps its counter on the nodes for 10 TTLs, and at least for an
// hour and for the length of the quarantine.
//
// A node without the counter continues from its clock. So tokens increase as long as either the nodes keep their
// counters, or their clocks are off by less than (quarantine − 1 s) / 2. A node whose clock is more than a quarter of
// the quarantine away from the median of all nodes does not vote on a lease with fencing. If that leaves no quorum, the
// error matches [ErrClockSpread].
func WithFencing() LockOption {
	return lockOption(func(s *lockSettings) {
		s.fencing = true
		s.given |= optFencing
	})
}

// WithMaxHold cancels the lease's Context ([LostMaxHold]) and stops its renewal after d. The holder may still be
// working, so the key is left to expire unless the holder releases it. The default is [Forever]: no limit.
func WithMaxHold(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.maxHold = clock.Bound(d)
		s.given |= optMaxHold
		if d == Forever {
			s.maxHold = 0
		}
		if d <= 0 {
			s.err = errors.Join(s.err, &ConfigError{"max hold", d.String(), "must be above zero; leave the option out for no limit"})
		}
	})
}

// WithMinHold keeps the lock held until d after the acquire, even if it is released earlier, so that a short job
// does not run twice on hosts whose clocks differ. d is at most the TTL. The default is 0.
//
// With a TTL of d it is also the form of a lock that is left to expire, as the example shows: nothing stays on the
// servers once d is over.
//
// A try that waits for the nodes can outlast the min hold, and repeat the work. So such a try, also one with a
// [WithHolderWait] of 0, fails at once in an outage, unless [WithQuorumWait] is passed to that call.
//
// Nobody refreshes the keys after the release, so a restart can cut a min hold above the max TTL short. [WithOncePer] is
// made for long periods of a few named jobs.
func WithMinHold(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.minHold = d
		s.given |= optMinHold
	})
}

// WithLabel sets a text that [Locker.Inspect] shows for the holder, such as a host, a process or a job. The label
// may have at most 512 bytes. It is not secret, and has no influence on which caller acquires the lock.
func WithLabel(label string) LockOption {
	return lockOption(func(s *lockSettings) {
		s.label = label
		s.given |= optLabel
	})
}

// WithProcessLabel is [WithLabel] with this host's name and the process ID, as in "web-7 pid 12". It is not the default,
// since a label turns the acquire's plain SET into a script that writes a second key.
func WithProcessLabel() Option { return WithLabel(marker.ThisProcess()) }

// defaults returns the settings before any option is applied. settings.complete fills in the remaining defaults.
func defaults() settings {
	return settings{
		drift: Drift{Rate: 0.01, Fixed: 2 * time.Millisecond}, prefix: defaultPrefix, queueCapacity: defaultQueueCapacity,
		lock: lockSettings{
			leaseOptions: leaseOptions{ttl: defaultTTL, renew: true},
			waitOptions:  waitOptions{wait: Forever},
			backoff:      FullJitter(10*time.Millisecond, 500*time.Millisecond), // only pauses; they limit no round trip
		},
	}
}

// complete fills in the defaults that no option has replaced, and validates all settings.
func (s *settings) complete() error {
	errs := []error{s.lock.err}
	bad := func(what, value, rule string) { errs = append(errs, &ConfigError{what, value, rule}) }

	if s.maxTTL == 0 {
		s.maxTTL = defaultTTL
	}
	s.maxTTL = clock.CeilMillis(s.maxTTL)
	if s.maxTTL < seal.MinTTL || s.maxTTL > clock.Longest {
		bad("max TTL", s.maxTTL.String(), "must be from "+seal.MinTTL.String()+" to "+clock.Longest.String())
	}

	// Only the default TTL follows a short max TTL; one that was given makes long leases. From here on, given is to
	// show only the options of a call, so it is cleared.
	if s.lock.given&optTTL == 0 {
		s.lock.ttl = min(s.lock.ttl, s.maxTTL)
	}
	s.lock.given = 0

	if s.list < 0 || s.list > 1_000_000 {
		bad("list version", strconv.Itoa(s.list), "must be from 0 to 1000000; each move to another list of nodes needs a higher version")
	}
	if s.nodeTimeout == 0 {
		s.nodeTimeout = max(5*time.Millisecond, min(usualNodeTimeout, s.lock.ttl/10, s.maxTTL/10))
	}
	if s.nodeTimeout < time.Millisecond || s.nodeTimeout > time.Minute {
		bad("node timeout", s.nodeTimeout.String(), "must be from 1ms to 1m")
	}
	if !s.drift.isValid() {
		bad("drift", "", "the rate must be from 0 to below 0.5, the fixed part not below 0, and one of them above 0")
	}
	if s.cacheMode && s.bestEffort {
		bad("cache mode", "", "cannot be combined with best effort, which has no quarantine for a lost ledger; leave out "+
			diag.ForReader("WithCacheMode or WithBestEffort", "--cache-mode or --best-effort"))
	}

	if s.clock == nil {
		s.clock = clock.System()
	}
	if s.logger == nil {
		s.logger = slog.Default()
	}
	if !config.IsValidPrefix(s.prefix) {
		bad("key prefix", "", config.PrefixRule)
	}

	errs = append(errs, s.lock.check(s))
	return errors.Join(errs...)
}

// isValid reports whether both parts of d are in range, and allow for some drift.
func (d Drift) isValid() bool {
	rateInRange := d.Rate >= 0 && d.Rate < 0.5 // false for NaN
	return rateInRange && d.Fixed >= 0 && d != (Drift{})
}

// apply applies the options of a call, and checks the result.
func (opts *lockSettings) apply(given []LockOption, s *settings) error {
	if len(given) == 0 {
		return nil // New has checked the defaults
	}

	for _, opt := range given {
		if opt == nil {
			return &ConfigError{"option", "nil", "leave it out"}
		}
		opt.applyLock(opts)
	}
	return opts.check(s)
}

// check validates the settings of a call. It first rounds the TTL up, so that none is truncated to zero (hazard H26).
func (opts *lockSettings) check(s *settings) error {
	opts.ttl = clock.CeilMillis(opts.ttl)

	switch {
	case opts.err != nil:
		return opts.err
	case opts.ttl < seal.MinTTL:
		return &ConfigError{"TTL", opts.ttl.String(), "must be at least " + seal.MinTTL.String()}
	case opts.ttl > clock.Longest && opts.byValue == nil:
		return &ConfigError{"TTL", opts.ttl.String(), "must be at most ten years, " + clock.Longest.String() + "; a lease is renewed for as long as it is held"}
	case s.drift.of(opts.ttl) >= opts.ttl:
		return &ConfigError{"TTL", opts.ttl.String(), "must be longer than the allowance for clock drift, " + s.drift.of(opts.ttl).String()}
	case s.drift.of(s.maxTTL) >= s.maxTTL && s.maxTTL >= seal.MinTTL: // complete reports a max TTL below the minimum
		return &ConfigError{"max TTL", s.maxTTL.String(), "must be longer than the allowance for clock drift, " + s.drift.of(s.maxTTL).String()}
	case opts.wait < 0:
		return &ConfigError{"wait", opts.wait.String(), "must not be negative; 0 does not wait, and " + diag.ForReader("Forever", "a run without --wait") + " waits without a limit"}
	case opts.holderWait.limit < 0:
		return &ConfigError{"holder wait", opts.holderWait.limit.String(), "must not be negative; 0 does not wait for a holder"}
	case opts.quorumWait < 0:
		return &ConfigError{"quorum wait", opts.quorumWait.String(), "must not be negative; 0 does not wait for a quorum"}
	case opts.backoff == nil:
		return &ConfigError{"backoff", "nil", "give a function, FullJitter with both times above zero, or leave the option out"}
	case opts.minHold < 0 || opts.minHold > opts.ttl:
		return &ConfigError{"min hold", opts.minHold.String(), "must be from 0 to the TTL, " + opts.ttl.String() + "; raise the TTL for a longer one"}
	case opts.rerun && !opts.isJob():
		return &ConfigError{"rerun", "", "applies only to a job; add " + diag.ForReader("WithOncePer, WithTick or WithSchedule", "--schedule or --once-per")}
	case opts.fair && s.cacheMode:
		return &ConfigError{"fair", "", "is not for cache mode, since the server may evict the queue, and so its order; leave out " +
			diag.ForReader("WithFair", "--fair") + ", or use servers that do not evict"}
	case len(opts.bucket) > maxBucket || !diag.IsText(opts.bucket):
		return &ConfigError{"bucket", "", fmt.Sprintf("must be at most %d bytes of UTF-8 without control characters", maxBucket)}
	case len(opts.label) > 512 || !diag.IsText(opts.label):
		return &ConfigError{"label", "", "must be at most 512 bytes of UTF-8 without control characters"}
	}
	return nil
}

// pauseAfter returns the pause that the caller's Backoff chooses after the given attempt, and at least a millisecond.
func (opts *lockSettings) pauseAfter(attempt int) time.Duration {
	return max(clock.Bound(opts.backoff(attempt)), time.Millisecond)
}

// Backoff returns the delay after the given attempt has failed; the first attempt is 1. It must be safe for concurrent
// use, so derive the delay from attempt and keep no state. It may call the Locker's methods. It should return quickly,
// since the waiter keeps its place in the queue meanwhile.
type Backoff func(attempt int) time.Duration

// FullJitter returns a Backoff with a random delay between zero and a ceiling, so that callers that collided
// spread out. The ceiling starts at first and doubles with every attempt, up to most. Both must be above zero;
// otherwise FullJitter returns nil, which New and Acquire refuse.
func FullJitter(first, most time.Duration) Backoff {
	if first <= 0 || most <= 0 {
		return nil
	}

	most = clock.Bound(most)
	return func(attempt int) time.Duration {
		ceiling := most
		// The comparison uses most>>shift, since first<<shift could overflow.
		if shift := attempt - 1; shift < 32 && first <= most>>shift {
			ceiling = first << shift
		}
		return time.Duration(rand.Int64N(int64(ceiling) + 1))
	}
}

// WithFair makes the lock strictly FIFO (fair). Waiting processes always acquire a lock in the order of their arrival,
// but by default the callers of one Locker share a place in the queue, and hand the lease over among themselves. With
// WithFair each caller has its own place. Once a caller has joined the queue, which takes up to four round trips, it
// acquires the lock before any later caller with WithFair, in any process. The order of simultaneous callers is
// undefined. The queue is stored on the nodes, and survives the loss of a minority of them. A caller moves to the back
// if three of its attempts fail for a reason that affects only that caller, such as a TTL that is too short.
// The order does not survive every outage: if the lock is free when a quorum votes again, any waiter may acquire it first.
//
// A fair lease is never handed over, and a fair caller never overtakes a waiter. Callers without WithFair may overtake
// in two ways. They hand a lease over within their process, at most eight times in a row. And a newcomer may acquire a
// lock that became free without a release (its holder crashed, or its lease expired or was ended by Break).
//
// A queue has 10 000 places, counting the other waiting processes and the fair callers of this one. If it is full, a
// fair caller gets a *[QueueFullError]. TryAcquire and calls with a wait of 0 do not join the queue, and acquire the
// lock only if the queue is empty. Passing WithFair to AcquireShared, or to AcquireAll with several names, is a
// *[ConfigError]. The option has no effect on a [Semaphore], whose waiting processes always take turns.
func WithFair() LockOption {
	return lockOption(func(s *lockSettings) {
		s.fair = true
		s.given |= optFair
	})
}

// defaultQueueCapacity is the number of places in a lock's queue.
const defaultQueueCapacity = 10_000

// WithReentry makes the lock reentrant: a call whose context carries a lease of the same Locker and name gets a
// nested lease. Without the option such a call fails at once, since it would wait for itself. A context carries a
// lease if it derives from [Lease.Context] or from the context that [Locker.Do] passes to its function.
//
// Reentry follows the context, not the goroutine, so a goroutine that is given such a context runs beside the holder.
// That includes a context from [context.WithoutCancel]. To make the goroutine wait for the lock, derive its context from
// [context.Background]. The holder must then not wait for that goroutine.
//
// A nested lease costs no round trip. It shares the token, TTL, renewal, label and validity of the outer lease; options
// that ask for other values are ignored, with a warning in the log. The call returns a *[ConfigError] if it asks for a
// [WithMinHold], [WithMaxHold], [WithCrashPause] or [WithFencing] that the outer lease does not have, or is a job
// ([WithOncePer], [WithTick], [WithSchedule]).
//
// Extend lengthens the validity of both leases, and a loss ends both. Release each of them, in any order: a Release
// ends its own Lease and Context, and the last one frees the lock. Hooks report only the outer lease. Reentry is off by
// default.
//
// A reader ([Locker.AcquireShared]) can nest in a reader or a writer. Under a writer it has that writer's Fence, and the
// lock stays exclusive until both are released. A writer never nests in a reader, even in one that is nested in a writer.
func WithReentry() LockOption {
	return lockOption(func(s *lockSettings) {
		s.reentry = true
		s.given |= optReentry
	})
}

// WithBucket keeps out the clients of release 0.8 that pass the same s, on a Redis Cluster. They store a lock in the
// bucket that s hashes to, and not in the lock's own. With this option a call takes the lock in both buckets, and keeps
// the records of a job in both. It excludes all callers of this release, whatever bucket they give.
//
// The second bucket costs further round trips, and such a lease is never handed over. So leave the option out once the
// last client of 0.8 is gone, and every job has run since. It does nothing without a Cluster.
//
// s is at most 512 bytes of UTF-8 without control characters. The default is "", for no second bucket.
func WithBucket(s string) LockOption {
	return lockOption(func(opts *lockSettings) {
		opts.bucket = s
		opts.given |= optBucket
	})
}
