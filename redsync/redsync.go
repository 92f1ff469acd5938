// Package redsync is a drop-in replacement for github.com/go-redsync/redsync/v4. A program that uses go-redis v9 only
// has to change its imports:
//
//	sed -i 's|github.com/go-redsync/redsync/v4|github.com/redlock-go/redlock/redsync|' *.go
//
// With another client library, replace its pool with [Address]. docs/redsync.md has the migration steps.
//
// As with redsync, a lock lasts for its whole expiry, and belongs to any process that has its value. Old and new programs
// exclude each other. On a Cluster a mutex takes one more key for that (docs/redsync.md#on-a-cluster).
//
// # Differences from redsync
//
//   - A server that is new, has restarted or has evicted keys grants no locks during a quarantine
//     (docs/topologies.md#what-an-outage-costs). For a full cache, see [redlock.WithCacheMode] and [Over].
//   - A lock with an expiry above the max TTL ([redlock.WithMaxTTL]) is refreshed while the program keeps the mutex, so
//     it survives a restart, a flush, an eviction or a failover. A Break that the servers forget is then undone. Once the
//     refreshes have stopped, a server that restarts empty can let a second holder in, as with redsync.
//   - Until returns a time in the past once the lock is known to be lost.
//   - Lock waits out a quarantine if no server shows a holder. A release wakes it, and waiting processes take turns.
//   - [New] uses the empty key prefix. All programs with that prefix in a server's database must have the same servers,
//     mode and max TTL, even if their lock names differ. For a prefix of your own, use [Over].
//   - All servers are asked at once, and a quorum decides, as with WithFailFast and WithShufflePools.
//   - Extend never shortens a lock, and Unlock works even if its context is done.
//   - The lock has its own connections, so the client's hooks do not see its commands. The first call sends one EVAL
//     through the client, to check that its hooks do not change keys.
//   - An expiry below 10 ms is rejected. So is a name that is empty, exceeds 4 096 bytes or begins with "redlock:",
//     and in cache mode one with a line feed. Otherwise a name may have any bytes.
//   - Errors also match those of package redlock. An unsupported setup is a *[redlock.ConfigError] that says what to do,
//     and is logged with slog.
//
// # Tests
//
// Set REDLOCK_UNSAFE_TEST_MODE=true before calling New, for example with t.Setenv. New, flushed and miniredis servers then
// grant locks at once. Never set it in production. A test that checks for leaked goroutines must call [Redsync.Close].
package redsync

import (
	"context"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/redsync/internal/source"
	"github.com/redlock-go/redlock/redsync/redis"
)

// Redsync creates mutexes. Create it with [New] or [Over]. It is safe for concurrent use.
type Redsync struct {
	given  *link     // the Locker of Over; nil after New
	warned sync.Once // of an option that the given Locker overrules

	pools    []*source.Pool
	testMode string          // the variable's value at New
	id       string          // equal for Redsyncs that share their Lockers
	checked  atomic.Bool     // its clients leave keys as they are
	links    []*link         // that it has used; guarded by registry.mu
	open     context.Context // ends with Close
	end      context.CancelFunc
}

// New returns a Redsync in which each pool has one vote; a Cluster that is the only pool has three. New does not contact
// the servers. If the pools are invalid, every later call returns a *[redlock.ConfigError].
//
// All Redsyncs for the same clients or addresses share their connections, so creating one per request is cheap. The
// connections open with the first call, and close after a minute without a call or a held lock.
func New(pools ...redis.Pool) *Redsync {
	r := &Redsync{testMode: os.Getenv(config.Name(config.TestMode))}
	for _, pool := range pools {
		r.pools = append(r.pools, sourceOf(pool))
	}

	r.id = r.identify()
	r.open, r.end = context.WithCancel(context.Background())
	return r
}

// Address returns a pool for an address. Use it for Sentinel groups and endpoints, and with client libraries
// that have no pool here, such as go-redis v8 or redigo. The syntax is that of [redlock.ParseNodes], for example
// "localhost:6379" or "rediss://user:password@host:6379/2".
func Address(address string) redis.Pool {
	return &source.Pool{ID: addressID(address), Nodes: func(bool) ([]redlock.Node, error) { return redlock.ParseNodes(address) }}
}

// Over returns a Redsync that uses your own Locker. To exclude programs that still use the original library, the Locker's
// prefix followed by a mutex's name must be their key. Pass the common beginning of those keys to [redlock.WithKeyPrefix],
// and leave it out of the names.
func Over(l *redlock.Locker) *Redsync {
	return &Redsync{given: &link{locker: l}, open: context.Background()}
}

// Close closes a Redsync from [New]: waiting and later calls get [redlock.ErrClosed]. Its connections close unless
// another Redsync uses them. Held locks remain until they expire. Close does not close the Locker passed to [Over].
func (r *Redsync) Close() error {
	if r.given != nil {
		return nil
	}

	r.end()
	for _, k := range shared.leave(r) {
		_ = k.locker.Close() // it has no error
	}
	return nil
}

// NewMutex returns a mutex with the given name. It does not contact the servers.
func (r *Redsync) NewMutex(name string, options ...Option) *Mutex {
	m := &Mutex{redsync: r, name: name, expiry: 8 * time.Second, tries: 32, drift: ownDrift, delay: usualDelay}
	for _, option := range options {
		option.Apply(m)
	}

	if r.given != nil && m.timeoutFactor != 0 {
		r.warned.Do(func() {
			slog.Warn("redsync: WithTimeoutFactor has no effect on the Locker passed to Over; create it with redlock.WithNodeTimeout")
		})
	}
	return m
}
