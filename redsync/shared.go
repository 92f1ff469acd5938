package redsync

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/redsync/internal/source"
	"github.com/redlock-go/redlock/redsync/redis"
)

// This file opens and closes the Lockers that Redsyncs share. Programs close nothing in redsync, so a Locker's life
// follows its use. Closing one is always safe: the keys stay, and the next call opens another.

const (
	idleFor = time.Minute // after which a Locker is closed
	maxIdle = 16          // how many Lockers wait for that, in a program that makes a client for each request

	leastTimeout = 250 * time.Millisecond
	usualTimeout = 5 * time.Second // the ReadTimeout of go-redis
	mostTimeout  = time.Minute
)

// link is a Locker, and what is known of its use.
type link struct {
	key     linkKey
	locker  *redlock.Locker
	nodes   []string       // as errors name them; nil for the Locker of Over
	pools   []*source.Pool // they keep the clients alive whose addresses in memory are in key
	checked atomic.Bool    // the hooks of the clients leave keys as they are

	// Guarded by registry.mu.
	calls  int
	users  int // Redsyncs that have used it, and are not closed
	usedAt time.Time
	leases []weak.Pointer[redlock.Lease] // weak, since a lock that is left to expire needs no Locker
	timer  *time.Timer
}

type linkKey struct {
	pools   string
	timeout time.Duration
}

// registry has the open links.
type registry struct {
	mu    sync.Mutex
	links map[linkKey]*link
}

var shared = registry{links: make(map[linkKey]*link)}

// addressSalt keeps the reader of a printed ID from trying passwords against it.
var addressSalt = rand.Text()

// addressID returns the ID of the pool for an address, which may have a password.
func addressID(address string) string {
	digest := sha256.Sum256([]byte(addressSalt + address))
	return hex.EncodeToString(digest[:16])
}

// sourceOf returns a pool in this package's form. Nothing is known of a program's own Pool, so it shares no Locker.
func sourceOf(pool redis.Pool) *source.Pool {
	switch pool := pool.(type) {
	case *source.Pool:
		return pool
	case nil:
		return &source.Pool{Nodes: func(bool) ([]redlock.Node, error) {
			return nil, &redlock.ConfigError{What: "pool", Value: "nil", Rule: "make it with goredis.NewPool or redsync.Address"}
		}}
	}
	return &source.Pool{ID: rand.Text(), Nodes: pool.Voters}
}

// identify returns what Redsyncs have in common that may share a Locker.
func (r *Redsync) identify() string {
	ids := []string{strconv.Quote(r.testMode)}
	for _, pool := range r.pools {
		ids = append(ids, strconv.Quote(pool.ID))
	}
	return strings.Join(ids, " ")
}

// nodeTimeout returns how long a server may take. wanted is what WithTimeoutFactor asks for, or zero. Rounding that up
// keeps the number of Lockers small.
func (r *Redsync) nodeTimeout(wanted time.Duration) time.Duration {
	timeout := leastTimeout
	if wanted != 0 {
		for timeout < min(wanted, mostTimeout) {
			timeout *= 2
		}
		return min(timeout, mostTimeout)
	}

	for _, pool := range r.pools {
		if pool.ReadTimeout > 0 {
			timeout = max(timeout, pool.ReadTimeout)
		} else {
			timeout = max(timeout, usualTimeout)
		}
	}
	return min(timeout, mostTimeout)
}

// newLink makes a Locker over the pools. It does no I/O.
func (r *Redsync) newLink(key linkKey) (*link, error) {
	var nodes []redlock.Node
	var errs []error
	for _, pool := range r.pools {
		voters, err := pool.Voters(len(r.pools) == 1)
		nodes = append(nodes, voters...)
		errs = append(errs, err)
	}

	// The prefix is empty, since redsync's key is the bare name.
	opts := []redlock.Option{redlock.WithKeyPrefix(""), redlock.WithNodeTimeout(key.timeout), byValue(token.ByValue{})}
	if r.testMode != "" {
		switch on, err := config.Bool(r.testMode); {
		case err != nil:
			errs = append(errs, &redlock.ConfigError{What: config.Name(config.TestMode), Rule: err.Error()})
		case on:
			opts = append(opts, redlock.WithUnsafeTestMode())
			warnOfTestMode()
		}
	}

	if err := errors.Join(errs...); err != nil {
		return nil, err
	}

	locker, err := redlock.New(nodes, opts...)
	if err != nil {
		return nil, err
	}

	k := &link{key: key, locker: locker, pools: r.pools}
	for _, node := range nodes {
		k.nodes = append(k.nodes, node.String())
	}
	return k, nil
}

