package redisconn

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func allScripts() []script {
	return []script{
		acquireScript, ticketScript, extendScript, releaseScript, inspectScript, breakScript, sealScript, rightsScript, peekScript, listsScript,
		fencedScript, raiseScript, lookScript, idleScript,
		acquireAllScript, extendAllScript, releaseAllScript, raiseAllScript, releaseManyScript,
		acquireInTurnScript, fencedInTurnScript, allInTurnScript, registerScript, leaveScript, yieldScript, notifyScript, readScript,
		acquireSharedScript, extendSharedScript, releaseSharedScript, claimScript, recordScript,
	}
}

func TestAllScriptsCompileWithoutTheirComments(t *testing.T) {
	source, err := os.ReadFile("script.go")
	require.NoError(t, err)
	require.Len(t, allScripts(), strings.Count(string(source), "= newScript("), "allScripts lists them all")
	admin := redistest.Admin(t, redistest.Start(t, 1, redisproc.Options{})[0])
	for _, sc := range allScripts() {
		require.NotContains(t, sc.source, "--")
		sha, err := admin.ScriptLoad(t.Context(), sc.source).Result()
		require.NoError(t, err)
		require.Equal(t, sc.sha, sha)
	}
}

// luaText finds the strings of Lua, the beginnings of its long strings and long comments, and its other comments.
var luaText = regexp.MustCompile(`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|(?:--)?\[=*\[|--.*`)

// misread returns the first piece of Lua that withoutComments would damage, "" if there is none.
func misread(source string) string {
	for _, text := range luaText.FindAllString(source, -1) {
		isString, isLong := text[0] == '\'' || text[0] == '"', strings.Trim(text, "-=") != "" && strings.Trim(text, "-[=") == ""
		if isLong || isString && strings.Contains(text, "--") {
			return text
		}
	}
	return ""
}

func TestNoScriptHasDashesInAString(t *testing.T) {
	files, err := filepath.Glob("scripts/*.lua")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Empty(t, misread(string(source)), file)
	}
}

func TestMisreadRejectsBadInput(t *testing.T) {
	for _, source := range []string{`x = 'a--b'`, `x = "it's" .. "--"`, `x = 'a\'--'`, "x = [[a]]", "--[==[ a\nb ]==]", "-- it's\nx = '--'"} {
		require.NotEmpty(t, misread(source), source)
	}
	require.Empty(t, misread("x = 'a' -- 'b--c'\ny = t[u[1]]"))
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
func TestASealIsNeverUnfinished(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	for _, call := range []backend.Call{sealOf("", "one"), {Op: backend.Hello, SealKey: "s", QuarantineKey: "q"}} {
		require.NoError(t, admin.ScriptFlush(t.Context()).Err())
		r := make([]backend.Reply, 1)
		require.NoError(t, backend.Do(c, []backend.Call{call}, r))
		require.Equal(t, "one", r[0].Seal, "%v", r[0].Err)
	}
}
