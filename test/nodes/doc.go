// Package nodes tests a Locker against what its nodes go through: restarts, failovers under Sentinel, in a
// Cluster and behind an endpoint, changes of the list, access rules and clients of the previous release.
//
// A file has the name of its subject. One that ends in _fake plays Sentinels or a Cluster in memory, in virtual time.
// The file NAME_real plays on real servers what NAME plays in memory, and NAME_stage has only the set-up for NAME.
package nodes
