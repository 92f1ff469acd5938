package sentinel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// Redis reaches real sentinels and masters. A Watch has a copy of its own, which keeps a connection to each sentinel.
type Redis struct {
	Master, Sentinel redis.Options

	mu     sync.Mutex
	idle   map[string]*redisconn.Client // by address; one that is asked right now is not here
	closed bool
}

func (w *Redis) dialer(base redis.Options, addr string) *redisconn.Dialer {
	base.Addr = addr
	return redisconn.New(&base)
}

// Dial connects to a master.
func (w *Redis) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	return w.dialer(w.Master, addr).Dial(ctx, timeout)
}

// ListenMaster subscribes to a channel there.
func (w *Redis) ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return w.dialer(w.Master, addr).Listen(ctx, channel, timeout)
}

// Listen hears from a sentinel when a master is replaced.
func (w *Redis) Listen(ctx context.Context, addr string, timeout time.Duration) (backend.Subscription, error) {
	return w.dialer(w.Sentinel, addr).Listen(ctx, "+switch-master", timeout)
}

// Ask asks over the connection that it kept, and over a new one if the sentinel has closed that.
func (w *Redis) Ask(ctx context.Context, addr, name string, timeout time.Duration) (report Report, err error) {
	conn := w.takeIdle(addr)
	if conn != nil {
		if report, err = w.askAndKeep(ctx, conn, addr, name); err == nil || diag.IsTimeout(err) {
			return report, err
		}
	}
	if conn, err = w.dialer(w.Sentinel, addr).Connect(ctx, timeout); err != nil {
		return report, Refusal(err)
	}
	return w.askAndKeep(ctx, conn, addr, name)
}

// takeIdle returns the connection that was kept to a sentinel; nil for none.
func (w *Redis) takeIdle(addr string) *redisconn.Client {
	w.mu.Lock()
	defer w.mu.Unlock()
	conn := w.idle[addr]
	delete(w.idle, addr)
	return conn
}

// askAndKeep asks on a connection, and keeps that if the sentinel knows the group. Else a new one may lead to another.
func (w *Redis) askAndKeep(ctx context.Context, conn *redisconn.Client, addr, name string) (Report, error) {
	report, err := askSentinel(ctx, conn, name)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !report.Known || err != nil || w.closed || len(w.idle) >= 2*MaxSentinels {
		conn.Close()
	} else {
		w.idle[addr] = conn
	}
	return report, err
}

func (w *Redis) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, conn := range w.idle {
		conn.Close()
	}
}

// errUnread marks a command whose reply was not read: after some replies go-redis
// reports an error of the batch and none of the command.
var errUnread = errors.New("redlock: no reply")

// askSentinel asks for the master's address as clients do, since during a failover
// it is right before SENTINEL MASTER is, and for the rest of what counts.
func askSentinel(ctx context.Context, conn *redisconn.Client, name string) (report Report, err error) {
	id := redis.NewStringCmd(ctx, "sentinel", "myid")
	addr := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", name)
	master := redis.NewMapStringStringCmd(ctx, "sentinel", "master", name)
	others := redis.NewSliceCmd(ctx, "sentinel", "sentinels", name)
	commands := []redis.Cmder{id, addr, master, others}
	for _, cmd := range commands {
		cmd.SetErr(errUnread)
	}
	all := conn.Run(ctx, commands...)
	if err := id.Err(); err != nil {
		return report, Refusal(cmp.Or(all, err))
	}
	report.ID = id.Val()
	switch err := addr.Err(); {
	case errors.Is(err, redis.Nil):
		return report, nil // it does not know the name
	case err != nil:
		return report, Refusal(err)
	case len(addr.Val()) != 2:
		return report, errors.New("SENTINEL GET-MASTER-ADDR-BY-NAME returned a reply in an unknown format")
	}
	if err := errors.Join(master.Err(), others.Err()); err != nil {
		return report, Refusal(err)
	}
	report.Known = true
	report.Master = net.JoinHostPort(addr.Val()[0], addr.Val()[1])
	if report.Epoch, err = strconv.ParseInt(master.Val()["config-epoch"], 10, 64); err != nil {
		return report, errors.New("SENTINEL MASTER shows no config-epoch")
	}
	// Since when it has been known as a master; each failover and restart begins it anew.
	age, err := strconv.ParseInt(master.Val()["role-reported-time"], 10, 64)
	if err != nil || age < 0 {
		return report, errors.New("SENTINEL MASTER shows no role-reported-time")
	}
	report.Age = time.Duration(min(age, clock.Longest.Milliseconds())) * time.Millisecond
	for _, v := range others.Val() {
		f := parsePairs(v)
		if f["runid"] != "" {
			report.peerIDs = append(report.peerIDs, f["runid"])
		}
		if f["ip"] != "" && f["port"] != "" {
			report.peerAddrs = append(report.peerAddrs, net.JoinHostPort(f["ip"], f["port"]))
		}
	}
	return report, nil
}

// parsePairs reads a flat list of names and values.
func parsePairs(v any) map[string]string {
	list, _ := v.([]any)
	m := make(map[string]string, len(list)/2)
	for i := 0; i+1 < len(list); i += 2 {
		k, _ := list[i].(string)
		m[k], _ = list[i+1].(string)
	}
	return m
}

// RightsAdvice is what a user of a sentinel does who lacks some.
const RightsAdvice = "give the sentinel's user the rights that redlock acl --sentinel prints"

// sentinelPasswordHint says where the sentinels' password is given.
const sentinelPasswordHint = " (SentinelPassword, or REDLOCK_SENTINEL_PASSWORD for the command)"

// Refusal explains a sentinel's refusal.
func Refusal(err error) error {
	if err = backend.WithoutArgs(err); err == nil {
		return nil
	}
	for _, rule := range [...]struct{ word, do string }{
		{"WRONGPASS", "give the sentinels' own user and password" + sentinelPasswordHint},
		{"NOAUTH", "the sentinel requires a password of its own; give it" + sentinelPasswordHint},
		{"NOPERM", RightsAdvice},
		{"invalid password", "give the sentinels' own password" + sentinelPasswordHint},
		{"without any password configured", "the sentinel has no password; leave SentinelPassword out"},
		{"Unknown sentinel subcommand", "sentinels of Redis 6.2 or newer are needed, for SENTINEL MYID; upgrade the sentinels, even if the servers stay older"},
		{"unknown command 'auth'", diag.CommandAdvice},
		{"unknown command `auth`", diag.CommandAdvice},
		{"unknown command", "this is not a sentinel; give the addresses of the sentinels, usually on port 26379"},
	} {
		if strings.Contains(err.Error(), rule.word) {
			return diag.Wrong("refused", err.Error(), rule.do)
		}
	}
	if do, ok := diag.TLSAdvice(err.Error()); ok {
		return diag.Wrong("refused", err.Error(), do)
	}
	if diag.IsTimeout(err) {
		return fmt.Errorf("no answer within the node timeout: %w", err)
	}
	return err
}
