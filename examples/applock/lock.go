// Package applock is a distributed lock for software that others install beside their own Redis. Copy this file and
// its test into your program, and put the names of your own settings into the messages.
//
// The installer prepares nothing, and the Redis may be a cache that evicts. On a new Redis, and after a restart or a failover,
// callers wait until every lock that Redis may have lost has expired. Mention this quarantine in your own manual;
// redlock's docs/topologies.md#what-an-outage-costs has its lengths.
package applock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// outageWait is how long a call waits for Redis, unless it has [WaitForRedis]. It covers a failover with Sentinel's
// defaults, and its quarantine.
const outageWait = 90 * time.Second

// WaitForRedis is the option of a call that has a short deadline, or can go on without the lock. Such a call returns
// [redlock.ErrNoQuorum] once Redis has been down or in quarantine for d, which may be 0.
func WaitForRedis(d time.Duration) redlock.LockOption { return redlock.WithQuorumWait(d) }

// Settings come from the installer, and must be the same in all instances of the program. Redis remembers some of them.
// After a change of BestEffort or Addresses, the lock's error says how to make Redis forget the old ones.
type Settings struct {
	// Redis is the program's own Redis: a Sentinel group if it has a MasterName, a Cluster if it has IsClusterMode or
	// several Addrs, and otherwise one server.
	Redis *redis.UniversalOptions

	// ManagedPrimary says that the one address in Redis is the primary endpoint of a hosted service that hides its
	// replicas. One that shows them needs no setting.
	ManagedPrimary bool

	// Addresses gives the lock its own servers in place of Redis, such as three independent ones.
	// [redlock.ParseNodes] lists the forms.
	Addresses []string

	// BestEffort is for a Redis that does not offer all of INFO. Its cost is that two instances can hold the same lock
	// after a restart, a failover or an eviction. Only the installer turns it on: never use it as a fallback.
	BestEffort bool
}

// Locker acquires locks. Create one for the whole program; it is safe for concurrent use.
type Locker struct {
	locker   *redlock.Locker
	prefix   string
	starting sync.WaitGroup
}

// New returns a Locker, which connects in the background. Every test that calls it passes
// [redlock.WithUnsafeTestMode], which skips the quarantine.
//
// prefix precedes a lock's name in its key. Choose one of your own, such as "myapp:lock:", and never change it: programs
// that share a prefix and a database shut each other out unless their settings agree. If earlier releases had another
// lock library, use the prefix of their keys. For "certs/locks/NAME", give "certs/locks/" and lock NAME. Old and new
// instances then exclude each other, except on a Cluster.
func New(prefix string, s Settings, opts ...redlock.Option) (*Locker, error) {
	nodes, err := s.nodes()
	if err != nil {
		return nil, err
	}

	mode := redlock.WithCacheMode() // safe whether or not Redis evicts keys
	if s.BestEffort {
		mode = redlock.WithBestEffort()
	}

	own := []redlock.Option{mode, redlock.WithKeyPrefix(prefix), redlock.WithQuorumWait(outageWait)}
	locker, err := redlock.New(nodes, append(own, opts...)...)
	if err != nil {
		return nil, err
	}

	// Health begins the quarantine of a new Redis now, and not with the first lock. Unlike Init, it does not wait.
	l := &Locker{locker: locker, prefix: prefix}
	l.starting.Go(func() { locker.Health(context.Background()) })
	return l, nil
}

// Do runs fn under the lock, for which it waits as [Locker.Acquire] does. If the lock is lost, as it may be when Redis
// restarts, the context of fn is cancelled, and the error matches [redlock.ErrLost].
func (l *Locker) Do(ctx context.Context, name string, wait time.Duration, fn func(context.Context) error, opts ...redlock.LockOption) error {
	opts = append([]redlock.LockOption{redlock.WithHolderWait(wait)}, opts...)
	return l.advise(l.locker.Do(ctx, name, fn, opts...))
}

