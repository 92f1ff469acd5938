// Package cluster turns a Redis Cluster into several votes.
//
// Lock names are divided among 64 fixed buckets, whose hash tags are evenly spaced over the slots. Each [Vote] has a
// contiguous share of the buckets, and a name uses one bucket of each vote. The votes of a name are therefore on
// different masters as long as each master has one equal range of slots. Each bucket has its own seal and [node.Voter],
// since it can move to another master independently. So votes on the same master all count; [Placement] shows where
// they would fail together.
//
// Each Locker has its own [Owners], which tracks the master of every bucket. The buckets of a master share one
// connection (link.go). Redirections are not followed, since the server that they lead to has not been checked.
// routes.go chooses among the addresses that may lead to a master.
//
// A mutex of package redsync also has a plain key, which lies in no bucket (plain.go).
//
// While a master fails, one of its buckets tries it for all (outage.go).
//
// An address proves nothing, since it may pass to another server. A lookup counts only the replies of the client's own
// Cluster (replies.go), and a bucket uses only a link on which its owner's node ID has answered (sender.go).
//
// Owners only tells the voters what it finds. Package trust decides whether a bucket's answers count; see "What makes an
// answer a vote" in internal/core/trust/doc.go.
//
// # Words
//
//   - A bucket is a share of the locks. It lives in one slot, and is a node with its own seal. A vote is a set of buckets that
//     a quorum counts as one node.
//   - The owner of a bucket is the master that serves its slot. A member is any server of the Cluster. Redis calls
//     that a node, but in "the node list", which the user gives to a Locker, a node is a vote.
//   - A lookup asks the members for the owners, and its result is a view.
//   - A link is the shared connection to a member. It begins with the connection check, and is silent while a request is late.
//
// Package trust defines checks, confirmations and inquiries, package locate strangers, and package hedge late requests and
// overtime. Hazards (H12) are listed in docs/design/guards.md.
//
// # Lookups
//
// Start at Owners.refresh in confirm.go. It sends CLUSTER NODES to the masters and waits for a majority of them
// (lookup.go), since a single one may be an old master that does not know yet that it was replaced. A mergedView merges the
// replies; the higher config epoch wins (view.go). refresh then confirms the owner of each connected bucket, or drops the
// bucket's connection if the owner has changed.
//
// A bucket asks for a lookup every [node.ConfirmEvery] while it sends calls. It also asks when it reconnects, as after
// a MOVED or CLUSTERDOWN reply, unless a recent lookup already shows another owner. If it then reaches a new owner,
// bucketConn.Attach reports the old one to the voter as replaced. A slot migration is handled in the same way. The voter
// may then have the old owner (stepdown.go) and the other servers of its shard (peers.go) queried.
package cluster
