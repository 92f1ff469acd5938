package redlock

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// aclServers are real servers with a user that may do what redlock acl prints.
type aclServers struct {
	servers []*redisproc.Server
	admins  []*redis.Client
	nodes   []Node
	rules   string
}

const aclUser, aclPassword = "locker", "s3cret"

func startACL(t *testing.T, n int) *aclServers {
	t.Helper()
	a := &aclServers{servers: redistest.Start(t, n, redisproc.Options{})}
	for _, s := range a.servers {
		admin := redis.NewClient(&redis.Options{Addr: s.Addr()})
		t.Cleanup(func() { _ = admin.Close() })
		a.admins = append(a.admins, admin)
		if a.rules == "" {
			var err error
			a.rules, err = acl.Rules(acl.Need{Version: redistest.Info(admin.Info(t.Context(), "server").Val(), "redis_version"), Prefix: usualPrefix})
			require.NoError(t, err)
		}
		a.nodes = append(a.nodes, Master(&redis.Options{Addr: s.Addr(), Username: aclUser, Password: aclPassword}))
	}
	a.allow(t, a.rules)
	return a
}

// allow gives the user some rules and no others.
func (a *aclServers) allow(t *testing.T, rules string) {
	t.Helper()
	args := []any{"acl", "setuser", aclUser, "reset", "on", ">" + aclPassword}
	for word := range strings.FieldsSeq(rules) {
		args = append(args, word)
	}
	for _, admin := range a.admins {
		require.NoError(t, admin.Do(t.Context(), args...).Err())
	}
}

