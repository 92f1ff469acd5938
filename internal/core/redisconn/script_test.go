package redisconn

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestAllScriptsCompileWithoutTheirComments(t *testing.T) {
	admin := redistest.Admin(t, redistest.Start(t, 1, redisproc.Options{})[0])
	for _, sc := range scripts.All() {
		require.NotContains(t, sc.Source, "--")
		sha, err := admin.ScriptLoad(t.Context(), sc.Source).Result()
		require.NoError(t, err)
		require.Equal(t, sc.SHA, sha)
	}
}

func TestASourceIsSentOncePerConnection(t *testing.T) {
	const mine, deleted = "*1\r\n:1\r\n", ":1\r\n"
	for range 2 {
		c, nc := scripted(mine, mine, deleted, mine, deleted)
		redistest.Do(t, c, extendOf("a", "t"), extendOf("b", "t"))
		redistest.Do(t, c, releaseOf("a", "t"), extendOf("b", "t"), releaseOf("b", "t"))
		require.Equal(t, []string{"eval", "evalsha", "eval", "evalsha", "evalsha"}, nc.sent)
	}
}

// A Conn sends nothing again by itself: an extend that ran behind its release would bring the lock back.
func TestAForgottenScriptLeavesItsCallUnfinished(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	extend := extendOf("k", "t")
	redistest.Do(t, c, extend, labelledOf("other", "t"))
	require.NoError(t, admin.ScriptFlush(t.Context()).Err())

	r := make([]backend.Reply, 2)
	require.NoError(t, backend.Do(c, []backend.Call{extend, releaseOf("k", "t")}, r))
	require.Equal(t, []backend.Code{backend.Error, backend.Deleted}, redistest.Codes(r))
	require.True(t, r[0].NoScript)
	require.Zero(t, admin.Exists(t.Context(), "k").Val())

	clear(r)
	extend.Resumed = true
	require.NoError(t, backend.Do(c, []backend.Call{extend, labelledOf("j", "t")}, r))
	require.Equal(t, []backend.Reply{{Code: backend.Readded}, {Code: backend.OK}}, r, "the other scripts are sent anew, too")
}

// Nobody resumes a Seal or a Hello, so they bring their source every time.
func TestSealAndHelloSucceedAfterAScriptFlush(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	for _, call := range []backend.Call{sealOf("", "one"), {Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}}} {
		require.NoError(t, admin.ScriptFlush(t.Context()).Err())
		r := make([]backend.Reply, 1)
		require.NoError(t, backend.Do(c, []backend.Call{call}, r))
		require.Equal(t, "one", r[0].Seal, "%v", r[0].Err)
	}
}

// Each server has its own words for a command that a script may not run, and most give only the script's line.
func TestRefusalsInScriptsNameTheCommand(t *testing.T) {
	// Other commands and another script come first in the batch.
	refusalOfExtend := func(text string) error {
		c, _ := scripted("+OK\r\n", "+string\r\n", ":5\r\n", ":1\r\n", "-"+text+"\r\n")
		c.name = "redlock"
		return redistest.Do(t, c, backend.Call{Op: backend.ReadType, Key: "a"}, releaseOf("a", "t"), extendOf("b", "t"))[2].Err
	}

	before, _, _ := strings.Cut(extendScript.Source, "call('PEXPIRE'")
	line := strings.Count(before, "\n") + 1
	redis6 := fmt.Sprintf("ERR Error running script (call to f_%s): @user_script:%d: @user_script: %[2]d: ", extendScript.SHA, line)
	later := fmt.Sprintf(" script: %s, on @user_script:%d.", extendScript.SHA, line)
	valkey91 := fmt.Sprintf(" script: on @user_script:%d.", line)
	const denied = "The user executing the script can't run this command or subcommand"

	for text, want := range map[string]string{
		redis6 + "Unknown Redis command called from Lua script": "Unknown Redis command called from Lua script: PEXPIRE",
		redis6 + denied: denied + ": PEXPIRE",
		"ERR Unknown Redis command called from script" + later: "ERR Unknown Redis command called from script: PEXPIRE",
		"ERR Unknown command called from script" + later:       "ERR Unknown command called from script: PEXPIRE",
		"ERR Unknown command called from script" + valkey91:    "ERR Unknown command called from script: PEXPIRE",
		"ERR " + denied + later:                                "ERR " + denied + ": PEXPIRE",
	} {
		err := refusalOfExtend(text)
		require.EqualError(t, err, want)
		require.ErrorIs(t, diag.Explain(err), diag.ErrDenied)
	}

	t.Run("a position that has no command changes nothing", func(t *testing.T) {
		for _, position := range []string{"", " script: on @user_script:0.", " script: on @user_script:99999999999999999999."} {
			require.EqualError(t, refusalOfExtend("ERR "+denied+position), "ERR "+denied+position)
		}
	})
}

func TestMissingCommand_IsNamed_OnEachVersion(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{Args: []string{"--rename-command", "PTTL", ""}})[0]
	require.NoError(t, redistest.Admin(t, s).Set(t.Context(), "q", "1", time.Hour).Err())
	conn, err := New(&redis.Options{Addr: s.Addr()}).Dial(t.Context(), 5*time.Second)
	require.NoError(t, err)
	defer conn.Close()

	hello := backend.Call{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}}
	inCacheMode := hello
	inCacheMode.LedgerKey = "redlock:d:"

	for _, call := range []backend.Call{hello, inCacheMode, sealOf("", "one")} {
		r := make([]backend.Reply, 1)
		require.NoError(t, backend.Do(conn, []backend.Call{call}, r))
		require.ErrorContains(t, r[0].Err, "script: PTTL")
	}
}
