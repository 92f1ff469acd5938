// Package seal defines the seal: the text that a node must hold for its votes to count.
//
// A node can lose locks, by restarting without its data or through the promotion of a lagging replica. The seal is then
// either missing, or has a master_replid other than the node's current one, which changes with every restart and
// promotion. Such a node is sealed again, and does not vote for a [Quarantine], until every lease that it may have lost
// has expired.
//
// The seal also identifies the node's deployment, so that clients with another list of nodes or another max TTL cannot
// win a quorum of their own. [Spec.Kind] distinguishes these cases.
//
// The stored format is
//
//	v1|mode|N|max TTL ms|db|at ms|replid
//
// where N is the number of nodes, and "at" is the wall time of the client that wrote the seal, or 0 if clients need not
// wait, as after InitForce. N is written as N@version once the deployment has moved to a new list. In a Cluster the field
// db is c64/votes, whatever the database: the numbers of buckets and of votes over which locks are spread. A
// plus sign before the time means that a term, the failover epoch of the master, was written with the seal.
//
// An operator changes the settings with Reseal, and moves to another list of nodes with Reconfigure. Both first close
// the nodes, with a seal under which they grant no locks, and then open the new list with seals that are in force.
// Nodes that leave the list are retired. A separate key holds the record of the last such change: see [Change].
//
// This package only formats and parses text. It does no I/O, and does not decide when a node may be sealed.
package seal
