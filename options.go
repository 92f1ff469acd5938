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
	"github.com/redlock-go/redlock/internal/core/seal"
)

// Forever makes [WithWait] wait until the context ends. It is the default.
const Forever = time.Duration(math.MaxInt64)

const (
	defaultTTL    = 10 * time.Second
	defaultPrefix = "lock:"
)

// Option is an argument of [New]. Every [LockOption] is one too, and sets the
// default for all calls.
type Option interface{ applyLocker(*settings) }

// LockOption is an argument of one call, or of [New] as the default.
type LockOption interface {
	Option
	applyLock(*lockSettings)
}

type lockerOption func(*settings)

func (f lockerOption) applyLocker(s *settings) { f(s) }

type lockOption func(*lockSettings)

func (f lockOption) applyLocker(s *settings)   { f(&s.lock) }
func (f lockOption) applyLock(s *lockSettings) { f(s) }

// settings are a Locker's.
type settings struct {
	maxTTL      time.Duration
	nodeTimeout time.Duration
	drift       Drift
	clock       Clock
	prefix      string
	hooks       *Hooks
	logger      *slog.Logger
	bestEffort  bool
	list        int
	group       string // its name, for Shard
	places      int    // how many may queue for a name
	lock        lockSettings
}

// lockSettings are a call's. A new option joins one of the groups, which says where it applies.
type lockSettings struct {
	leaseOptions
	holdOptions
	waitOptions
	jobOptions
	backoff  Backoff // between the attempts of any step that is repeated
	ttlGiven bool
	err      error // a bad argument, reported by the call
}

// leaseOptions say what is asked of the nodes. A lease is handed over only to a waiter whose are equal.
type leaseOptions struct {
	ttl     time.Duration
	label   string
	bucket  string // "" for the lock's own
	renew   bool
	fencing bool
}

// holdOptions are each holder's own, also after a hand-over.
type holdOptions struct {
	maxHold time.Duration // 0 for none
	minHold time.Duration
}

// waitOptions say how a call gets past a holder. Redeem clears them.
type waitOptions struct {
	wait    time.Duration
	fair    bool
	asking  bool
	reentry bool
}

// jobOptions hold a free lock back because of its last holder. Redeem clears them, and AcquireShared takes none
// from the Locker.
type jobOptions struct {
	period     time.Duration // of WithOncePer; 0 for none
	crashPause time.Duration
	rerun      bool
}

// WithMaxTTL sets the longest TTL that may be asked for. Default 10 s. It is
// part of the seal, so every client of a deployment sets it alike; quarantine
// lasts it plus 1 % and 2 s.
func WithMaxTTL(d time.Duration) Option {
	return lockerOption(func(s *settings) { s.maxTTL = d })
}

// WithNodeTimeout sets how long one node may take, for connecting and for each
// batch of calls. Default TTL/10, at least 5 ms and at most 250 ms.
func WithNodeTimeout(d time.Duration) Option {
	return lockerOption(func(s *settings) { s.nodeTimeout = d })
}

// WithDrift sets the bound on how far clocks run apart within one lease.
// Default 1 % of the TTL and 2 ms.
func WithDrift(d Drift) Option {
	return lockerOption(func(s *settings) { s.drift = d })
}

// WithClock sets the clock. Default: the machine's.
func WithClock(c Clock) Option {
	return lockerOption(func(s *settings) { s.clock = c })
}

// WithKeyPrefix sets what stands before the name in a lock's key. Default
// "lock:". With "" a key is the bare name, as redsync and redislock write it.
func WithKeyPrefix(prefix string) Option {
	return lockerOption(func(s *settings) { s.prefix = prefix })
}

// WithHooks sets functions that are called as things happen.
func WithHooks(h Hooks) Option {
	return lockerOption(func(s *settings) { s.hooks = &h })
}

// WithLogger sets where warnings go. Default slog.Default(). Nothing is logged
// while all is well, and at most one warning per node and 10 s when not.
func WithLogger(l *slog.Logger) Option {
	return lockerOption(func(s *settings) { s.logger = l })
}

