// Package nodes tests a Locker against what its nodes go through: restarts, failovers under Sentinel, in a
// Cluster and behind an endpoint, changes of the list, access rules and older clients.
//
// Files that end in _fake play Sentinels or a Cluster in memory, in virtual time.
package nodes