// locker has patience for a busy machine.
func (a *aclServers) locker(t *testing.T, patience time.Duration) *Locker {
	t.Helper()
	l, err := New(a.nodes, WithMaxTTL(3*time.Second), WithTTL(3*time.Second), WithNodeTimeout(patience))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

// refused are what the servers refused the user.
func (a *aclServers) refused(t *testing.T) (all []string) {
	t.Helper()
	for _, admin := range a.admins {
		log, err := admin.ACLLog(t.Context(), 100).Result()
		require.NoError(t, err)
		for _, e := range log {
			all = append(all, e.Context+" "+e.Reason+" "+e.Object)
		}
	}
	return all
}

// used are the commands that were called on some server.
func (a *aclServers) used(t *testing.T) map[string]bool {
	t.Helper()
	used := make(map[string]bool)
	for _, admin := range a.admins {
		for line := range strings.Lines(admin.Info(t.Context(), "commandstats").Val()) {
			name, _, _ := strings.Cut(strings.TrimPrefix(line, "cmdstat_"), ":")
			used[name] = true
		}
	}
	return used
}

// The whole life of a lock needs what redlock acl prints, all of it, and nothing else.
func TestSYS07_TheRightsAreEnoughForEverything(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := startACL(t, 3)
	for _, admin := range a.admins {
		require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
	}
	l, other := a.locker(t, time.Second), a.locker(t, time.Second)
	require.NoError(t, l.Init(t.Context()))

	lease, err := l.Acquire(t.Context(), "x", WithLabel("me"), WithFencing())
	require.NoError(t, err)
	require.NotZero(t, lease.Fence())
	require.Eventually(t, func() bool { return a.used(t)["pexpire"] }, 10*time.Second, 10*time.Millisecond, "renewed")
	require.NoError(t, lease.Extend(t.Context(), time.Second))
	held, err := l.Held(t.Context(), "")
	require.NoError(t, err)
	require.Len(t, held, 1)
	woken := make(chan error, 1)
	go func() { woken <- other.Do(context.Background(), "x", func(context.Context) error { return nil }) }()
	require.Eventually(t, func() bool { return a.used(t)["zadd"] }, 5*time.Second, 10*time.Millisecond, "it waits")
	require.NoError(t, lease.Release(t.Context()))
	require.NoError(t, <-woken)
	many, err := l.AcquireAll(t.Context(), []string{"a", "b"}, WithFencing(), WithLabel("me"))
	require.NoError(t, err)
	require.NoError(t, many.Extend(t.Context(), time.Second))
	require.NoError(t, many.Release(t.Context()))

	lease, err = l.Acquire(t.Context(), "y", WithoutRenewal())
	require.NoError(t, err)
	s, err := l.Inspect(t.Context(), "y")
	require.NoError(t, err)
	require.True(t, s.Held)
	require.NoError(t, other.Break(t.Context(), "y", lease.Token()))
	require.ErrorIs(t, lease.Release(t.Context()), ErrLost)
	a.queue(t)

	require.NoError(t, a.admins[0].FlushAll(t.Context()).Err())
	require.Eventually(t, func() bool { // the other two may have a lock won and freed before this node is asked
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		return a.admins[0].Exists(t.Context(), nodesOf(l).Deployment.SealKey).Val() == 1
	}, 5*time.Second, 10*time.Millisecond, "sealed again")
	a.servers[1].Stop()
	_, _ = l.TryAcquire(t.Context(), "z", WithoutRenewal())
	time.AfterFunc(2*time.Second, a.servers[1].Cont) // after the node timeout
	require.Eventually(t, func() bool { return a.used(t)["client|kill"] }, 10*time.Second, 10*time.Millisecond,
		"the connection of the node that hung is ended")
	for _, r := range l.Check(t.Context()) {
		for _, f := range r.Findings {
			require.NotEqual(t, diag.TakeRights, f.Do, "%+v", f)
		}
	}
	require.NoError(t, l.Reseal(t.Context()))

	require.Empty(t, a.refused(t))
	used := a.used(t)
	for word := range strings.FieldsSeq(a.rules) {
		if name, ok := strings.CutPrefix(word, "+"); ok {
			require.True(t, used[name], "%s is allowed, and nothing used it", name)
		}
	}
}

// queue runs the calls of a queue on one server.
func (a *aclServers) queue(t *testing.T) {
	t.Helper()
	conn, err := dialerOf(a.nodes[2]).Dial(5 * time.Second)
	require.NoError(t, err)
	defer conn.Close()
	q := backend.Queue{
		QueueKey: backend.QueuePrefix + "lock:q", EndsKey: backend.EndsPrefix + "lock:q", TicketKey: backend.TicketPrefix + "lock:q",
		Who: "redlock:wake:nobody.1", Lease: time.Second, TicketTTL: time.Minute, Places: 9,
	}
	wake := backend.WakePrefix + "lock:q"
	calls := []backend.Call{
		{Op: backend.Acquire, Key: "lock:q", Token: "t", TTL: time.Second, Queue: q},
		{Op: backend.Inspect, Key: "lock:q", LabelKey: backend.LabelKey("lock:q"), Queue: q},
		{Op: backend.Register, WakeKey: wake, Channel: "redlock:wake:a", TTL: time.Second},
		{Op: backend.Register, WakeKey: wake, Channel: "redlock:wake:b", TTL: time.Second},
		{Op: backend.PassOn, WakeKey: wake, Channel: "redlock:wake:a", Key: "lock:q"},
		{Op: backend.Unregister, WakeKey: wake, Channel: "redlock:wake:a"},
		{Op: backend.Probe, Key: "lock:q"},
		{Op: backend.Release, Key: "lock:q", Token: "t", WakeKey: wake, Queue: q},
		{Op: backend.Leave, Key: "lock:q", WakeKey: wake, Queue: q},
		{Op: backend.Acquire, Key: "lock:q", Token: "r", TTL: time.Second, Shared: true, ClaimKey: backend.ClaimPrefix + "lock:q", Queue: q},
		{Op: backend.Extend, Key: "lock:q", Token: "r", MarkKey: backend.MarkKey("lock:q", "r"), TTL: time.Second, Shared: true},
		{Op: backend.Claim, Key: "lock:q", Token: "w", ClaimKey: backend.ClaimPrefix + "lock:q", TTL: time.Second},
		{Op: backend.Release, Key: "lock:q", Token: "r", WakeKey: wake, Queue: q, Shared: true},
		{Op: backend.Claim, Key: "lock:q", Token: "w", ClaimKey: backend.ClaimPrefix + "lock:q"},
		{Op: backend.Claim, Key: "lock:q", Token: "w", ClaimKey: backend.RunPrefix + "lock:q", TTL: time.Second},
		{Op: backend.Inspect, Key: backend.RunPrefix + "lock:q", LabelKey: backend.RunPrefix + "lock:q"},
	}
	replies := make([]backend.Reply, len(calls))
	require.NoError(t, conn.Do(calls[:1], replies)) // the scripts are not there yet
	require.NoError(t, conn.Do([]backend.Call{{Op: backend.Hello, SealKey: "redlock:seal:lock:", QuarantineKey: "redlock:quarantine:lock:"}}, replies[:1]))
	require.NoError(t, conn.Do(calls, replies))
	for i, r := range replies {
		require.NoError(t, r.Err, "%v", calls[i].Op)
	}
}

// A Cluster's members want one command more, and have the lock's keys in its buckets.
func TestACLOfACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := startCluster(t, 3, 0)
	rules, err := acl.Rules(acl.Need{Prefix: usualPrefix, Cluster: true})
	require.NoError(t, err)
	a := &aclServers{servers: c.Masters}
	for _, s := range c.Masters {
		admin := redis.NewClient(&redis.Options{Addr: s.Addr()})
		defer admin.Close()
		a.admins = append(a.admins, admin)
	}
	a.allow(t, rules)
	a.nodes = Cluster(&redis.ClusterOptions{Addrs: c.Addrs(), Username: aclUser, Password: aclPassword}, 3)
	l := a.locker(t, 5*time.Second)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(ctx context.Context) error {
		_, err := l.Inspect(ctx, "x")
		return err
	}, WithFencing(), WithLabel("me"), WithOncePer(time.Hour)))
	_, err = l.TryAcquire(t.Context(), "x", WithOncePer(time.Hour))
	require.ErrorIs(t, err, ErrDone)
	require.Empty(t, a.refused(t))
}