// WithGroupName names the group of nodes for [Shard], which finds a lock's group by it.
// All clients give a group the same name, and keep it when its nodes change. Clients that
// gave none so far know the group by [Locker.GroupName]: that text as the name moves no
// lock to another group, so they may be changed one after the other.
func WithGroupName(name string) Option {
	return lockerOption(func(s *settings) { s.group = name })
}

// WithBestEffort turns quarantine and the check for eviction off: a node that restarted empty, was
// promoted or evicts keys votes at once, so two holders are possible after any of that. A server whose
// INFO does not say what it is, such as Redis Cloud, votes too. It is a mode of the seal, so clients
// with and without it do not mix.
func WithBestEffort() Option {
	return lockerOption(func(s *settings) { s.bestEffort = true })
}

// WithListVersion sets the version of the list of nodes, which is part of the
// seal: clients of an older list are refused once [Locker.Reconfigure] has moved
// the deployment to a newer one. Default 0, the list that a deployment began with;
// at most 1 000 000.
func WithListVersion(version int) Option {
	return lockerOption(func(s *settings) { s.list = version })
}

// WithTTL sets how long a lease lives unless it is renewed: how fast the crash
// of a holder is noticed, not how long one may hold. Default 10 s, or the maximum
// if that is less (see [WithMaxTTL]); from 10 ms to the maximum; fractions of a
// millisecond are rounded up.
func WithTTL(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) { s.ttl, s.ttlGiven = d, true })
}

// WithWait bounds how long Acquire waits. 0 waits for no holder, as TryAcquire.
// Default [Forever]: until the context ends.
func WithWait(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) { s.wait = d })
}

// WithBackoff sets the pause between two rounds of one waiter where no wake-up can
// come: no quorum, a vote that callers split, no node that can be listened to. Who
// waits for a holder is woken by its release instead, and polls once a second.
// Default: [FullJitter] from 10 ms to 500 ms.
func WithBackoff(b Backoff) LockOption {
	return lockOption(func(s *lockSettings) { s.backoff = b })
}

// WithRenewal lets the lease be renewed, every third of its TTL, until Release,
// loss, max hold or Close. It is the default.
func WithRenewal() LockOption {
	return lockOption(func(s *lockSettings) { s.renew = true })
}

// WithoutRenewal lets the lease end with its TTL unless Extend is called.
func WithoutRenewal() LockOption {
	return lockOption(func(s *lockSettings) { s.renew = false })
}

// WithFencing gives every lease a number that rises from grant to grant, for the
// resource to check: [Lease.Fence]. It mostly costs no further round trip, and one
// where the nodes answered with different numbers. Nodes whose clocks are more than
// a quarter of the quarantine (max TTL · 1.01 + 2 s) from the median of all have no
// vote then; when no majority is left the error is [ErrClockSpread]. A counter per
// name stays on the nodes for 10 TTLs, and at least for an hour and for the quarantine. Default: none.
//
// The numbers rise as long as the nodes keep the counters, or their clocks are wrong
// by less than half of (quarantine − 1 s).
func WithFencing() LockOption {
	return lockOption(func(s *lockSettings) { s.fencing = true })
}

// WithMaxHold ends the lease's Context (LostMaxHold) and its renewal after d.
// The key is left to its TTL, since the holder may still work, unless the
// holder releases. Default: no limit.
func WithMaxHold(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.maxHold = d
		if d <= 0 {
			s.err = errors.Join(s.err, &ConfigError{"max hold", d.String(), "must be above zero; leave the option out for no limit"})
		}
	})
}

// WithMinHold keeps the name taken until d after the acquire even if it is
// released earlier: short jobs on hosts whose clocks differ do not run twice.
// At most the TTL. Default 0.
func WithMinHold(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) { s.minHold = d })
}

// WithLabel sets a text that Inspect shows for the holder: a host, a process, a
// job. At most 512 bytes. It is no secret, and nothing is decided by it.
func WithLabel(label string) LockOption {
	return lockOption(func(s *lockSettings) { s.label = label })
}

