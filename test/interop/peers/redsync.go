package main

import (
	"context"
	"errors"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
)

// withRedsync uses github.com/go-redsync/redsync, with a pool for each node as in its README. A Sentinel group or a
// Cluster is one pool.
//
// All options but the expiry keep their defaults (NewMutex in redsync.go). WithSetNXOnExtend stays off: it sets a lost
// key again, so a holder would not notice the loss.
func withRedsync(j *job) (turn, error) {
	var pools []redis.Pool
	for _, n := range j.nodes {
		pools = append(pools, goredis.NewPool(n.goRedis()))
	}
	mutex := redsync.New(pools...).NewMutex(j.key(), redsync.WithExpiry(j.ttl))
	// Only LockContext limits its own requests (mutex.go). The others wait for every pool, and then count the quorum.
	ask := func(request func(context.Context) (bool, error)) error {
		return within(j.requestTimeout(), func(ctx context.Context) error {
			if ok, err := request(ctx); !ok {
				return errors.Join(errors.New("redsync: no quorum"), err)
			}
			return nil
		})
	}
	// redsync has no renewal of its own and names no interval, so this takes redislock's third of the TTL. A Mutex has
	// no lock for its fields, so the worker itself extends it. The check is Until, as the comment on Valid advises.
	check := func() error {
		for time.Until(mutex.Until()) < j.ttl*2/3 {
			if !time.Now().Before(mutex.Until()) {
				return errors.New("redsync: the validity has ended")
			}
			if err := ask(mutex.ExtendContext); err != nil {
				return err
			}
		}
		return nil
	}
	return func() (bool, error) {
		// LockContext tries 32 times, and its comment says to call it again after an error.
		if err := mutex.LockContext(context.Background()); err != nil {
			return false, err
		}
		err := j.work(check)
		return true, errors.Join(err, ask(mutex.UnlockContext))
	}, nil
}
