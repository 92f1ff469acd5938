// Package redis has the one name that programs use of redsync's package redis.
package redis

import "github.com/redlock-go/redlock"

// Pool is a way to a server. Make it with package goredis, or with redsync.Address.
type Pool interface {
	// Voters are the lock's nodes behind the pool. alone says that there is no other pool.
	Voters(alone bool) ([]redlock.Node, error)
}
