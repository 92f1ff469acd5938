package main

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// withWrongContext uses redlock through a wrapper with a bug: the work gets the caller's context instead of the
// lease's, so it goes on after the lease is lost. The lease is still renewed, and only a fault shows the bug.
func withWrongContext(j *job) (turn, error) {
	locker, err := redlock.FromEnv()
	if err != nil {
		return nil, err
	}
	locked := func(ctx context.Context, work func(context.Context) error) error {
		return locker.Do(ctx, lockName, func(context.Context) error { return work(ctx) })
	}
	return func() (held bool, err error) {
		err = locked(context.Background(), func(ctx context.Context) error {
			held = true
			return j.work(ctx.Err)
		})
		return held, err
	}, nil
}

// withoutRenewal locks with SET NX PX on the first node. It never renews, checks or deletes the key, so work that takes
// longer than the TTL overlaps with the next holder's.
func withoutRenewal(j *job) (turn, error) {
	client := j.nodes[0].goRedis()
	return func() (bool, error) {
		err := within(j.requestTimeout(), func(ctx context.Context) error {
			return client.Do(ctx, "set", j.key(), j.client, "nx", "px", j.ttl.Milliseconds()).Err()
		})
		if errors.Is(err, redis.Nil) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		return true, j.work(func() error { return nil })
	}, nil
}
