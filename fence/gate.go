package fence

import (
	"sync"
	"sync/atomic"
)

// Gate protects a resource that one process owns, by keeping the highest fencing token of each key in memory. The zero
// value is ready to use. A Gate is safe for concurrent use and must not be copied.
//
// A restart loses the tokens, which would let a stale write through. Save the token in every call, also in one that only
// reads, and call Raise at start-up, as the Durable example does.
//
// Each key takes a few hundred bytes until Forget is called.
type Gate struct {
	mu sync.Mutex
	m  map[string]*entry
}

// entry is one key.
type entry struct {
	mu      sync.Mutex // held while a write of the key runs
	highest atomic.Uint64
	lease   string // the lease that has the highest token, or "" if unknown
	users   int    // callers that hold or wait for the entry; guarded by Gate.mu
}

// lock finds a key's entry and locks it, until unlock.
func (g *Gate) lock(key string) *entry {
	g.mu.Lock()
	if g.m == nil {
		g.m = make(map[string]*entry)
	}
	e := g.m[key]
	if e == nil {
		e = &entry{}
		g.m[key] = e
	}
	e.users++ // keeps the entry in the map while the caller waits for it
	g.mu.Unlock()

	// The wait is outside g.mu, or a slow write would hold up every other key.
	e.mu.Lock()
	return e
}

// unlock unlocks an entry, and drops it if it has no token and no waiters.
func (g *Gate) unlock(key string, e *entry) {
	e.mu.Unlock()

	g.mu.Lock()
	defer g.mu.Unlock()
	e.users--
	if e.users == 0 && e.highest.Load() == 0 {
		delete(g.m, key)
	}
}

// Do calls fn. If a token higher than n was seen for key, it returns a *[StaleError] instead. Read, decide and write
// inside fn, since an earlier holder may still overwrite what you read before Do.
//
// Calls for one key are serialised, so no older write can still be in progress. Calls for different keys run
// concurrently. The token is recorded even if fn fails, so a holder may read in one call and write in a later one.
//
// Limit the duration of fn, since a hanging one blocks all later holders. fn must not call Do, Raise or Forget
// for the same key, which would deadlock.
//
// Do returns a *[NumberError] for an invalid token, and otherwise the error of fn.
func (g *Gate) Do(key string, n uint64, fn func() error) error {
	return g.DoAs(key, n, "", fn)
}

// DoAll is [Gate.Do] for the keys of a lease that holds several locks. It calls fn only if n passes for all of them.
// Callers may list the keys in any order, and do not deadlock. It does not call the Do of a type that embeds the Gate.
func (g *Gate) DoAll(keys []string, n uint64, fn func() error) error {
	return nest(keys, n, func(key string, inside func() error) error { return g.Do(key, n, inside) }, fn)
}

// DoAs is like Do, but also takes the identity of the writer's lease: the result of [Lease], or any other string that is
// unique to the lease. It rejects a second lease with the same fencing token, which can exist only if the lock's
// assumptions were violated. If lease is "", an equal token passes.
func (g *Gate) DoAs(key string, n uint64, lease string, fn func() error) error {
	if err := Check(key, n); err != nil {
		return err
	}

	e := g.lock(key)
	defer g.unlock(key, e)

	highest := e.highest.Load()
	otherLease := lease != "" && e.lease != "" && lease != e.lease
	tie := n == highest && otherLease
	if n < highest || tie {
		return &StaleError{Key: key, Fence: n, Highest: highest}
	}

	// A writer that names no lease must not erase the lease that has this token.
	if n > highest || e.lease == "" {
		e.lease = lease
	}
	e.highest.Store(n)

	return fn()
}

// Raise restores a saved fencing token at start-up, so that lower ones are rejected. It never lowers the token, and 0 has
// no effect.
func (g *Gate) Raise(key string, n uint64) {
	e := g.lock(key)
	defer g.unlock(key, e)
	if n > e.highest.Load() {
		e.lease = "" // that lease had a lower token
		e.highest.Store(n)
	}
}

// Highest returns the highest token seen for key, or 0. It does not wait for writes, so a write may call it to save the
// token with the data.
func (g *Gate) Highest(key string) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e := g.m[key]; e != nil {
		return e.highest.Load()
	}
	return 0
}

// Forget drops the token of a resource that has been deleted for good; a stale write would pass afterwards. Writers that
// are waiting at that moment record their tokens again, as for a new resource with that key.
func (g *Gate) Forget(key string) {
	e := g.lock(key)
	defer g.unlock(key, e)
	e.lease = ""
	e.highest.Store(0)
}
