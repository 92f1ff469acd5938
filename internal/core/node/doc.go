// Package node manages one voting node: the connection to its server, and the decision whether its answers count.
//
// The rest of the lock sees only a [Voter], which has the connection and the goroutines. All decisions are made by two
// state machines that do no I/O, so that the exhaustive search can drive them too. [State] holds what
// is known about the server. The [Pipeline] queues calls, returns the next I/O step, and is told the result. A [Machine]
// holds both. The Pipeline consults and updates the State, and the State cannot reach the Pipeline.
//
// # Words
//
//   - A call is one request, and a batch is the calls that are sent in one write (batch.go). The driver is whoever
//     performs a pipeline's steps.
//   - A node is Plain, a Sentinel group, an Endpoint (an address that is declared to fail over) or a Bucket; see [Kind].
//   - The seal is a key with the deployment's settings and the server's replication ID, so a loss of data invalidates
//     it. A seal is stale if it has another ID, and foreign if it has other settings. Its origin is a key beside it
//     that names the sealed process. A node that gets a new seal does not vote during its quarantine.
//   - Strict mode, the default, and cache mode have quarantines. Best effort and test mode have none.
//   - A token is the value of one attempt's or lease's keys. It has ended once the attempt has failed or the lease is
//     over. A key is long if its TTL exceeds the max TTL. A round sends one call of a token to each node.
//   - An extend prolongs a key, and a renewal is an extend that keeps a lease alive. An undo takes back the keys of a
//     failed attempt, or a record such as that of a job's run. Call.Undo marks only the former.
//   - The connection check (Hello) asks a server for its Facts: on each new connection, and once a minute. The closing check
//     ends a batch; see below.
//   - A reply is late if it takes longer than the node timeout. The connection is silent until it comes, and slow after it.
//     A late connection is stalled once calls fail without waiting; late.go has a table. A link is near if its round
//     trip is at most [NearLink].
//   - A confirmation is a lookup that shows that the server is still the master. A probe is the confirmation of a plain
//     address: a new connection, which shows where the address leads.
//   - A Cluster divides the locks among buckets. Each bucket lives in one slot, and is a node with its own seal. Its
//     owner is the master that serves the slot. A Cluster's vote is a set of buckets that a quorum counts as one node.
//   - An epoch is the number that orders a node's masters. Sentinels and Clusters count their own. An Endpoint's is set
//     from the wall clock by the client that seals it, and a Plain node has none. The term is the epoch that is stored
//     with a seal.
//   - The lag is for how long a replaced master may still grant locks. The long quarantine ([State.Quarantine]) includes
//     the lag, and the short one (Deployment.Quarantine) does not.
//   - An inquiry asks the other servers of a group for proof that a quarantine may be shorter.
//   - A delete is owed until the server has answered it. A kill closes one of our broken connections on the server.
//   - The ledger is the key with which cache mode restores evicted keys. A purge removes its expired entries.
//   - Leases are renewed, and seals are rewritten.
//   - A retired node has left the list of nodes.
//
// Promises (P8) and hazards (H12) are listed in docs/design/guards.md. A comment that begins with "mutant:" is a fault
// that a test build switches on, to show that a test notices it.
//
// # What makes an answer a vote
//
// Every batch that may contain a vote ends with a closing check, which reads the server's role, replication ID and seal
// (see package seal). A grant or a refusal is a vote only if that check shows that
//
//   - the server is a master, and was confirmed recently if it can be replaced by a failover;
//   - its seal has this client's settings and the server's current replication ID;
//   - it is not in quarantine; and
//   - no node of the deployment has a foreign seal that blocks all votes.
//
// In best-effort mode, a node whose seal is missing or outdated is sealed again and keeps voting.
//
// Start at judgeCheck in eligible.go. readAcquire in replies.go applies the result to the reply. standing.go reports
// what the answers show, for the log and the hooks.
//
// # When a node restarts empty
//
// The server has lost its seal, so the next check finds none and the node stops voting (readSeal in eligible.go). The
// client then checks on the other nodes that its list of nodes is still current (membership.go), and writes a new seal
// together with a quarantine key (beginSeal in sealing.go). The node votes again when the quarantine has ended, by
// which time every lease that it may have lost has expired. A restart from a snapshot or a promotion leaves
// a seal with an outdated replication ID, and has the same effect. So does an eviction, since the client appends the
// count of evicted keys to that ID (identity.go). The quarantine is skipped or shortened only if the servers prove that
// less was lost (origin.go, inquiry.go), or sentinels show that a part of it has passed (spared.go). In cache mode only
// the loss of the ledger counts as an eviction (ledger.go). An idle client notices a restart by the server's hang-up,
// and begins the quarantine unless the server is empty (idle.go).
//
// # How a failover is noticed
//
// While calls are being sent, the pipeline regularly asks the sentinels, the Cluster's masters or a new connection to
// the endpoint which server is the master. It drops the connection if the master has changed, and counts no votes from
// a master that has not been confirmed for [ConfirmationTTL] (failover.go). Independently, the closing check detects a
// demoted master by its role, a promoted replica by its new replication ID, and a master that was replaced and has
// returned by its outdated term (term.go). The new master is quarantined. Meanwhile renewals count on it only once the
// old master is known to have stopped granting locks (predecessor.go). A Sentinel group is also watched
// between calls (package sentinel), and only the process that its sentinels watch is used (watched.go).
// A plain server that takes part in replication is probed like an endpoint, but loses
// its vote only when a probe reaches another master (address.go). [Home] keeps the lookups from following an address
// into another Cluster or Sentinel group.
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
// refused are repeated at a fixed rate (owed.go). An attempt beside a late connection needs a reason
// (hedge.Patience). The buckets of a Cluster's master share these retries (siblings.go).
//
// # Order of calls
//
// All calls use one connection, on which several batches may be in flight, so a delete never overtakes the write that
// it undoes. A call that must run again is never sent after the call that undoes it (replies.go). A broken connection
// may leave calls in the server's buffer, so the next connection first kills it and deletes the keys that it may have
// written (owed.go). This only keeps the nodes clean. Mutual exclusion does not depend on the order, because no call
// shortens or deletes the key of a token that can still win. The releases of long keys are remembered, and sent again after
// a restart or a failover, which may have undone them (released.go). However often a lease's delete runs, its holder
// learns what the first run has found (trace.go).
//
// The unsafe test mode uses neither seal nor quarantine, and refuses servers of real deployments (testmode.go).
//
// This package counts no quorum, and decides nothing about leases or waiters. It only passes their keys on; package backend
// says what each operation and field means.
package node