var warnOfTestMode = sync.OnceFunc(func() { slog.Warn("redsync: " + config.TestModeWarning) })

// enter returns the link for a call of r, which stays open until exit.
func (g *registry) enter(r *Redsync, timeout time.Duration) (*link, error) {
	key := linkKey{r.id, timeout}
	g.mu.Lock()
	defer g.mu.Unlock()

	// Close calls leave after it has ended r.open, so a check under g.mu lets no link slip past it.
	if r.open.Err() != nil {
		return nil, redlock.ErrClosed
	}

	k := g.links[key]
	if k == nil {
		var err error
		k, err = r.newLink(key)
		if err != nil {
			return nil, err
		}
		g.thinOut()
		g.links[key] = k
		k.timer = time.AfterFunc(idleFor, func() { g.closeIfUnused(k) })
	}

	// Each Redsync counts once as a user. It forgets the links that have been closed, or its list would grow forever.
	if !slices.Contains(r.links, k) {
		r.links = append(slices.DeleteFunc(r.links, func(old *link) bool { return g.links[old.key] != old }), k)
		k.users++
	}

	k.calls++
	return k, nil
}

// exit ends a call.
func (g *registry) exit(k *link) {
	g.mu.Lock()
	defer g.mu.Unlock()
	k.calls--
	k.usedAt = time.Now()
}

// keep keeps a link open while the lease lasts.
func (g *registry) keep(k *link, lease *redlock.Lease) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(k.leases) == cap(k.leases) {
		k.leases = slices.DeleteFunc(k.leases, hasEnded)
		k.leases = slices.Grow(k.leases, len(k.leases)) // so that many held locks are not looked at for each new one
	}

	k.leases = append(k.leases, weak.Make(lease))
}

// hasEnded reports whether a lease is over, or the program has dropped it.
func hasEnded(p weak.Pointer[redlock.Lease]) bool {
	lease := p.Value()
	return lease == nil || lease.Err() != nil
}

// isIdle reports whether no call and no lease needs the link.
func (k *link) isIdle() bool {
	return k.calls == 0 && !slices.ContainsFunc(k.leases, func(p weak.Pointer[redlock.Lease]) bool { return !hasEnded(p) })
}

// remove takes a link out of use. The caller closes its Locker.
func (g *registry) remove(k *link) {
	delete(g.links, k.key)
	k.timer.Stop()
}

// closeIfUnused is the timer of a link.
func (g *registry) closeIfUnused(k *link) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch left := idleFor - time.Since(k.usedAt); {
	case g.links[k.key] != k: // removed while this timer fired
	case !k.isIdle():
		k.timer.Reset(idleFor)
	case left > 0:
		k.timer.Reset(left)
	default:
		g.remove(k)
		go k.locker.Close()
	}
}

// thinOut closes the links that have been idle longest, if too many are.
func (g *registry) thinOut() {
	var idle []*link
	for _, k := range g.links {
		if k.isIdle() {
			idle = append(idle, k)
		}
	}

	slices.SortFunc(idle, func(a, b *link) int { return a.usedAt.Compare(b.usedAt) })
	for _, k := range idle[:max(0, len(idle)-maxIdle+1)] { // enter is about to add one
		g.remove(k)
		go k.locker.Close()
	}
}

// leave is the Close of r. It returns the links that nobody else needs, for the caller to close.
func (g *registry) leave(r *Redsync) (unused []*link) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range r.links {
		k.users--
		if g.links[k.key] != k { // removed already
			continue
		}
		if k.users == 0 || k.isIdle() {
			g.remove(k)
			unused = append(unused, k)
		}
	}
	r.links = nil
	return unused
}
