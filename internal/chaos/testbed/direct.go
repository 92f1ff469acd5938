package testbed

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file has the connections by which the test itself reaches the servers, without a proxy.

// readers are the connections to the databases of a run's masters.
type readers struct {
	mu      sync.Mutex
	clients map[database]*redis.Client
}

type database struct {
	addr string
	db   int
}

func (rs *readers) open(master redis.Options, db int) *redis.Client {
	rs.mu.Lock()
	defer rs.mu.Unlock()

	at := database{master.Addr, db}
	if rs.clients[at] == nil {
		if rs.clients == nil {
			rs.clients = make(map[database]*redis.Client)
		}
		master.DB = db
		rs.clients[at] = newClient(&master, RequestLimit, 4)
	}
	return rs.clients[at]
}

func (rs *readers) close() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, c := range rs.clients {
		_ = c.Close()
	}
}

// WithDatabase lends a connection to a database of a member's master.
func (tb *Testbed) WithDatabase(ctx context.Context, member, db int, use func(*redis.Client) error) error {
	master, err := tb.Members[member].Master(ctx)
	if err != nil {
		return err
	}
	return use(tb.readers.open(*master, db))
}

// ListDatabases returns the databases of a self-hosted member that have keys, or the one in a user's address.
func (tb *Testbed) ListDatabases(ctx context.Context, member int) (dbs []int, err error) {
	if tb.HasUserNodes {
		master, err := tb.Members[member].Master(ctx)
		if err != nil {
			return nil, err
		}
		return []int{master.DB}, nil
	}

	err = tb.WithDatabase(ctx, member, 0, func(c *redis.Client) error {
		info, err := c.InfoMap(ctx, "keyspace").Result()
		for field := range info["Keyspace"] {
			if db, err := strconv.Atoi(strings.TrimPrefix(field, "db")); err == nil {
				dbs = append(dbs, db)
			}
		}
		return err
	})
	return dbs, err
}

// RequestLimit bounds the dial and each request of the test itself.
const RequestLimit = 2 * time.Second

// withClient lends a direct connection to a server. It is a new one each time, since the server may have been killed.
func withClient(to *redis.Options, use func(*redis.Client) error) error {
	return withTimeout(to, RequestLimit, use)
}

// withTimeout is withClient with another limit for the dial and for each request.
func withTimeout(to *redis.Options, limit time.Duration, use func(*redis.Client) error) error {
	c := newClient(to, limit, 1)
	// A server's error may quote the arguments of a command, among them a password.
	return errors.Join(backend.WithoutArgs(use(c)), c.Close())
}

// newClient returns a client that repeats nothing.
func newClient(to *redis.Options, limit time.Duration, connections int) *redis.Client {
	opt := *to
	opt.MaxRetries = -1
	opt.DialerRetries = 1

	// Once as many dials have failed as the pool has places, go-redis leaves a goroutine behind that dials again. So
	// the pool is large, though not huge, since each place costs time when the client is made.
	opt.PoolSize = 1000
	opt.MaxActiveConns = connections

	opt.DisableIdentity = true
	opt.DialTimeout = limit
	opt.ReadTimeout = limit
	opt.WriteTimeout = limit
	opt.ContextTimeoutEnabled = true
	return redis.NewClient(&opt)
}

// sendCommand sends one command to a self-hosted server.
func sendCommand(ctx context.Context, addr string, args ...any) error {
	return withClient(&redis.Options{Addr: addr}, func(c *redis.Client) error { return c.Do(ctx, args...).Err() })
}

// Scan returns the keys that match any of the patterns.
func Scan(ctx context.Context, c *redis.Client, patterns ...string) ([]string, error) {
	var keys []string
	for _, match := range patterns {
		found := c.Scan(ctx, 0, match, 1000).Iterator()
		for found.Next(ctx) {
			keys = append(keys, found.Val())
		}
		if err := found.Err(); err != nil {
			return nil, err
		}
	}

	slices.Sort(keys)
	return slices.Compact(keys), nil // SCAN may give a key twice
}

// deleteEach deletes keys one by one, since those of a Cluster are in different slots.
func deleteEach(ctx context.Context, c *redis.Client, keys []string) error {
	pipe := c.Pipeline()
	for _, key := range keys {
		pipe.Del(ctx, key)
	}
	_, err := pipe.Exec(ctx)
	return err
}

// ReplicationIDs returns the replication ids of the votes that can fail over, as far as they answer. A promotion changes
// the id, on the old master too once it follows the new one.
func (tb *Testbed) ReplicationIDs(ctx context.Context) (ids []string) {
	for _, m := range slices.Concat(tb.Members, tb.added()) {
		if m.replicaSet == nil && !m.failsOver {
			continue
		}
		_ = m.withMaster(ctx, func(c *redis.Client) error {
			ids = append(ids, c.InfoMap(ctx, "replication").Item("Replication", "master_replid"))
			return nil
		})
	}
	return ids
}
