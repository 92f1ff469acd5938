package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFlocksFlagsAndPermits(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	defer f.hold(t, "job#0")()
	require.Equal(t, exitHeld, run(t, f.env, "run", "-n", "job#0", "--", "true").code)
	require.Equal(t, exitHeld, run(t, f.env, "run", "-w", "0.1", "--permits", "1", "job", "--", "true").code)
	require.Equal(t, exitUsage, run(t, f.env, "run", "-n", "-w", "1m", "job", "--", "true").code)
	require.Equal(t, exitUsage, run(t, f.env, "run", "--permits", "2", "--shared", "job", "--", "true").code)
	r := run(t, append(f.env, "REDLOCK_PERMITS=2"), "run", "-v", "job", "--", "sh", "-c", "echo $REDLOCK_NAME$REDLOCK_PERMITS")
	require.Equal(t, "job#1\n", r.out, r.err)
	require.Regexp(t, `(?s)acquired "job#1" after .*fencing token \d+\n.*released "job#1" after .*exit code 0`, r.err)
}

func TestAPeriodOfZeroIsTold(t *testing.T) {
	t.Parallel()
	r := run(t, longFleet(t).env, "run", "--once-per", "0", "job", "--", "true")
	require.Zero(t, r.code, r.err)
	require.Contains(t, r.err, "--once-per is 0, so there is no period")
}
