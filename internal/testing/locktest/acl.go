package locktest

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// ACLServers are real servers with a user that may do what redlock acl prints.
type ACLServers struct {
	Servers []*redisproc.Server
	Admins  []*redis.Client
	Nodes   []redlock.Node
	Rules   string
}

// The user of ACLServers.
const (
	ACLUser     = "locker"
	ACLPassword = "s3cret"
)

// StartACL starts n servers that have the user.
func StartACL(t *testing.T, n int) *ACLServers {
	t.Helper()
	a := &ACLServers{Servers: redistest.Start(t, n, redisproc.Options{})}
	for _, s := range a.Servers {
		admin := redis.NewClient(&redis.Options{Addr: s.Addr()})
		t.Cleanup(func() { _ = admin.Close() })
		a.Admins = append(a.Admins, admin)
		if a.Rules == "" {
			var err error
			a.Rules, err = acl.Rules(acl.Need{Version: redistest.Info(admin.Info(t.Context(), "server").Val(), "redis_version"), Prefix: DefaultPrefix})
			require.NoError(t, err)
		}
		a.Nodes = append(a.Nodes, redlock.Master(&redis.Options{Addr: s.Addr(), Username: ACLUser, Password: ACLPassword}))
	}
	a.Allow(t, a.Rules)
	return a
}

// Allow gives the user some rules and no others.
func (a *ACLServers) Allow(t *testing.T, rules string) {
	t.Helper()
	args := []any{"acl", "setuser", ACLUser, "reset", "on", ">" + ACLPassword}
	for word := range strings.FieldsSeq(rules) {
		args = append(args, word)
	}
	for _, admin := range a.Admins {
		require.NoError(t, admin.Do(t.Context(), args...).Err())
	}
}

// Locker has patience for a busy machine.
func (a *ACLServers) Locker(t *testing.T, patience time.Duration) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(a.Nodes, redlock.WithMaxTTL(3*time.Second), redlock.WithTTL(3*time.Second), redlock.WithNodeTimeout(patience))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

// Refused are what the servers refused the user.
func (a *ACLServers) Refused(t *testing.T) (all []string) {
	t.Helper()
	for _, admin := range a.Admins {
		log, err := admin.ACLLog(t.Context(), 100).Result()
		require.NoError(t, err)
		for _, e := range log {
			all = append(all, e.Context+" "+e.Reason+" "+e.Object)
		}
	}
	return all
}

// Used are the commands that were called on some server.
func (a *ACLServers) Used(t *testing.T) map[string]bool {
	t.Helper()
	used := make(map[string]bool)
	for _, admin := range a.Admins {
		for line := range strings.Lines(admin.Info(t.Context(), "commandstats").Val()) {
			name, _, _ := strings.Cut(strings.TrimPrefix(line, "cmdstat_"), ":")
			used[name] = true
		}
	}
	return used
}

// Queue runs the calls of a queue on one server.
func (a *ACLServers) Queue(t *testing.T) {
	t.Helper()
	conn, err := DialerOf(a.Nodes[2]).Dial(t.Context(), 5*time.Second)
	require.NoError(t, err)
	defer conn.Close()
	q := backend.Queue{
		QueueKey: backend.QueuePrefix + "lock:q", EndsKey: backend.EndsPrefix + "lock:q", CounterKey: backend.QueueCounterPrefix + "lock:q",
		Who: "redlock:wake:nobody.1w", InTurn: true, Number: 1, Highest: 1, Lease: time.Second, Count: 1,
	}
	calls := []backend.Call{
		{Op: backend.Acquire, Key: "lock:q", Token: "t", TTL: time.Second, Queue: q},
		inspect.Call("lock:q", ""),
		{Op: backend.Register, Key: "lock:q", LabelKey: backend.LabelKey("lock:q"), Queue: q},
		{Op: backend.Notify, Key: "lock:q", Queue: q},
		{Op: backend.Yield, Key: "lock:q", Token: "u", TTL: time.Millisecond, Queue: q},
		{Op: backend.Read, Key: "lock:q", LabelKey: backend.LabelKey("lock:q")},
		{Op: backend.ReadType, Key: "lock:q"},
		{Op: backend.Try, Key: "lock:none"},
		{Op: backend.Release, Key: "lock:q", Token: "t", Queue: q},
		{Op: backend.Leave, Key: "lock:q", Queue: q},
		{Op: backend.Acquire, Key: "lock:q", Token: "r", TTL: time.Second, Shared: true, Queue: q},
		{Op: backend.Extend, Key: "lock:q", Token: "r", MarkKey: backend.MarkKey("lock:q", "r"), TTL: time.Second, Shared: true},
		{Op: backend.Claim, Key: "lock:q", Token: "w", ClaimKey: backend.AskPrefix + "lock:q", TTL: time.Second},
		{Op: backend.Release, Key: "lock:q", Token: "r", Queue: q, Shared: true},
		{Op: backend.Claim, Key: "lock:q", Token: "w", ClaimKey: backend.AskPrefix + "lock:q"},
		{Op: backend.Claim, Key: "lock:q", Token: "w", ClaimKey: backend.RunPrefix + "lock:q", TTL: time.Second},
		inspect.KeyCall(backend.RunPrefix + "lock:q"),
	}
	redistest.Do(t, conn, calls[0]) // with the source of its script
	redistest.Do(t, conn, backend.Call{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "redlock:seal:lock:", QuarantineKey: "redlock:quarantine:lock:"}})
	for i, r := range redistest.Do(t, conn, calls...) {
		require.NoError(t, r.Err, "%v", calls[i].Op)
	}
}
