package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheLogHasTheStyleOfTheWarnings(t *testing.T) {
	var out strings.Builder
	a := &app{flags: &grammar{}, stderr: lineWriter{&out}}
	logTo(a.logOutput()).Warn("redlock: no fields")
	logTo(a.logOutput()).Warn(`redlock: a "word"`, "name", "a\n msg=\x1b", "n", 1)
	require.Equal(t, "redlock: warning: no fields\n"+`redlock: warning: a "word": name="a\n msg=\x1b" n=1`+"\n", out.String())
}

func TestTheLogPrintsTheErrorOfSeveralNodesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := logTo((&app{flags: &grammar{}, stderr: lineWriter{&out}}).logOutput())
		printed := func(node, err string) string {
			out.Reset()
			log.Warn("redlock: a node does not vote", "node", node, "error", err)
			_, text, _ := strings.Cut(strings.TrimSpace(out.String()), "node=")
			return text
		}

		require.Equal(t, `a:1 error="wrong password"`, printed("a:1", "wrong password"))
		require.Equal(t, `b:1 error="as for a:1"`, printed("b:1", "wrong password"))
		require.Equal(t, `"c 1" error="as for a:1"`, printed("c 1", "wrong password"))
		require.Equal(t, `b:1 error="disk full"`, printed("b:1", "disk full"))
		require.Equal(t, `b:1 error="disk full"`, printed("b:1", "disk full"), "a node does not refer to itself")

		time.Sleep(togetherWithin)
		require.Equal(t, `a:1 error="disk full"`, printed("a:1", "disk full"))
	})
}
