// Package redis defines Pool, the only part of redsync's package redis that programs use.
package redis

import "github.com/redlock-go/redlock"

// Pool provides access to a server. Create one with package goredis, or with redsync.Address.
type Pool interface {
	// Voters returns the lock's nodes for this pool. alone reports that there is no other pool.
	Voters(alone bool) ([]redlock.Node, error)
}
