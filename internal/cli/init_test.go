package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestInitWarnsOnceOfAServerThatHasJustStarted(t *testing.T) {
	addr := redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	env := []string{"REDLOCK_NODES=" + addr, "REDLOCK_NODE_TIMEOUT=2s", "REDLOCK_MAX_TTL=5m"}
	got := call(t, env, "init")
	require.Zero(t, got.code)
	require.Regexp(t, "^redlock: warning: "+addr+" started less than a quarantine ago.*\n$", got.err)
	require.Empty(t, call(t, env, "init").err, "it seals nothing")
}