// The sentinels have users of their own.
func TestACLOfSentinels(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startGroup(t)
	a := &aclServers{}
	for _, addr := range g.Addrs() {
		admin := redis.NewClient(&redis.Options{Addr: addr})
		defer admin.Close()
		a.admins = append(a.admins, admin)
	}
	a.allow(t, acl.Sentinel)
	a.nodes = []Node{Sentinel(&redis.FailoverOptions{
		MasterName: g.Name, SentinelAddrs: g.Addrs(), SentinelUsername: aclUser, SentinelPassword: aclPassword,
	})}
	l := a.locker(t, 5*time.Second)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	w := nodesOf(l).Groups[0]
	require.Eventually(t, func() bool { // every sentinel is heard
		w.Mu.Lock()
		defer w.Mu.Unlock()
		for _, subscription := range w.Subscriptions {
			if subscription == nil {
				return false
			}
		}
		return len(w.Subscriptions) == 3
	}, 5*time.Second, 10*time.Millisecond)
	require.Empty(t, a.refused(t))
	require.NotContains(t, found(l.Check(t.Context())[0], Warning), "SUBSCRIBE")
	for _, lacks := range []string{" +subscribe", " &+switch-master"} {
		a.allow(t, strings.Replace(acl.Sentinel, lacks, "", 1))
		require.Contains(t, found(l.Check(t.Context())[0], Warning), "SUBSCRIBE is refused by a sentinel", lacks)
	}
	a.allow(t, strings.Replace(acl.Sentinel, " +sentinel|master", "", 1))
	r := a.locker(t, 5*time.Second).Check(t.Context())[0]
	require.Contains(t, found(r, Problem), "'sentinel|master' command -> give the sentinel's user the rights that redlock acl --sentinel prints")
}

