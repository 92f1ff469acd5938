// Package redisconn runs the calls of package backend on a real Redis server.
//
// [New] takes the options of a go-redis client (options.go). handshake.go connects, and go-redis authenticates
// (login.go). After that this package writes and parses the protocol itself, so that a batch costs little more than its
// round trip:
//
//   - write.go and locks.go turn calls into commands, and read.go the answers into replies. A call uses a plain command if
//     one suffices, and otherwise one of package scripts.
//   - bundle.go sends many releases, or many acquires with a label, as one script.
//   - hello.go implements the connection check, and check.go reads the closing check. subscribe.go receives wake-ups,
//     and hints.go explains connection errors.
//
// A [Conn] runs each batch once and in order, and several batches may be in flight. After a failure it reports which
// replies are missing, and is unusable. Calls that were sent may still be executed, and only the caller, package node,
// knows which must be undone or sent again.
//
// Package memnode runs the same commands in memory, through a [Codec]. The differential tests here compare it with Redis.
//
// # Words
//
//   - A call may take several commands. The server's answers to them make one reply, and a refusal is an answer that is an error.
//   - A call is resumed when package node sends it again, because the server had forgotten its script (NOSCRIPT, as after
//     SCRIPT FLUSH) or its ACL had denied the call's bundle.
//
// Parameters call the node timeout timeout. A request then fails, unless its context has overtime (package hedge).
//
// This package knows nothing of leases, votes or quorums.
package redisconn
