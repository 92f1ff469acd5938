// Package seal has the text that a node must show for its vote to count.
//
// A node may forget: it restarts without its data, or a copy is promoted that lags behind. Two
// things show that. The seal is gone, or it names another master_replid than the node has now,
// which changes with every restart and every promotion. Such a node abstains for a [Quarantine],
// until every lease that it may have forgotten has ended, and is sealed anew.
//
// The seal also says which deployment a node belongs to, so that clients with another list of
// nodes, or another max TTL, cannot win a majority beside it. [Spec.Kind] tells all of this apart.
//
// On a node it reads
//
//	v1|mode|N|max TTL ms|db|at ms|replid
//
// where "at" is the sealer's wall time, 0 from Init. N is written as N@version for a list that was
// moved to. For a bucket of a Cluster the database, which is always 0 there, is written as
// c64/votes: into how many buckets and votes names are divided. A plus before the time says that
// a term stands beside the seal.
//
// Beside the seal stands the record of the last change of the nodes: see [Change].
//
// This package reads and writes text. It knows no connection, and does not decide who may seal.
package seal
