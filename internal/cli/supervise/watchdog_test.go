package supervise

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) {
	if Watchdog(os.Args[1:], os.Stdin, os.Stdout, os.Stderr) { // the test binary as one
		os.Exit(0)
	}
	testmain.Run(m)
}

const mark = "REDLOCK_TEST_MARK=1"

// guarded is a watchdog and a process of which it knows no more than the mark.
func guarded(t *testing.T, end time.Duration) (*watchdog, *exec.Cmd) {
	t.Helper()
	t.Setenv("GORACE", "atexit_sleep_ms=0")
	dog, err := newWatchdog(mark, now()+end, 0, io.Discard)
	require.NoError(t, err)
	require.NoError(t, dog.start())
	t.Cleanup(dog.dismiss)
	cmd := exec.Command("sleep", "100")
	cmd.Env = []string{mark}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	return dog, cmd
}

func TestTheWatchdogKnowsTheCommandBeforeItRuns(t *testing.T) {
	dog, cmd := guarded(t, time.Hour)
	require.NoError(t, dog.stdin.(io.Closer).Close(), "as the supervisor's end does")
	require.ErrorContains(t, cmd.Wait(), "killed")
	require.NoError(t, dog.cmd.Wait(), "it ends, too")

	dog, cmd = guarded(t, 100*time.Millisecond)
	require.ErrorContains(t, cmd.Wait(), "killed")
	require.True(t, dog.told())
}

// A renewal that it could not hear of, because it stood still, counts.
func TestAWatchdogThatStoodStill(t *testing.T) {
	dog, cmd := guarded(t, time.Hour)
	require.NoError(t, dog.cmd.Process.Signal(syscall.SIGSTOP))
	require.Eventually(t, func() bool { // all of its threads: a busy machine takes its time
		p, _ := processOf(dog.cmd.Process.Pid)
		return p.stopped
	}, 10*time.Second, time.Millisecond)
	dog.until(now())
	<-time.After(10 * time.Millisecond)
	until := time.Now().Add(300 * time.Millisecond)
	dog.until(now() + 300*time.Millisecond)
	require.NoError(t, dog.cmd.Process.Signal(syscall.SIGCONT))
	require.ErrorContains(t, cmd.Wait(), "killed")
	require.False(t, time.Now().Before(until.Add(-KillBefore)), "too early")
}

// A reader that stands still holds up nobody.
func TestAsideWaitsForNobody(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	a := NewAside(w)
	line := bytes.Repeat([]byte("x"), 1000)
	for range 3 * mostLines { // more than a pipe takes
		_, err := a.Write(line)
		require.NoError(t, err)
	}
	a.Flush(10 * time.Millisecond)
	var seen bytes.Buffer
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(&seen, r)
	}()
	a.Flush(10 * time.Second)
	require.NoError(t, w.Close())
	<-read
	require.Contains(t, seen.String(), "lines before this one found no reader")
	require.Greater(t, seen.Len(), mostLines*len(line))
}

func TestWhoHasLeftTheGroup(t *testing.T) {
	all := []process{
		{pid: 9, parent: 8, group: 9, name: "job"},     // of setsid
		{pid: 2, parent: 1, group: 2, name: "command"}, // of the supervisor, 1
		{pid: 3, parent: 2, group: 2, name: "sh"},
		{pid: 4, parent: 3, group: 4, name: "timeout"},
		{pid: 5, parent: 4, group: 4, name: "dump"}, // timeout tells it
		{pid: 6, parent: 3, group: 2, name: "gone", ended: true},
		{pid: 8, parent: 3, group: 2, name: "setsid"},
		{pid: 7, parent: 99, group: 7, name: "stranger"},
	}
	rest := kin(all, func(p process) bool { return p.parent == 1 })
	require.Len(t, rest, 6)
	var names []string
	for _, p := range departed(rest, 2) {
		names = append(names, p.name)
	}
	require.Equal(t, []string{"job", "timeout"}, names)
}
