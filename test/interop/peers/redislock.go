package main

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
)

// withRedislock uses github.com/bsm/redislock on the first node, since the library takes one client.
//
// It follows "External watchdog" in the README: Refresh every third of the TTL, and stop the work if that fails. The
// README's goroutine lets the work go on while a Refresh hangs, or is overdue after a pause. Here the worker itself
// refreshes, so no step begins later than a third of the TTL after the start of the last successful request.
func withRedislock(j *job) (turn, error) {
	locker := redislock.New(j.nodes[0].goRedis())
	return func() (bool, error) {
		var lock *redislock.Lock
		renewed := time.Now()
		// By default Obtain tries once (Options in redislock.go), so the TTL counts from a known time.
		err := within(j.requestTimeout(), func(ctx context.Context) (err error) {
			lock, err = locker.Obtain(ctx, j.key(), j.ttl, nil)
			return err
		})
		if errors.Is(err, redislock.ErrNotObtained) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		refresh := func(ctx context.Context) error { return lock.Refresh(ctx, j.ttl, nil) }
		err = j.work(func() error {
			for time.Since(renewed) > j.ttl/3 {
				renewed = time.Now()
				if err := within(j.requestTimeout(), refresh); err != nil {
					return err
				}
			}
			return nil
		})
		return true, errors.Join(err, within(j.requestTimeout(), lock.Release))
	}, nil
}
