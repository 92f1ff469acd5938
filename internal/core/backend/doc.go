// Package backend defines the only interface through which the lock reaches a server: a connection runs a batch of
// calls in order, and returns a reply for each.
//
// A [Call] describes an operation, not the Redis commands that implement it. So the in-memory node needs no parser and
// no Lua, and the pipeline that builds a batch can reason about its calls. Each [Op] documents its semantics.
//
// There are two backends: real Redis (package redisconn, with its Lua scripts) and the in-memory node (package
// memnode). Differential tests check that they behave alike, so that simulations on the in-memory node apply to Redis.
//
// A new backend implements [Dialer], and also [Listener] or [Lagging] if they apply.
//
// This package does no I/O, and knows nothing of leases or votes.
package backend
