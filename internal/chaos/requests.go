package chaos

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
)

// This file shows that a waiter has asked for the lock.

// requestCounts grow with the clients' requests, one for each member. That of a member which did not answer is -1.
type requestCounts []int64

// exceeds reports whether some member has had a request since the earlier counts.
func (counts requestCounts) exceeds(earlier requestCounts) bool {
	for i, n := range counts {
		if earlier[i] >= 0 && n > earlier[i] {
			return true
		}
	}
	return false
}

// countRequests counts the commands with keys that self-hosted masters have run, which leaves out health checks and the
// traffic between servers. On a user's nodes others run commands too, so there it counts the bytes through the proxies.
func (f *testbed) countRequests(ctx context.Context) requestCounts {
	counts := make(requestCounts, len(f.members))
	for i, m := range f.members {
		if f.theirs {
			m.ways.each(func(p *faultproxy.Proxy) { counts[i] += p.Stats().Up.Passed })
			continue
		}
		if m.withMaster(ctx, func(c *redis.Client) (err error) {
			counts[i], err = f.countKeyedCalls(ctx, c)
			return err
		}) != nil {
			counts[i] = -1
		}
	}
	return counts
}

func (f *testbed) countKeyedCalls(ctx context.Context, c *redis.Client) (sum int64, err error) {
	if f.commands == nil {
		if f.commands, err = c.Command(ctx).Result(); err != nil {
			return 0, err
		}
	}
	stats, err := c.InfoMap(ctx, "commandstats").Result()
	for field, figures := range stats["Commandstats"] {
		command := f.commands[strings.TrimPrefix(field, "cmdstat_")]
		if command == nil {
			continue
		}
		if command.FirstKeyPos > 0 || slices.Contains(command.Flags, "movablekeys") {
			calls, _, _ := strings.Cut(strings.TrimPrefix(figures, "calls="), ",")
			n, _ := strconv.ParseInt(calls, 10, 64)
			sum += n
		}
	}
	return sum, err
}
