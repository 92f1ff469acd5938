package testbed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/fault"
)

// This file makes self-hosted servers evict keys. It also tells whether an eviction took the lock's key.

// The settings of a server that is a cache with room left. A server may evict every key that has a TTL.
const (
	cachePolicy = "volatile-lru"
	cacheMemory = "1gb"
)

// eviction is what servers had before they were short of memory, and what they evicted and kept. The keys have no hash tag.
type eviction struct {
	before, gone, kept []string
}

// makeCaches gives the masters an eviction policy. It comes before the first client, which reads it when it connects.
func (tb *Testbed) makeCaches(ctx context.Context) error {
	for _, m := range tb.Members {
		if err := m.withMaster(ctx, func(c *redis.Client) error {
			return errors.Join(c.ConfigSet(ctx, "maxmemory-policy", cachePolicy).Err(), c.ConfigSet(ctx, "maxmemory", cacheMemory).Err())
		}); err != nil {
			return fmt.Errorf("chaos: setting the eviction policy of node %s: %w", m.Name, err)
		}
	}
	return nil
}

// evict makes a member's master evict all that the fault's policy allows, and notes what that was. The commands go in
// one write, so the server has its memory back before it serves a client: no write is refused, and no key is restored
// before it was seen to be gone.
func (tb *Testbed) evict(ctx context.Context, kind fault.Kind, m *Member) error {
	if tb.HasUserNodes {
		return errors.New("only self-hosted servers are made to evict") // on a user's server it would empty the cache
	}

	policy := cachePolicy
	usualPolicy := "noeviction"
	usualMemory := "0"
	if kind == fault.EvictAllKeys {
		policy = "allkeys-lru"
	}

	// A cache goes back to the settings of makeCaches.
	if tb.spec.IsCache {
		usualPolicy = cachePolicy
		usualMemory = cacheMemory
	}

	return m.withMaster(ctx, func(c *redis.Client) error {
		// This makes the server evict all keys in one go. The error is ignored, since servers that lack the setting
		// always evict that way.
		_ = c.ConfigSet(ctx, "maxmemory-eviction-tenacity", "100").Err()

		pipe := c.Pipeline()
		before := pipe.Keys(ctx, "*")
		pipe.ConfigSet(ctx, "maxmemory-policy", policy)
		pipe.ConfigSet(ctx, "maxmemory", "1")
		after := pipe.Keys(ctx, "*") // a server evicts before it runs a command
		stats := pipe.Info(ctx, "stats")
		pipe.ConfigSet(ctx, "maxmemory", usualMemory)
		pipe.ConfigSet(ctx, "maxmemory-policy", usualPolicy)
		if _, err := pipe.Exec(ctx); err != nil || !tb.spec.IsCache {
			return err
		}

		tb.noteEviction(before.Val(), after.Val(), stats.Val())
		return nil
	})
}

// noteEviction adds one server's keys to tb.eviction. stats is its INFO stats afterwards: keys that are gone from
// a server that has evicted nothing have expired.
func (tb *Testbed) noteEviction(before, after []string, stats string) {
	tb.mu.Lock()
	defer tb.mu.Unlock()

	e := &tb.eviction
	hasEvicted := !strings.Contains(stats, "\nevicted_keys:0\r")
	for _, key := range before {
		bare := voteTag.ReplaceAllString(key, "")
		e.before = append(e.before, bare)
		switch {
		case slices.Contains(after, key):
			e.kept = append(e.kept, bare)
		case hasEvicted:
			e.gone = append(e.gone, bare)
		}
	}
}

// WhyNotEvicted returns "" if the faults of caches have evicted a lock's key, and else an explanation. The key must be
// gone from every server, since those that kept it might still be a quorum.
func (tb *Testbed) WhyNotEvicted(lock string) string {
	e := &tb.eviction
	keys := NamesOfLock(lock, e.before)
	if slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(e.gone, key) && !slices.Contains(e.kept, key) }) {
		return ""
	}
	return fmt.Sprintf("the servers did not evict the key of %q; %s evicts only keys with a TTL, and the test sees only database 0", lock, cachePolicy)
}
