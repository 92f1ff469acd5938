package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// With only the permissions that redlock acl prints, all commands work, and the servers' ACL logs stay empty.
func TestCommands_NeedOnlyThePrintedPermissions(t *testing.T) {
	f := longFleet(t)
	rules := call(t, nil, "acl")
	require.Zero(t, rules.code, rules.err)
	line, _, _ := strings.Cut(rules.out, "\n")
	_, given, ok := strings.Cut(line, "resetkeys")
	require.True(t, ok, line)

	// Each server gets a user with the printed rules and nothing else.
	var admins []*redis.Client
	var nodes []string
	for _, addr := range f.addrs() {
		admin := redis.NewClient(&redis.Options{Addr: addr})
		defer admin.Close()
		args := []any{"acl", "setuser", "locker", "reset", "on", ">p"}
		for word := range strings.FieldsSeq("resetkeys" + given) {
			args = append(args, word)
		}
		require.NoError(t, admin.Do(t.Context(), args...).Err())
		admins = append(admins, admin)
		nodes = append(nodes, "redis://locker:p@"+addr)
	}

	env := append(slices.Clone(f.env[1:]), "REDLOCK_NODES="+strings.Join(nodes, ","))
	good := func(args ...string) said {
		t.Helper()
		got := call(t, env, args...)
		require.Zero(t, got.code, "%v: %s%s", args, got.out, got.err)
		return got
	}

	good("init", "--force")
	good("check")
	good("run", "x", "--", "true")
	require.Contains(t, call(t, env, "inspect", "x").out, "x: free")

	// A key without a TTL gives break something to remove.
	const token = "0123456789abcdef0123456789abcdef"
	for _, admin := range admins {
		require.NoError(t, admin.Set(t.Context(), "lock:x", token, 0).Err())
	}
	good("break", "--yes", "--token", token, "x")

	for _, admin := range admins {
		require.Zero(t, admin.Exists(t.Context(), "lock:x").Val())
		log, err := admin.ACLLog(t.Context(), 10).Result()
		require.NoError(t, err)
		require.Empty(t, log)
	}
}

func TestACL_RefusesAnInvalidUserOrPrefix(t *testing.T) {
	for _, c := range []struct{ flags, says string }{
		{"--user=", `--user "" is no name for a Redis user`},
		{"--user=a b", `--user "a b" is no name for a Redis user`},
		{"--user=a\n", `--user "a\n" is no name for a Redis user`},
		{"--user=\xff", `"--user=\xff" is not valid UTF-8`},
		{"--prefix=a\t", "--prefix must be"},
		{"--prefix=" + strings.Repeat("x", 129), "--prefix must be"},
		{"--prefix=redlock:", "choose another prefix"},
	} {
		r := call(t, nil, strings.Split("acl,"+c.flags, ",")...)
		require.Equal(t, exitUsage, r.code, c.flags)
		require.Contains(t, r.err, c.says, c.flags)
		require.Empty(t, r.out, c.flags)
	}
}

func TestACLOfASentinelIsTheSameForEveryVersion(t *testing.T) {
	want := call(t, nil, "acl", "--sentinel")
	for _, version := range []string{"6.2", "valkey 9.1", "latest"} {
		require.Equal(t, want, call(t, nil, "acl", "--sentinel", "--server-version", version))
	}

	r := call(t, nil, "acl", "--sentinel", "--server-version", "6.0")
	require.Equal(t, said{exitOK, want.out, r.err}, r)
	require.Contains(t, r.err, "6.2 or newer")
}

func TestCheck_AdvisesSufficientACLsForTheEmptyPrefix(t *testing.T) {
	f := longFleet(t)
	require.Zero(t, call(t, f.env, "--prefix=", "init", "--force").code)
	allow := func(rules string) {
		for _, s := range f.servers {
			require.NoError(t, redistest.Admin(t, s).ACLSetUser(t.Context(), "default", strings.Fields(rules)...).Err())
		}
	}

	const records = "~redlock:?:* ~redlock:seal: ~redlock:quarantine:"
	for _, command := range []string{"ls id:*", "top --count=1 id:*", "check"} {
		args := strings.Fields("--prefix= " + command)
		allow("resetkeys ~id:* " + records)

		advice := strings.Join(strings.Fields(call(t, f.env, "--prefix=", "check").out), " ")
		require.Contains(t, advice, "add "+records+" ~* to")
		require.Contains(t, advice, "the redlock command and health checks need the last pattern as it is")

		allow(records + " ~*")
		r := call(t, f.env, args...)
		require.Zero(t, r.code, r.out+r.err)
		require.NotContains(t, r.out, "NOPERM")
	}
}
