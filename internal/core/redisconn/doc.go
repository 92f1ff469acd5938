// Package redisconn is a connection to a real Redis: it runs the calls of package backend.
//
// [New] takes the options of a go-redis client. go-redis authenticates and selects the database
// (handshake.go); from then on the bytes are written and read here, since a batch of a
// lock's calls has to cost little more than its round trip:
//
//   - write.go turns calls into commands, and read.go their answers into replies. A call that one
//     plain command can do is one; all others are the Lua scripts in scripts/.
//   - bundle.go sends many releases as one script, plain.go frees locks without one where the server can,
//     counter.go saves a script for a new fence.
//   - spin_linux.go stays awake for an answer that comes within a fraction of a millisecond.
//   - hello.go reads what a server is, subscribe.go hears its wake-ups, hints.go explains why it
//     cannot be reached.
//
// A Conn runs each batch once, in order, and several may be in flight. When anything breaks it says which replies
// are missing, and is of no more use: what was sent may still be executed, and only the caller, package node,
// knows what has to be undone or sent again.
// The in-memory node of package memnode does the same calls, and
// the differential tests here hold the two equal.
//
// This package knows nothing of leases, votes or majorities.
package redisconn
