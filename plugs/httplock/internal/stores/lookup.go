package stores

import "context"

// Lookup says which of its two reads the middleware makes. A store in Redis needs one round trip to find an answer
// without a write, and one to be sure that there is none, so it can give each read just one of them.
type Lookup int

// The lookups.
const (
	// Alone is a read that is not the middleware's.
	Alone Lookup = iota
	// BeforeLock looks for an answer to replay. If it misses one, the next read finds it.
	BeforeLock
	// UnderLock follows a miss, and decides whether the work is done.
	UnderLock
)

type lookupKey struct{}

// WithLookup returns a context for the read. Unlike a further method, it also reaches a store that a user has wrapped.
func WithLookup(ctx context.Context, lookup Lookup) context.Context {
	return context.WithValue(ctx, lookupKey{}, lookup)
}

// LookupOf returns the lookup of a context.
func LookupOf(ctx context.Context) Lookup {
	lookup, _ := ctx.Value(lookupKey{}).(Lookup)
	return lookup
}
