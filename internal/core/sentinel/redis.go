package sentinel

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file connects to real sentinels and masters, and keeps an idle connection to each sentinel. report.go has the query.

// Redis is the [Wire] to real sentinels and masters. Each Watch has its own copy, which keeps a connection to each
// sentinel.
type Redis struct {
	Master, Sentinel redis.Options
	shared           redisconn.Shared
	testMode         bool        // doubles may play the group (double.go)
	isNameProven     func() bool // reports whether a master was ever found under the group's name

	mu     sync.Mutex
	idle   map[string]*sentinelConn // by sentinel address; a connection is removed while in use
	closed bool
}

func (w *Redis) dialer(base redis.Options, addr string) *redisconn.Dialer {
	base.Addr = addr
	return redisconn.New(&base).Sharing(&w.shared)
}

// Dial connects to a master.
func (w *Redis) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	return w.dialer(w.Master, addr).Dial(ctx, timeout)
}

// ListenMaster subscribes to a channel on the master at addr.
func (w *Redis) ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return w.dialer(w.Master, addr).Listen(ctx, channel, timeout)
}

// Listen subscribes to +switch-master on the sentinel at addr.
func (w *Redis) Listen(ctx context.Context, addr string, timeout time.Duration) (backend.Subscription, error) {
	return w.dialer(w.Sentinel, addr).Listen(ctx, "+switch-master", timeout)
}

// takeIdle removes and returns the idle connection to a sentinel. It returns nil if there is none.
func (w *Redis) takeIdle(addr string) *sentinelConn {
	w.mu.Lock()
	defer w.mu.Unlock()

	conn := w.idle[addr]
	delete(w.idle, addr)
	return conn
}

// askAndKeep queries a sentinel over conn, and keeps conn if the sentinel knows the group and enough of its
// sentinels. Otherwise it closes conn, since a new connection to the same address may reach another sentinel.
func (w *Redis) askAndKeep(ctx context.Context, conn *sentinelConn, addr, name string) (Report, error) {
	report, err := askSentinel(ctx, conn.Client, name, w.testMode)
	if err == nil && !report.Known {
		report.Forgot, err = w.hasForgotten(ctx, conn.Client, name)
	}
	if err != nil || !report.Known || report.knowsTooFew() {
		conn.Close()
		return report, err
	}

	// A query that overlapped with this one may have stored its connection first. The limit has room for the seeds and
	// the discovered sentinels.
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || w.idle[addr] != nil || len(w.idle) >= 2*MaxSentinels {
		conn.Close()
	} else {
		w.idle[addr] = conn
	}
	return report, nil
}

// hasForgotten reports whether a sentinel that does not monitor the group has a passing fault, as while an operator
// removes the group and adds it again. If not, the name is taken for the user's mistake. It asks over conn, since a new
// connection may reach another sentinel.
func (w *Redis) hasForgotten(ctx context.Context, conn *redisconn.Client, name string) (bool, error) {
	if w.isNameProven() {
		return true, nil
	}

	masters := redis.NewSliceCmd(ctx, "sentinel", "masters")
	masters.SetErr(errUnread)
	err := cmp.Or(conn.Run(ctx, masters), masters.Err())
	if _, isRefused := errtype.As[redis.Error](err); isRefused {
		return false, nil // locks work for a user who may not run SENTINEL MASTERS
	}
	if err != nil {
		return false, Refusal(err)
	}

	return !listsOnlyOthers(masters.Val(), name), nil
}

// listsOnlyOthers reports whether a reply to SENTINEL MASTERS has groups, but not the named one. That may have been added
// since the sentinel denied it.
func listsOnlyOthers(masters []any, name string) bool {
	hasName := slices.ContainsFunc(masters, func(m any) bool { return parsePairs(m)["name"] == name })
	return len(masters) > 0 && !hasName
}

func (w *Redis) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, conn := range w.idle {
		conn.Close()
	}
}

// errUnread marks a command whose reply was not read. After some replies, go-redis returns an error for the batch but
// sets none on the command.
var errUnread = errors.New("redlock: no reply")

// parsePairs converts a flat list of names and values to a map.
func parsePairs(v any) map[string]string {
	list, _ := v.([]any)
	m := make(map[string]string, len(list)/2)
	for i := 0; i+1 < len(list); i += 2 {
		k, _ := list[i].(string)
		m[k], _ = list[i+1].(string)
	}
	return m
}
