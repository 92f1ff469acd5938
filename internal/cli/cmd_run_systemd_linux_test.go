package cli

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Go moves a starter off the first thread only now and then, and only then does it lose its parent-death signal. Here
// that always happens, since init occupies the first thread.
func init() { //nolint:gochecknoinits // see above
	if len(os.Args) > 1 && os.Args[1] == "--starter" {
		done := make(chan bool)
		go func() { done <- supervise.Watchdog(os.Args[1:]) }()
		<-done
		os.Exit(0)
	}
}

// asMainProcess returns a program that becomes redlock, with the variables that systemd gives a unit with one socket.
func asMainProcess(t *testing.T) string {
	t.Helper()
	return script(t, "export LISTEN_FDS=1 LISTEN_PID=$$ LISTEN_PIDFDID=7 SYSTEMD_EXEC_PID=$$ WATCHDOG_PID=${WATCHDOG_PID-$$}\n"+
		"exec "+os.Args[0]+` "$@"`)
}

func TestMainProcess_TheCommandGetsItsVariablesAndDescriptors(t *testing.T) {
	t.Parallel()
	f := longFleet(t)

	// The file has no #! line. It prints its own PID as "me".
	program := filepath.Join(t.TempDir(), "program")
	testmain.WriteProgram(t, program, `for pid in $LISTEN_PID $SYSTEMD_EXEC_PID $WATCHDOG_PID; do [ $pid = $$ ] && pid=me; printf '%s,' $pid >&3; done
echo "$LISTEN_FDS ${LISTEN_PIDFDID-unset} $1" >&3`)

	for name, c := range map[string]struct {
		args, env []string
		want      string
	}{
		"run":               {[]string{"run", "a"}, nil, "me,me,me,1 unset a b\n"},
		"elect":             {[]string{"elect", "b"}, nil, "me,me,me,1 unset a b\n"},
		"nested":            {[]string{"elect", "c", "--", os.Args[0], "run", "d"}, nil, "me,me,me,1 unset a b\n"},
		"meant for another": {[]string{"run", "e"}, []string{"WATCHDOG_PID=0"}, "me,me,0,1 unset a b\n"},
	} {
		t.Run(name, func(t *testing.T) {
			file, text := streamFile(t)
			cmd := process(t, append(c.env, f.env...), append(c.args, "--", program, "a b")...)
			cmd.Path = asMainProcess(t)
			cmd.ExtraFiles = []*os.File{file}

			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Equal(t, c.want, text())
		})
	}
}

func TestMainProcess_ACommandThatCannotStartLeavesNoRun(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	program := filepath.Join(t.TempDir(), "program")
	testmain.WriteProgram(t, program, "#!/no/such/interpreter\n")
	cmd := process(t, f.env, "run", "--once-per", "1h", "job", "--", program)
	cmd.Path = asMainProcess(t)

	out, _ := cmd.CombinedOutput()
	require.Equal(t, 127, cmd.ProcessState.ExitCode(), "%s", out)
	require.Equal(t, said{out: "ran\n"}, f.job(t, "echo ran", "--once-per", "1h"))
}

func TestMainProcess_TheCommandDiesWithItsWatchdog(t *testing.T) {
	t.Parallel()
	cmd := process(t, longFleet(t).env, "run", "job", "--", "sh", "-c", "echo $$; exec sleep 100")
	cmd.Path = asMainProcess(t)
	pid, _ := startAndReadPID(t, cmd)

	// A suspended redlock cannot kill the job, so the kernel has to.
	require.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
	require.Eventually(t, func() bool { return isSuspended(cmd.Process.Pid) }, waitFor, tick)
	require.NoError(t, syscall.Kill(watchdogOf(t, cmd.Process.Pid), syscall.SIGKILL))
	require.Eventually(t, func() bool { return hasExited(pid) }, waitFor, tick)
}