// defaults are the settings before any option.
func defaults() settings {
	return settings{
		drift: Drift{Rate: 0.01, Fixed: 2 * time.Millisecond}, prefix: defaultPrefix, places: maxPlaces,
		lock: lockSettings{
			leaseOptions: leaseOptions{ttl: defaultTTL, renew: true},
			waitOptions:  waitOptions{wait: Forever},
			backoff:      FullJitter(10*time.Millisecond, 500*time.Millisecond),
		},
	}
}

// complete derives what was not set, and checks everything.
func (s *settings) complete() error {
	errs := []error{s.lock.err}
	bad := func(what, value, rule string) { errs = append(errs, &ConfigError{what, value, rule}) }
	if s.maxTTL == 0 {
		s.maxTTL = defaultTTL
	}
	s.maxTTL = clock.CeilMillis(s.maxTTL)
	if s.maxTTL < seal.LeastTTL || s.maxTTL > clock.Longest {
		bad("max TTL", s.maxTTL.String(), "must be from "+seal.LeastTTL.String()+" to "+clock.Longest.String())
	}
	if !s.lock.ttlGiven {
		s.lock.ttl = min(s.lock.ttl, s.maxTTL)
	}
	if s.list < 0 || s.list > 1_000_000 {
		bad("list version", strconv.Itoa(s.list), "must be from 0 to 1000000; each Reconfigure takes the next one")
	}
	if s.nodeTimeout == 0 {
		s.nodeTimeout = max(5*time.Millisecond, min(250*time.Millisecond, s.lock.ttl/10))
	}
	if s.nodeTimeout < time.Millisecond || s.nodeTimeout > time.Minute {
		bad("node timeout", s.nodeTimeout.String(), "must be from 1ms to 1m")
	}
	if !(s.drift.Rate >= 0 && s.drift.Rate < 0.5) || s.drift.Fixed < 0 || s.drift == (Drift{}) {
		bad("drift", "", "the rate must be from 0 to below 0.5, the fixed part not below 0, and one of them above 0")
	}
	if s.clock == nil {
		s.clock = clock.System()
	}
	if s.logger == nil {
		s.logger = slog.Default()
	}
	if len(s.prefix) > 128 || !printable(s.prefix) {
		bad("key prefix", "", "must be at most 128 bytes of UTF-8 without control characters")
	}
	errs = append(errs, s.lock.check(s))
	return errors.Join(errs...)
}

// check rounds and validates a call's settings, so that no TTL rounds to nothing (hazard H26).
func (opts *lockSettings) check(s *settings) error {
	opts.ttl = clock.CeilMillis(opts.ttl)
	switch {
	case opts.err != nil:
		return opts.err
	case opts.ttl < seal.LeastTTL:
		return &ConfigError{"TTL", opts.ttl.String(), "must be at least " + seal.LeastTTL.String()}
	case opts.ttl > s.maxTTL:
		return &ConfigError{"TTL", opts.ttl.String(), "must be at most the max TTL, " + s.maxTTL.String() +
			"; take a shorter one, which is renewed for as long as the lease is held, or change the deployment's: " +
			"WithMaxTTL (--max-ttl) on every client alike, and Reseal (redlock init --replace)"}
	case s.drift.of(opts.ttl) >= opts.ttl:
		return &ConfigError{"TTL", opts.ttl.String(), "is eaten up by the drift of " + s.drift.of(opts.ttl).String()}
	case opts.wait < 0:
		return &ConfigError{"wait", opts.wait.String(), "must be 0 (one round), above it, or Forever"}
	case opts.backoff == nil:
		return &ConfigError{"backoff", "nil", "give a function, FullJitter with both times above zero, or leave the option out"}
	case opts.minHold < 0 || opts.minHold > opts.ttl:
		return &ConfigError{"min hold", opts.minHold.String(), "must be from 0 to the TTL, " + opts.ttl.String()}
	case opts.rerun && opts.period == 0:
		return &ConfigError{"rerun", "", "is about the runs of a period; give WithOncePer, too"}
	case len(opts.bucket) > maxName || !printable(opts.bucket):
		return &ConfigError{"bucket", "", fmt.Sprintf("must be at most %d bytes of UTF-8 without control characters", maxName)}
	case len(opts.label) > 512 || !printable(opts.label):
		return &ConfigError{"label", "", "must be at most 512 bytes of UTF-8 without control characters"}
	}
	return nil
}

