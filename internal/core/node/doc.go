// Package node is the transport to one node: it connects, sends calls in batches, and tries again after failures.
//
// It does not decide which answers count. It tells package trust what has happened, gets each [Answer] from it, and
// performs the actions that trust wants (upkeep.go). Package backend says what each operation means.
//
// The rest of the lock sees only a [Voter], which has the connection and the goroutines. Its [Pipeline] is a state machine
// without I/O, so that the exhaustive search can drive it too: it queues calls, returns the next step, and is told the result.
// A Cluster's vote is a Voter that consists of one for each bucket (buckets.go).
//
// # Words
//
//   - A call is one request, and a batch is the calls that are sent in one write (batch.go). The driver is whoever
//     performs a pipeline's steps.
//   - The greeting is the first connection check of a connection.
//   - A reply is late if it takes longer than the node timeout. late.go has the words for its connection. A link is near
//     if its round trip is at most [NearLink].
//   - A delete is owed until the server has answered it. A kill closes one of our broken connections on the server.
//   - An undo takes back the keys of a failed attempt, or a record such as that of a job's run. Call.Undo marks only the former.
//   - A purge removes the expired entries of cache mode's ledger.
//
// # Following the master
//
// While calls are being sent, the pipeline has its [Follower] look up the master (confirm.go). The clients of a crowded address
// take turns at that (shared.go). It leaves a master that was replaced (master.go). An idle pipeline notices a restart by the
// server's hang-up (idle.go). standing.go reports what the answers show, for the log and the hooks.
//
// # When a node is slow
//
// The node timeout fails the callers, but the connection and its renewals go on (late.go). The Voter may dial a second
// connection meanwhile, and replaces the first only if the second answers sooner (connect.go).
//
// # How often a node in trouble is tried
//
// A clock paces each retry, and the callers' traffic does not. A node that is down is dialled after a backoff, and a few
// times sooner for a caller (redial.go). While nothing needs it, it gets only the idle dials (idle.go). Deletes that it has
// refused are repeated at a fixed rate (paced.go). An attempt beside a late connection needs a reason
// (hedge.Patience). The buckets of a Cluster's master share these retries (siblings.go).
//
// # Order of calls
//
// All calls use one connection, on which several batches may be in flight, so a delete never overtakes the write that
// it undoes. A call that must run again is never sent after the call that undoes it (rerun.go). A broken connection
// may leave calls in the server's buffer, so the next connection first kills it and deletes the keys that it may have
// written (owed.go). This only keeps the nodes clean. Mutual exclusion does not depend on the order, because no call
// shortens or deletes the key of a token that can still win. The releases of long keys are remembered, and sent again after
// a restart or a failover, which may have undone them (released.go). However often a lease's delete runs, its holder
// learns what the first run has found (trace.go).
package node
