package redisproc

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// guardsItsBus lets $REAL_SERVER behave as Redis 8.12 does, which knows the setting and starts no member without it.
const guardsItsBus = `#!/bin/sh
case "$*" in
*"--cluster-bus-port-protected-mode no"*) ;;
*--cluster-enabled*) echo "cluster-bus-port-protected-mode is enabled"; exit 1 ;;
esac
for arg; do
  shift
  [ "$arg" != --cluster-bus-port-protected-mode ] || arg=$REAL_SETTING
  set -- "$@" "$arg"
done
exec "$REAL_SERVER" "$@"
`

func TestStartMember_OpensAGuardedBus(t *testing.T) {
	server, err := Find()
	testmain.Need(t, err)
	t.Setenv("REAL_SERVER", server)
	t.Setenv("REAL_SETTING", "--daemonize") // takes the same value, and changes nothing
	if own := OpenBusArgs(t.Context(), server); own != nil {
		t.Setenv("REAL_SETTING", own[0])
	}

	dir := t.TempDir()
	testmain.WriteProgram(t, filepath.Join(dir, "redis-server"), guardsItsBus)
	t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))

	s, err := startMember(t.Context(), nil)

	require.NoError(t, err)
	require.NoError(t, s.Close())
}