// deadline is the end of WithWait for a call that begins now; zero for Forever.
func (opts *lockSettings) deadline() time.Time {
	if opts.wait == Forever {
		return time.Time{}
	}
	return time.Now().Add(opts.wait)
}

// Backoff says how long to wait before the given attempt is repeated; the
// first attempt is 1. It must be safe for concurrent use; state belongs to the
// attempt number, not to the function. It may take its time and use the Locker.
type Backoff func(attempt int) time.Duration

// FullJitter waits a random time between zero and a ceiling that starts at
// first and doubles with every attempt up to most: callers that collided once
// spread out (hazard H31). Both must be above zero; else it is nil, which New
// and Acquire refuse.
func FullJitter(first, most time.Duration) Backoff {
	if first <= 0 || most <= 0 {
		return nil
	}
	return func(attempt int) time.Duration {
		ceiling := most
		if shift := attempt - 1; shift < 32 && first<<shift < most && first<<shift > 0 {
			ceiling = first << shift
		}
		return time.Duration(rand.Int64N(int64(ceiling) + 1))
	}
}

// WithFair lets callers have a name in the order in which they asked for it, in
// every process: who has taken its place in the queue, which costs two round trips,
// comes before whoever asks later. The order of callers that ask at the same time is
// any. The queue stands on the nodes and outlives the loss of a minority.
//
// A waiter's place lasts for 2 s and is renewed by the waiting call, every 667 ms at
// the latest: one that died or was cut off holds the others up for 2 s at most, and
// many that did so together for no longer than one. A release, also one of a caller
// without WithFair, keeps the name for the first of the queue, so that nobody gets
// in between; where no release freed the name (its holder crashed, its lease ran out
// or was ended by Break) a caller without WithFair may. Callers without it also hand
// a lease on inside their process, at most eight times in a row, whoever queues.
// A fair lease is never handed on: each caller takes it from the nodes.
//
// While callers queue again and again one without WithFair, also of AcquireAll and
// AcquireShared, may never have its turn.
//
// A queue has 10 000 places; the error of one more is a *[QueueFullError].
// TryAcquire, and a wait of 0, take no place and get the name only where nobody
// queues. AcquireAll has no queue: with several names it is a *[ConfigError].
// Default: no queue.
func WithFair() LockOption {
	return lockOption(func(s *lockSettings) { s.fair = true })
}

// maxPlaces is how many may queue for a name.
const maxPlaces = 10_000

// WithReentry lets a caller lock a name that it holds already. A call whose context carries a lease of
// the same Locker and name gets a nested lease. Without the option it fails at once, since it would
// wait for itself. A context carries a lease when it was given by [Locker.Do] or comes from
// [Lease.Context].
//
// A nested lease costs no round trip and changes nothing: token, TTL, renewal,
// label and validity are the outer lease's, whatever the nested call says. What
// it asks for itself and cannot have so, a [WithMinHold] or [WithMaxHold] that
// is not the outer lease's, or [WithFencing] where the outer lease has no number,
// is a *[ConfigError]. Extend lengthens the validity
// of both, a loss ends both. Each is released for itself, in any order: a
// Release ends its own handle and Context, the last one frees the name. Hooks
// are told of the lease, not of its handles. Default: no reentry.
func WithReentry() LockOption {
	return lockOption(func(s *lockSettings) { s.reentry = true })
}

// WithBucket keeps names together on a Redis Cluster, so that [Locker.AcquireAll] can hold them as one
// lease. They go into the bucket that s hashes to, instead of each name's own. Everything else is as
// it was, and without a Cluster it does nothing.
//
// All who lock a name have to agree on its bucket, in every call: who says another
// one, or none, does not see their lease. Inspect, Break and `redlock` look where
// [New] says, so it is best given there. s is at most 512 bytes of UTF-8
// without control characters; what shares it shares one master per vote, and the
// load. Default "": the name's own.
func WithBucket(s string) LockOption {
	return lockOption(func(opts *lockSettings) { opts.bucket = s })
}
