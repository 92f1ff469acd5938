// Package backend defines the only interface through which the lock reaches a server: a connection runs a batch of
// calls in order, and returns a reply for each.
//
// A [Call] describes an operation, not the Redis commands that implement it, so the pipeline that builds a batch can
// reason about its calls. Each [Op] documents its semantics. Package redisconn implements them, for real servers and for
// the in-memory node (package memnode).
//
// A new backend implements [Dialer], and also [Listener] or [Lagging] if they apply.
//
// This package does no I/O, and knows nothing of leases or votes.
package backend
