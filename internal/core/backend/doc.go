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
//   - A token is the random value of a lock's key, which identifies its holder. Break frees a lock by force, and leaves
//     a mark (MarkKey) so that no renewal sets the key again. MarkerKey is another key: the crash marker.
//   - A ticket passes a held lock from one process, the giver, to another, which redeems it.
//   - The seal is the key that shows whether a node may have lost locks. If so, the node does not vote for a quarantine
//     (package seal). The closing check reads both at the end of a batch. The term, the origin and the change record
//     are stored beside the seal (keys.go).
//   - A record is state that outlives a lease, such as the last run of a job, or the crash marker of a holder.
//   - A bucket is a part of a Cluster's locks, whose keys share a hash tag.
//   - Cache mode is for servers that evict keys. Its ledger puts them back (ledger.go).
//   - An older client runs an earlier release of this library on the same servers.
//   - TIME is the server's clock. The pipeline is the code in package node that sends one node's calls.
//
// This package does no I/O, and knows nothing of leases or votes.
package backend