// Whatever else the user tries is refused, also from a script.
func TestACLRefusesAnythingMore(t *testing.T) {
	a := startACL(t, 1)
	user := redis.NewClient(&redis.Options{Addr: a.servers[0].Addr(), Username: aclUser, Password: aclPassword, Protocol: 2, DisableIdentity: true})
	defer user.Close()
	require.NoError(t, user.Set(t.Context(), "lock:x", "t", time.Second).Err())
	for _, cmd := range []string{
		"set other v", "get other", "set lock v", "set redlock:l:other v", "get redlock:seal:other:", "del redlock:seal:lock:x", "mget redlock:seal:lock: other",
		"flushall", "flushdb", "keys *", "config get maxmemory", "config set maxmemory 1", "debug object lock:x", "shutdown nosave", "acl whoami", "acl list",
		"rename lock:x lock:y", "incr lock:x", "append lock:x y", "unlink lock:x", "persist lock:x", "getdel lock:x", "dump lock:x", "select 1", "swapdb 0 1",
		"client list", "client pause 1", "client no-evict on", "script flush", "script kill", "function list", "replicaof no one", "failover", "wait 0 0",
		"publish other hi", "subscribe other", "psubscribe *", "monitor", "sync", "slowlog get", "module list", "save", "bgsave", "randomkey", "dbsize", "multi",
	} {
		var args []any
		for word := range strings.FieldsSeq(cmd) {
			args = append(args, word)
		}
		err := user.Do(t.Context(), args...).Err()
		require.ErrorContains(t, err, "NOPERM", cmd)
	}
	for _, script := range []string{
		"return redis.call('GET', 'other')", "return redis.call('FLUSHALL')", "return redis.call('INCR', 'lock:x')", "return redis.call('PUBLISH', 'other', 'hi')",
	} {
		require.Error(t, user.Eval(t.Context(), script, nil).Err(), script)
	}
	require.Equal(t, "t", a.admins[0].Get(t.Context(), "lock:x").Val())
}

// A user without one of the rights is told which one, and what to do. What is found
// when the node is asked at all is an error of every call.
func TestSYS07_ARightThatLacksIsNamed(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := startACL(t, 1)
	l := a.locker(t, 5*time.Second)
	require.NoError(t, l.Init(t.Context()))
	for word := range strings.FieldsSeq(a.rules) {
		name, ok := strings.CutPrefix(word, "+")
		if !ok || name == "ping" || name == "client|setname" || name == "script|load" || name == "delex" { // only the server's log misses these
			continue
		}
		a.allow(t, strings.Replace(a.rules+" ", " "+word+" ", " ", 1))
		l := a.locker(t, 5*time.Second)
		r := l.Check(t.Context())[0]
		says := found(r, Problem) + found(r, Warning)
		require.Contains(t, says, "redlock acl", name)
		if !strings.Contains(strings.ToLower(strings.ReplaceAll(says, "|", " ")), strings.ReplaceAll(name, "|", " ")) {
			t.Errorf("%s is not named: %s", name, says)
		}
		require.NotContains(t, fmt.Sprint(r), aclPassword)
	}
	a.allow(t, strings.Replace(a.rules, "~redlock:?:lock:*", "~redlock:l:lock:*", 1))
	r := a.locker(t, 5*time.Second).Check(t.Context())[0]
	require.False(t, r.OK)
	require.Regexp(t, "permissions to access (one of the keys|a key)", found(r, Problem)) // of 7.0, and from 7.2 on

	a.allow(t, strings.Replace(a.rules, " +evalsha", "", 1))
	_, err := a.locker(t, 5*time.Second).TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "evalsha")
	require.ErrorContains(t, err, "redlock acl")
	require.NotContains(t, err.Error(), aclPassword)
}
