package redisconn

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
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
