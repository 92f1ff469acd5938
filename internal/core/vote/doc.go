// Package vote has what a node may say in a round, as the lock counts it.
//
// Package node makes a [Vote] of a server's answer, and quorum.go of package redlock counts them,
// which need know nothing else of a node.
package vote
