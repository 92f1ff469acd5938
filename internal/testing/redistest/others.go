package redistest

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file stands in for the other clients of a server. It works on the server, and so also for Lockers in other processes.

// Others are the clients that a server has beside those of a test. The zero value is none.
type Others struct {
	Idle    int // connections that send nothing
	Lockers int // to which each count of Lockers is raised
}

var (
	// IdlePools are the connections of an application's pools. They must change nothing for a Locker.
	IdlePools = Others{Idle: 300}
	// Crowd makes Lockers patient, and lets them share their probes, also without TLS. A Locker counts only if the server has more
	// than a third as many connections.
	Crowd = Others{Idle: 350, Lockers: 1000}
)

// othersPoll is the pause between two looks at the counts, and after a dial that has failed.
const othersPoll = 100 * time.Millisecond

// Join is [Others.JoinAt] for these servers, until the test ends.
func (o Others) Join(tb testing.TB, servers ...*redisproc.Server) {
	tb.Helper()
	for _, s := range servers {
		// While a server is down, one of another test may get its port.
		o.join(tb, redis.Options{Addr: s.Addr()}, func() bool { return s.PID() != 0 })
	}
}

// JoinAt connects the others to a running server, and again after its restarts, until leave is called or the test ends.
// A Locker reads the number of connections only in its connection check, so they should join before it.
func (o Others) JoinAt(tb testing.TB, server redis.Options) (leave func()) {
	tb.Helper()
	return o.join(tb, server, func() bool { return true })
}

func (o Others) join(tb testing.TB, server redis.Options, isRunning func() bool) (leave func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	leave = func() {
		cancel()
		running.Wait()
	}
	tb.Cleanup(leave)

	// One goroutine replaces all connections, since hundreds that dial a dead server would fill a core.
	closed := make(chan struct{}, o.Idle)
	connect := func() error {
		if !isRunning() {
			return net.ErrClosed
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", server.Addr)
		if err != nil {
			return err
		}
		running.Go(func() {
			awaitEnd(ctx, conn)
			closed <- struct{}{}
		})
		return nil
	}
	for range o.Idle {
		require.NoError(tb, connect())
	}
	running.Go(func() { reconnect(ctx, closed, connect) })

	if o.Lockers > 0 {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(othersPoll) {
				// go-redis would log each dial of a server that is down.
				if isRunning() && len(closed) == 0 {
					o.raiseCounts(ctx, server)
				}
			}
		})
	}
	return leave
}

// awaitEnd closes conn when the server has done so, or ctx ends.
func awaitEnd(ctx context.Context, conn net.Conn) {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = io.Copy(io.Discard, conn)
	_ = conn.Close()
}

// reconnect replaces each connection that is closed, until ctx ends.
func reconnect(ctx context.Context, closed <-chan struct{}, connect func() error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-closed:
		}

		for connect() != nil && ctx.Err() == nil {
			time.Sleep(othersPoll)
		}
	}
}

// raiseCounts keeps each count that a Locker has begun at o.Lockers, until the server fails or ctx ends. It creates no key, so
// it fits every prefix and a Cluster's tags, and leaves a server that nobody uses empty.
func (o Others) raiseCounts(ctx context.Context, server redis.Options) {
	server.Protocol = 2
	server.DisableIdentity = true
	server.MaxRetries = -1
	admin := redis.NewClient(&server)
	defer admin.Close()
	defer context.AfterFunc(ctx, func() { _ = admin.Close() })() // the server may hang

	for ; ctx.Err() == nil; time.Sleep(othersPoll) {
		keys, err := admin.Keys(ctx, "*"+backend.ProbesPrefix+"*"+backend.CountSuffix).Result()
		if err != nil {
			return
		}

		for _, key := range keys {
			if c, err := ReadCount(ctx, admin, key); err == nil && c.Current < o.Lockers {
				// A replica refuses this, and gets its master's count.
				admin.SetXX(ctx, key, fmt.Sprintf(countFormat, c.Period, o.Lockers, o.Lockers), redis.KeepTTL)
			}
		}
	}
}

// countFormat is that of scripts/lockers.lua.
const countFormat = "c1|%d|%d|%d"

// Count is the number of Lockers that have counted themselves in a period, and in the one before.
type Count struct{ Period, Before, Current int }

// ReadCount returns the count of Lockers in key.
func ReadCount(ctx context.Context, admin *redis.Client, key string) (c Count, err error) {
	stored, err := admin.Get(ctx, key).Result()
	if err != nil {
		return c, err
	}
	_, err = fmt.Sscanf(stored, countFormat, &c.Period, &c.Before, &c.Current)
	return c, err
}
