// Package source is the pool that package goredis and redsync.Address make. It has what package redsync needs of a
// pool beyond its voters.
package source

import (
	"fmt"
	"io"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// Pool is a way to one deployment. What may have a password is behind a func, since fmt cannot call Format through an
// unexported field, and prints the fields instead.
type Pool struct {
	ID          string                                   // equal for pools that may share a Locker; has no secret
	Client      func() redis.UniversalClient             `json:"-"` // the program's own, with its hooks; nil for an address
	ReadTimeout time.Duration                            // zero or less if none is set
	Nodes       func(alone bool) ([]redlock.Node, error) `json:"-"`
}

// Format prints only the ID.
func (p *Pool) Format(out fmt.State, _ rune) { _, _ = io.WriteString(out, "pool "+p.ID) }

// Voters returns the nodes behind the pool. alone says that there is no other pool.
func (p *Pool) Voters(alone bool) ([]redlock.Node, error) { return p.Nodes(alone) }
