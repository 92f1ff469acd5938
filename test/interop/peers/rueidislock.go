package main

import (
	"context"
	"errors"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

// withRueidislock uses github.com/redis/rueidis/rueidislock on the first node, since the library takes one client.
//
// The library renews the lock itself, every half TTL. It does not tell the validity, so the only check is the one of
// its README: the context that comes with the lock.
func withRueidislock(j *job) (turn, error) {
	n := j.nodes[0]
	option := rueidislock.LockerOption{
		ClientOption: rueidis.ClientOption{
			InitAddress: n.addrs,
			// The comment on TopologyRefreshInterval in rueidis.go recommends it, with this value.
			Sentinel: rueidis.SentinelOption{MasterSet: n.group, TopologyRefreshInterval: 5 * time.Second},
			// Its comment in rueidis.go says to set it, to detect a server that does not answer.
			ConnWriteTimeout: j.requestTimeout(),
			// A renewal is retried until the deadline that it asks for (monitoring in lock.go), which is half a TTL after
			// the key expires. Without retries the context ends when Redis is down, as the README promises.
			DisableRetry: true,
		},
		KeyPrefix:   j.prefix + "rueidislock",
		KeyValidity: j.ttl,
		// The README advises 1 for a single Redis instance, which a Sentinel group's master is too.
		KeyMajority: 1,
		// The README advises it for Redis 7.0.5 and later.
		NoLoopTracking: true,
	}
	if n.cluster {
		option.KeyMajority = 2 // the default: two of three keys, whose slots decide which masters have them
	}
	locker, err := rueidislock.NewLocker(option)
	if err != nil {
		return nil, err
	}
	return func() (bool, error) {
		// After any failure WithContext waits for an invalidation (lock.go), which a server that never got the request
		// does not send. TryWithContext lets the caller retry.
		ctx, release, err := locker.TryWithContext(context.Background(), lockName)
		if errors.Is(err, rueidislock.ErrNotLocked) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		defer release()
		return true, j.work(ctx.Err)
	}, nil
}
