package testbed

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file finds the leftovers after random faults: keys that the built-in clients have left on the servers, although
// they should have been deleted or have expired. The judge gets them with the history.

// keys returns the keys of the run's locks on one server, with those that redlock stores beside them. The seal and the
// quarantine belong to the node, and are left out.
func (tb *Testbed) keys(ctx context.Context, c *redis.Client, tag string) ([]string, error) {
	return Scan(ctx, c, tag+tb.Prefix+"*", tag+"redlock:?:"+tb.Prefix+"*")
}

// Leftovers are the keys that are on the nodes now.
func (tb *Testbed) Leftovers(ctx context.Context, now runclock.Clock) ([]judge.Leftover, error) {
	var left []judge.Leftover
	for _, m := range slices.Concat(tb.Members, tb.added()) {
		err := m.withMaster(ctx, func(c *redis.Client) error {
			keys, err := tb.keys(ctx, c, m.tag)
			if err != nil {
				return err
			}

			for _, k := range keys {
				l, isHarmless, err := tb.leftover(ctx, c, k)
				if err != nil {
					return err
				}
				l.Node = m.Name
				l.At = now.Now()
				if !isHarmless {
					left = append(left, l)
				}
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("chaos: reading the leftover keys of node %s: %w", m.Name, err)
		}
	}
	return left, nil
}

// leftover reads a key. isHarmless says that the key is gone, or is one that may outlast the clients.
func (tb *Testbed) leftover(ctx context.Context, c *redis.Client, key string) (l judge.Leftover, isHarmless bool, err error) {
	l.Key = key

	// The value is read before the TTL, which tells whether the key has expired meanwhile. In the other order, a
	// reservation that expires in between would look like a lock with an empty token.
	value := c.Get(ctx, key).Val()
	l.TTL, err = c.PTTL(ctx, key).Result()
	if redis.HasErrorPrefix(err, "MOVED") {
		return l, true, nil // from an old snapshot, in a slot that this master no longer serves
	}
	if err != nil {
		return l, false, err
	}

	bare := strings.TrimPrefix(key, key[:strings.Index(key, "}")+1]) // without a Cluster's tag
	switch {
	case l.TTL == -2:
		return l, true, nil // the key has expired since the scan
	case strings.HasPrefix(bare, "redlock:v:") && l.TTL > 0 && l.TTL <= 3*time.Minute:
		return l, true, nil // the clients' node lists, which a node remembers for a while
	case strings.HasPrefix(bare, backend.ProbesPrefix) && l.TTL > 0 && l.TTL <= time.Minute:
		return l, true, nil // the probe record or the count of Lockers, which outlast the last client
	case isOfQueue(bare, value) && l.TTL > 0 && l.TTL <= 5*time.Second:
		return l, true, nil // the queue entry or reservation of a waiter that was killed
	case strings.HasPrefix(bare, "redlock:m:"), strings.HasPrefix(bare, backend.OriginPrefix), strings.HasPrefix(bare, backend.LedgerPrefix):
		return l, true, nil // it belongs to the seal, which stays as long as the node
	case strings.HasPrefix(bare, "redlock:f:") && l.TTL > 0 && l.TTL <= time.Hour:
		return l, true, nil // the counter of fencing tokens outlives the leases, so that it never goes back
	case strings.HasPrefix(bare, tb.Prefix):
		l.Token = value
	}
	return l, false, nil
}

// isOfQueue reports whether a key with this value belongs to a lock's waiters.
func isOfQueue(key, value string) bool {
	return strings.HasPrefix(value, backend.Reserved) || strings.HasPrefix(key, backend.QueuePrefix) ||
		strings.HasPrefix(key, backend.EndsPrefix) || strings.HasPrefix(key, backend.QueueCounterPrefix)
}
