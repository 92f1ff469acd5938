// Package nodes tests a Locker against what its nodes go through: restarts, failovers under Sentinel, in a
// Cluster and behind an endpoint, changes of the list, access rules and older clients.
//
// A file has the name of its subject. One that ends in _fake plays Sentinels or a Cluster in memory, in virtual time.
// One that ends in _real plays on real servers what the file before it plays in memory, and one that ends in _stage
// has only the set-up of that file's tests.
package nodes
