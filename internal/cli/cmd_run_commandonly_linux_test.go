package cli

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// These tests check that signals go to the command alone, beyond the table of signals: with a real server, and for the
// processes that a command does not look after.

// slowApp is a WSGI application whose request for /NAME creates the file NAME.began, and lasts until NAME.end exists.
const slowApp = `
import os, time

def app(environ, start):
    name = environ["PATH_INFO"][1:]
    open(name + ".began", "w").close()
    while not os.path.exists(name + ".end"):
        time.sleep(0.01)
    start("200 OK", [])
    return [b"finished"]
`

// A worker of gunicorn that got the HUP would die in the middle of its request. The socket is passed as systemd does it.
func TestCommandOnly_GunicornFinishesItsRequestsAcrossAReloadAndAStop(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "slow.py"), []byte(slowApp), 0o600))

	// The test owns the listener, so a request waits until a worker accepts it.
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	socket, err := listener.File()
	require.NoError(t, err)
	defer socket.Close()

	cmd := process(t, f.env, "elect", "web", "--", testmain.NeedProgram(t, "gunicorn"), "--bind", "unix:unused", "--timeout", "0", "slow:app")
	cmd.Path = asMainProcess(t)
	cmd.Dir = dir
	cmd.ExtraFiles = []*os.File{socket}
	var log func() string
	cmd.Stderr, log = streamFile(t)
	launchWith(*cmd.SysProcAttr)(t, cmd)

	for _, step := range []struct {
		name string
		sig  syscall.Signal
	}{{"hup", syscall.SIGHUP}, {"term", syscall.SIGTERM}} {
		answer := make(chan string, 1)
		go func() { answer <- fetch(t.Context(), "http://"+listener.Addr().String()+"/"+step.name) }()
		require.Eventually(t, func() bool {
			_, err := os.Stat(filepath.Join(dir, step.name+".began"))
			return err == nil
		}, 4*waitFor, tick, step.name)

		require.NoError(t, cmd.Process.Signal(step.sig))
		require.Eventually(t, func() bool { return strings.Contains(log(), "Handling signal: "+step.name) }, 4*waitFor, tick, step.name)
		require.Equal(t, exitHeld, run(t, f.env, "run", "--nonblock", "web", "--", "true").code)

		require.NoError(t, os.WriteFile(filepath.Join(dir, step.name+".end"), nil, 0o600))
		require.Equal(t, "finished", <-answer, log())
	}

	require.NoError(t, cmd.Wait(), log())
	require.Equal(t, 1, strings.Count(log(), "elected for term"), log())
	f.free(t)
}

// fetch returns the body of the response to a GET, or the error's text.
func fetch(ctx context.Context, url string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err.Error()
	}

	transport := &http.Transport{DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// The command dies of the signal, and leaves its worker behind. The worker gets TERM, and redlock waits for it.
func TestCommandOnly_StopsWhatTheCommandLeavesBehind(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)

	for name, c := range map[string]struct {
		launch launcher
		prefix string // of the worker's command line
		sig    syscall.Signal
	}{
		"TERM":                      {launchWith(syscall.SysProcAttr{Setsid: true}), "", syscall.SIGTERM},
		"a worker in a new session": {launchWith(syscall.SysProcAttr{Setsid: true}), "setsid", syscall.SIGTERM},
		"INT that is no Ctrl-C":     {launchInTerminal, "env --default-signal=INT", syscall.SIGINT},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file, log := streamFile(t)
			worker := script(t, "exec >>"+file.Name()+"; trap 'sleep 0.3; echo cleaned; exit' TERM; echo ready; for _ in {1..6000}; do sleep 0.01; done")
			cmd := process(t, f.env, "run", name, "--", script(t, c.prefix+" "+worker+" & exec sleep 100"))
			c.launch(t, cmd)
			require.Eventually(t, func() bool { return log() == "ready\n" }, waitFor, tick)

			require.NoError(t, cmd.Process.Signal(c.sig))
			_ = cmd.Wait()
			require.Equal(t, exitSignal+int(c.sig), cmd.ProcessState.ExitCode())
			require.Equal(t, "ready\ncleaned\n", log())
		})
	}
}

// The worker was there at the signal, and has to be stopped. The clean-up ends only after that.
func TestCommandOnly_SparesACleanUpThatStartsAfterTheSignal(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)

	for _, verb := range []string{"run", "elect"} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			mark := filepath.Join(t.TempDir(), "mark")
			cleanUp := script(t, "while kill -0 $1; do sleep 0.01; done; sleep 0.3 && touch "+mark)
			cmd := process(t, f.env, verb, verb, "--", script(t, "sleep 100 & trap '"+cleanUp+" $! & exit 0' TERM; echo $!; wait"))
			_, errs := startAndReadPID(t, cmd)

			require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
			require.NoError(t, cmd.Wait(), errs())
			require.FileExists(t, mark)
		})
	}
}

func TestCommandOnly_StopsAWorkerThatAReloadHasStarted(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	cmd := process(t, longFleet(t).env, "elect", "job", "--", script(t, "trap 'sleep 100 & exit 0' HUP; echo $$; while :; do sleep 0.01; done"))
	_, errs := startAndReadPID(t, cmd)

	require.NoError(t, cmd.Process.Signal(syscall.SIGHUP))
	require.NoError(t, cmd.Wait(), errs())
	require.NotContains(t, errs(), "--stop-timeout")
}

func TestCommandOnly_ALostLeaseStopsEveryProcess(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)

	// The command ignores TERM, and passes nothing on to its worker.
	worker := script(t, "trap 'echo told; exit' TERM; echo $$; while :; do sleep 0.01; done")
	command := script(t, "setsid "+worker+" & trap '' TERM; wait")
	pid, out, errs := runAndBreakLease(t, f, process(t, f.env, "run", "--grace", "1500ms", "job", "--", command))
	require.Equal(t, "told\n", out, errs)
	require.True(t, hasExited(pid))
}
