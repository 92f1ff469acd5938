// Package redsync lets a program that uses github.com/go-redsync/redsync/v4 with go-redis v9 have this lock by
// changing its imports:
//
//	sed -i 's|github.com/go-redsync/redsync/v4|github.com/redlock-go/redlock/redsync|' *.go
//
// With another client library, [Address] takes the place of its pool.
//
// As with redsync, the whole expiry stands on the servers, and a lock belongs to whoever has its value. Old and new
// programs exclude each other, except on a Cluster. Unlike with redsync, a server that is new, has restarted or has
// evicted keys grants no locks for 12 s. That protects locks of up to 10 s, the max TTL; for a longer one a restart is
// as unsafe as with redsync.
//
// In tests set REDLOCK_UNSAFE_TEST_MODE=true before New: new, flushed and miniredis servers then grant locks at once.
// docs/redsync.md has the steps, and all differences.
package redsync

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/redsync/internal/source"
	"github.com/redlock-go/redlock/redsync/redis"
)

// Redsync makes mutexes. Make it with [New] or [Over]. It is safe for concurrent use.
type Redsync struct {
	given  *link     // the Locker of Over; nil after New
	warned sync.Once // of an option that the given Locker overrules

	pools    []redis.Pool
	testMode string          // the variable's value at New
	id       string          // equal for Redsyncs that share their Lockers
	checked  atomic.Bool     // its clients leave keys as they are
	links    []*link         // that it has used; guarded by registry.mu
	open     context.Context // ends with Close
	end      context.CancelFunc
}

// New makes a Redsync over pools, each of which has one vote. A single pool of a Cluster has three. New sends nothing:
// what is wrong with the pools is the error of every call, a *[redlock.ConfigError].
//
// All Redsyncs over the same clients or addresses share their connections, so one for each request costs little. The
// connections open with the first call, and close after a minute without a call or a held lock.
func New(pools ...redis.Pool) *Redsync {
	r := &Redsync{pools: slices.Clone(pools), testMode: os.Getenv(config.Name(config.TestMode))}
	r.id = r.identify()
	r.open, r.end = context.WithCancel(context.Background())
	return r
}

// Address makes a pool of an address, for programs whose client library has no pool here, such as go-redis v8 or
// redigo, and for Sentinel groups and managed primaries. The syntax is that of [redlock.ParseNodes], as in
// "localhost:6379" or "rediss://user:password@host:6379/2".
func Address(address string) redis.Pool {
	return &source.Pool{ID: address, Nodes: func(bool) ([]redlock.Node, error) { return redlock.ParseNodes(address) }}
}

// Over makes a Redsync over a Locker with options of yours. To exclude programs with the old library, the Locker needs
// redlock.WithKeyPrefix("").
func Over(l *redlock.Locker) *Redsync {
	return &Redsync{given: &link{locker: l}, open: context.Background()}
}

// Close ends a Redsync that [New] made: its waiting and later calls get [redlock.ErrClosed]. Its connections close,
// unless another Redsync is using them. Held locks stand until they expire. Close leaves the Locker of [Over] alone.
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

// NewMutex makes a mutex of that name. It sends nothing.
func (r *Redsync) NewMutex(name string, options ...Option) *Mutex {
	m := &Mutex{redsync: r, name: name, expiry: 8 * time.Second, tries: 32, drift: ownDrift, delay: usualDelay}
	for _, option := range options {
		option.Apply(m)
	}
	if r.given != nil && m.timeoutFactor != 0 {
		r.warned.Do(func() {
			slog.Warn("redsync: WithTimeoutFactor has no effect on the Locker of Over; give that redlock.WithNodeTimeout")
		})
	}
	return m
}
