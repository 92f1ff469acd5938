package scenarios

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/redlock-go/redlock/fence/fenceredis" // which has a script, too
	"github.com/redlock-go/redlock/redlocktest"
)

// A program that enforces FIPS 140 starts, and locks: SHA-1 only names scripts.
func TestLocksWhereFIPSIsEnforced(t *testing.T) {
	const mode = "GODEBUG=fips140=only"
	if os.Getenv("REDLOCK_FIPS_CHILD") != "" {
		l, _ := redlocktest.NewLocker(t, 3)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLocksWhereFIPSIsEnforced$")
	child.Env = append(os.Environ(), mode, "REDLOCK_FIPS_CHILD=1")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
