// Package backend is the one narrow place through which the lock reaches a
// server: run these calls, in order, on your connection; here are the replies.
//
// A [Call] says what is meant, not which Redis command does it, so the
// in-memory node needs no parser and no Lua, and the pipeline that builds a batch
// can reason about it. What each call means stands with its [Op].
//
// The backends are a real Redis (package redisconn, whose Lua scripts do the calls) and
// the in-memory node (package memnode). A differential test holds the two equal, which is what
// makes a simulation over the in-memory node worth anything.
//
// Another server needs a [Dialer], and a [Listener] or [Lagging] beside it where they fit.
//
// This package knows no connection, and nothing of leases or votes.
package backend
