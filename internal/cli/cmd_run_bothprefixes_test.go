package cli

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAnEmptyPrefixExcludesTheClientsOfBothPrefixes(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := prefixedFleet(t, "", "", "lock:")
	for _, prefix := range []string{"", "lock:"} {
		lease := f.holdUnder(t, prefix)
		f.exits(t, exitHeld, "run", "-n", "--once-per=1h", "job", "--", "true")
		require.NoError(t, lease.Release(t.Context()))
		for _, command := range []string{"run", "elect"} {
			f.exits(t, exitHeld, command, "job", "--", os.Args[0], "--prefix="+prefix, "run", "-n", "job", "--", "true")
		}
	}
	require.Empty(t, f.exits(t, exitOK, "run", "-n", "--once-per=1h", "job", "--", "true").err, "a refused run leaves no lock and no record")
	f.exits(t, exitOK, "run", "--shared", "doc", "--", os.Args[0], "run", "-n", "--shared", "doc", "--", "true")
	f.exits(t, exitOK, "run", "--hold-at-least=10s", "brief", "--", "true")
	f.exits(t, exitOK, "--prefix=", "inspect", "brief")
	require.Contains(t, f.exits(t, exitOK, "ls").err, "sealed for both")
}

func TestAnEmptyPrefixIgnoresADeploymentWithOtherSettings(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "", "lock:")
	f.exits(t, exitOK, "--prefix=", "--max-ttl=1m", "init")
	f.exits(t, exitOK, "run", "-n", "job", "--", "true")
}

func TestAnEmptyPrefixWarnsOfASealWithOtherSettings(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "")
	f.exits(t, exitOK, "--prefix=", "--max-ttl=1m", "init")
	require.Contains(t, f.exits(t, exitConfig, "run", "-n", "job", "--", "true").err, "unset the variable")
}

func TestAPrefixThatIsSealedDuringTheWaitIsLockedToo(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for first, later := range map[string]string{"": "lock:", "lock:": ""} {
		for _, command := range []string{"run", "elect"} {
			f := prefixedFleet(t, "", first)
			lease := f.holdUnder(t, first)
			cmd := process(t, f.env, command, "job", "--", os.Args[0], "--prefix="+later, "inspect", "job")
			require.NoError(t, cmd.Start())
			t.Cleanup(func() { _ = cmd.Process.Kill() })
			require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick)
			f.exits(t, exitOK, "--prefix="+later, "init", "--force")
			require.NoError(t, lease.Release(t.Context()))
			require.NoError(t, cmd.Wait(), "%s holds no lock under %q", command, later)
		}
	}
}

func TestASignalEndsTheWaitForTheSecondLock(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"run", "elect"} {
		f := prefixedFleet(t, "", "", "lock:")
		f.holdUnder(t, "")
		cmd := process(t, f.env, command, "job", "--", "true")
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick)
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		require.EqualError(t, cmd.Wait(), "exit status 143")
		f.free(t)
	}
}

func TestTheLossOfTheSecondLockStopsTheCommand(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := prefixedFleet(t, "", "", "lock:")
	wait, _, _ := started(t, f, "exec sleep 30")
	for _, s := range f.servers {
		require.NoError(t, redistest.Admin(t, s).Set(t.Context(), "job", "another holder", 0).Err())
	}
	require.Equal(t, exitLost, wait())
}