// Acquire returns the lock's lease, or [redlock.ErrHeld] once others have held the lock for wait, which may be 0 or
// [redlock.Forever]. Give 0 only if the caller may skip work that another does: an outage gathers the calls, and when
// it ends, all but one of them find the lock held.
//
// An outage does not use up wait. Even with 0 the call waits for Redis, so ctx should allow for outageWait, or opts
// should have [WaitForRedis]. After a longer outage the call returns [redlock.ErrNoQuorum]. opts are for this lock
// alone, such as [redlock.WithTTL].
//
// Keep the lease, which is renewed until you call its Release. If the lock is lost, the lease's Context is cancelled,
// and Release returns [redlock.ErrLost]. Pass that error on, unless a second run of the work is harmless.
func (l *Locker) Acquire(ctx context.Context, name string, wait time.Duration, opts ...redlock.LockOption) (*redlock.Lease, error) {
	opts = append([]redlock.LockOption{redlock.WithHolderWait(wait)}, opts...)
	lease, err := l.locker.Acquire(ctx, name, opts...)
	return lease, l.advise(err)
}

// Shutdown asks the holders to stop, waits for their releases until ctx is done, and closes the connections.
func (l *Locker) Shutdown(ctx context.Context) error {
	defer l.starting.Wait()
	return l.locker.Shutdown(ctx)
}

// nodes returns the lock's servers, or an error if the settings contradict each other.
func (s Settings) nodes() ([]redlock.Node, error) {
	if len(s.Addresses) > 0 {
		if s.Redis != nil || s.ManagedPrimary {
			return nil, badSettings("give Addresses without Redis and ManagedPrimary; a managed primary is redis+endpoint://HOST:PORT there")
		}
		return redlock.ParseNodes(s.Addresses...)
	}

	switch {
	case s.Redis == nil:
		return nil, badSettings("give Redis or Addresses")
	case !s.ManagedPrimary:
		return redlock.UniversalOptions(s.Redis), nil
	case len(s.Redis.Addrs) != 1 || s.Redis.MasterName != "" || s.Redis.IsClusterMode:
		return nil, badSettings("ManagedPrimary needs exactly one address; turn it off for Sentinel or a Cluster")
	}
	return []redlock.Node{redlock.Endpoint(s.Redis.Simple())}, nil
}

func badSettings(rule string) error { return &redlock.ConfigError{What: "settings", Rule: rule} }

// advise adds the steps that an installer can take, since redlock's own advice names Go options.
func (l *Locker) advise(err error) error {
	switch {
	case errors.Is(err, redlock.ErrNoInfo): // before ErrDenied, which a refusal of INFO matches too
		return fmt.Errorf("the lock needs INFO: allow it with ACL SETUSER NAME +info, and do not rename the command. "+
			"Only if your Redis cannot offer all of INFO, turn on BestEffort, with which two instances can hold the same lock "+
			"after a restart, a failover or an eviction. Cause: %w", err)
	case errors.Is(err, redlock.ErrDenied):
		return fmt.Errorf("check Username and Password in the settings (for sentinels SentinelUsername and SentinelPassword), "+
			"and that this user may run the commands and use the keys that the cause names. Cause: %w", err)
	case errors.Is(err, redlock.ErrTLS):
		return fmt.Errorf("check the certificates in TLSConfig, and that Redis uses TLS on this port. Cause: %w", err)
	case errors.Is(err, redlock.ErrTopology):
		return fmt.Errorf("the settings describe another kind of Redis: a Sentinel group needs MasterName, a Cluster IsClusterMode, "+
			"and independent servers belong in Addresses. Cause: %w", err)
	case errors.Is(err, redlock.ErrSealed):
		return fmt.Errorf("this Redis remembers other lock settings. Give this instance the settings of the others. "+
			"If the cause says that the server was retired, give this instance the new address, and delete nothing. "+
			"If another program locks with the prefix %q, use another database or Redis. "+
			"If you changed BestEffort or Addresses, stop all instances, delete the keys whose names end in %q on every server, "+
			"and start all instances with the same settings. Cause: %w", l.prefix, "redlock:seal:"+l.prefix, err)
	}
	return err
}
