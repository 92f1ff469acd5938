package main

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/go-redsync/redsync/v4"
)

// lease is the TTL that every implementation asks for.
const lease = 10 * time.Second

// longLease is the TTL of the rows that exceed the max TTL.
const longLease = 30 * time.Second

// patience ends a wait in which nothing moves any more.
const patience = 20 * time.Second

// locker is one implementation at work on one set of nodes.
type locker interface {
	// pair acquires a name that nobody holds, and releases it: what is measured.
	// With once set a library that would try again on failure does not, where
	// it has a choice.
	pair(ctx context.Context, name string, once bool) error
	// lock waits until it has the name, or ctx ends: for the parts that look for
	// overlaps. unlock does not mind the end of ctx.
	lock(ctx context.Context, name string) (unlock func() error, err error)
	close()
}

// maker makes a locker of one implementation.
type maker struct {
	name string
	// one says that it knows one node only.
	one bool
	// polls says that a wait for a name ends by a poll every 50 ms or more, so
	// few hand-overs of it are worth their time.
	polls bool
	open  func(ctx context.Context, addrs []string) (locker, error)
}

const (
	nameRedlock       = "redlock"
	nameRedsync       = "redsync"
	nameFailFast      = "redsync-ff"
	nameRedsync1ms    = "redsync-1ms"    // with a short retry delay, on loopback
	nameRedsync15ms   = "redsync-15ms"   // with a tenth of its default retry delay, over links
	nameRedsync1500ms = "redsync-1500ms" // with ten times that default, so that a crowd splits fewer votes
	nameRedislock     = "redislock"
	nameRueidislock   = "rueidislock"
	nameEtcd          = "etcd"
)

func makers() []maker {
	return []maker{
		{name: nameRedlock, open: openRedlock},
		{name: nameRedsync, polls: true, open: openRedsync()},
		{name: nameFailFast, polls: true, open: openRedsync(redsync.WithFailFast(true))},
		{name: nameRedsync1ms, open: openRedsync(redsync.WithTries(math.MaxInt), retryDelay(time.Millisecond/2, 3*time.Millisecond/2))},
		{name: nameRedislock, one: true, polls: true, open: openRedislock},
		{name: nameRueidislock, one: true, open: openRueidislock},
	}
}

// at returns the implementations that can work on n nodes, without a variant whose setting does not matter to the scenario.
func (p *plan) at(n int, without string) []maker {
	return slices.DeleteFunc(slices.Clone(p.makers), func(m maker) bool { return m.name == without || m.one && n > 1 })
}
