package redisconn

import (
	"context"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

// This file serves Locker.Check, which warns about settings of a server's replication.

// Settings reads numeric settings of the server on a new connection. It leaves out those that the server does not have,
// or that are not numbers. timeout is the node timeout: it applies anew to each request, and not to the whole call.
//
// If the server refuses CONFIG GET, as ACLs and managed services do, Settings returns that error and no settings.
// Locker.Check then only notes that they were not checked, without a warning.
func (d *Dialer) Settings(ctx context.Context, timeout time.Duration, names ...string) (map[string]int64, error) {
	c, err := d.Connect(ctx, timeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	settings := make(map[string]int64)
	for _, name := range names { // before Redis 7, CONFIG GET takes one name
		get := redis.NewMapStringStringCmd(ctx, "config", "get", name)
		if err := c.Run(ctx, get); err != nil {
			return nil, err
		}
		if n, err := strconv.ParseInt(get.Val()[name], 10, 64); err == nil {
			settings[name] = n
		}
	}
	return settings, nil
}
