package testmain

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASignalReachesAProgramUnderNohup(t *testing.T) {
	// What a process ignores is set before it starts, so the test starts itself again.
	const isIgnoring = "TEST_IGNORES_SIGNALS"
	if os.Getenv(isIgnoring) == "" {
		again := exec.CommandContext(t.Context(), "sh", "-c", `trap '' HUP INT; exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), isIgnoring+"=1")

		printed, err := again.CombinedOutput()
		require.NoError(t, err, "%s", printed)
		return
	}

	for name, ending := range map[string]string{"HUP": "signal: hangup", "INT": "signal: interrupt"} {
		err := exec.CommandContext(t.Context(), "sh", "-c", "kill -"+name+" $$").Run()
		require.EqualError(t, err, ending)
	}
}
