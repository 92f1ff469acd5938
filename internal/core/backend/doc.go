// Package backend defines the only interface through which the lock reaches a server: a connection runs a batch of
// calls in order, and returns a reply for each.
//
// A [Call] describes an operation, not the Redis commands that implement it, so the pipeline that builds a batch can
// reason about its calls. Each [Op] documents its semantics. Package redisconn implements them, for real servers and for
// the in-memory node (package memnode).
//
// A new backend implements [Dialer], and also [Listener] or [Lagging] if they apply.
//
// The comments use these words:
//
//   - Break frees a lock by force, and leaves a mark (MarkKey) so that no renewal sets the key again. MarkerKey is another
//     key: the crash marker.
//   - A label is text that a holder shows to others.
//   - A record is state that outlives a lease, such as the last run of a job, or the crash marker of a holder.
//   - Cache mode is for servers that evict keys. Its ledger puts them back (ledger.go).
//   - TIME is the server's clock.
//
// This package does no I/O, and knows nothing of leases or votes.
package backend
