// Package check diagnoses the nodes for an operator. It implements Locker.Check and the command redlock check.
//
// [Nodes] runs all checks, and returns a [Report] for each node, and a [Verdict] on whether they grant locks. Every
// [Finding] says what is wrong and what to do. A check that could not be made is a finding too, since silence would look
// like a pass.
//
// Most checks start from a node's reply to a Hello, the call that reads the server's INFO and its seal. A node votes
// only with a valid seal, and not in the quarantine that follows a loss of data (package seal). A node is listed as a
// plain server, a Sentinel group, an endpoint (an address that follows failovers) or a vote of a Cluster, which spreads
// its locks over buckets. In cache mode a ledger, one key on each node, puts evicted keys back.
//
// A seal is stale if it has this client's settings but the node may have lost data since, and foreign if it has others.
// backend.Facts.Evicts says that a server's settings allow evictions, not that there were any. backend.Facts.EvictsAnyKey says that they
// may also take keys without a TTL, such as the seal.
//
// No vote depends on this package: package trust decides which answers count.
package check
