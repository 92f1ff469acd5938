package cli

import (
	"bufio"
	"encoding/json"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// electProcess is a process of redlock elect, and the lines that its command prints.
type electProcess struct {
	cmd    *exec.Cmd
	out    *bufio.Reader
	events *json.Decoder
}

func elect(t *testing.T, f *fleet, text string, flags ...string) *electProcess {
	t.Helper()
	args := append(append([]string{"--json", "elect"}, flags...), "boss", "--", script(t, text))
	s := &electProcess{cmd: process(t, f.env, args...)}
	out, err := s.cmd.StdoutPipe()
	require.NoError(t, err)
	errs, err := s.cmd.StderrPipe()
	require.NoError(t, err)
	s.out, s.events = bufio.NewReader(out), json.NewDecoder(errs)
	require.NoError(t, s.cmd.Start())
	t.Cleanup(func() {
		_ = s.cmd.Process.Kill() // it may have exited already
		_ = s.cmd.Wait()
	})
	return s
}

// number reads the next line of the command, which is the fencing token of its term.
func (s *electProcess) number(t *testing.T) uint64 {
	t.Helper()
	line, err := s.out.ReadString('\n')
	require.NoError(t, err)
	n, err := strconv.ParseUint(strings.TrimSpace(line), 10, 64)
	require.NoError(t, err)
	return n
}

func (s *electProcess) event(t *testing.T) electEvent {
	t.Helper()
	var e electEvent
	require.NoError(t, s.events.Decode(&e))
	return e
}

// code waits for the process to exit, and returns its exit code.
func (s *electProcess) code() int {
	_, _ = io.Copy(io.Discard, s.out)
	_, _ = io.Copy(io.Discard, s.events.Buffered())
	_ = s.cmd.Wait()
	return s.cmd.ProcessState.ExitCode()
}

const leads = "echo $REDLOCK_FENCE\nexec sleep 100"

func TestElect_TakesOverWhenTheLeaderExits(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	a := elect(t, f, leads)
	first := a.number(t)
	b := elect(t, f, "echo $REDLOCK_FENCE\nexit 7")
	require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick)
	require.NoError(t, a.cmd.Process.Signal(syscall.SIGTERM))
	require.Equal(t, 143, a.code(), "the command's own")
	require.Greater(t, b.number(t), first)
	require.Equal(t, 7, b.code())
	f.free(t)
}

func TestElect_CampaignsAgainAfterALoss(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)

	a := elect(t, f, leads)
	first := a.number(t)
	e := a.event(t)
	require.Equal(t, "elected", e.Event)
	require.EqualValues(t, first, e.Fence)

	// The leader's lock is broken.
	token := call(t, f.env, "--json", "inspect", "boss")
	var status struct{ Token string }
	require.NoError(t, json.Unmarshal([]byte(token.out), &status))
	require.Equal(t, 0, call(t, f.env, "break", "boss", "--token", status.Token, "--yes").code)
	e = a.event(t)
	require.Equal(t, "lost", e.Event)
	require.NotEmpty(t, e.Reason)

	// It is elected again, with a greater fencing token.
	second := a.number(t)
	require.Greater(t, second, first)
	require.EqualValues(t, second, a.event(t).Fence)

	require.NoError(t, a.cmd.Process.Signal(syscall.SIGINT))
	require.Equal(t, 130, a.code())
	f.free(t)
}

// After --max-term, elect runs the command again in a new term with a higher fencing token. SIGTERM still ends elect and frees
// the lock.
func TestElectMaxTerm(t *testing.T) {
	t.Parallel()
	testmain.Long(t)
	f := midFleet(t)
	a := elect(t, f, leads, "--max-term", "500ms")
	first := a.number(t)
	require.Greater(t, a.number(t), first)
	require.NoError(t, a.cmd.Process.Signal(syscall.SIGTERM))
	require.Equal(t, 143, a.code(), "also between two terms")
	f.free(t)
}

func TestElectAWaitEndsWithASignal(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	a := elect(t, f, leads)
	a.number(t)
	b := elect(t, f, "echo never")
	require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick)
	require.NoError(t, b.cmd.Process.Signal(syscall.SIGTERM))
	require.Equal(t, 143, b.code())
	require.NoError(t, a.cmd.Process.Signal(syscall.SIGTERM))
	require.Equal(t, 143, a.code())
	f.free(t)
}

func TestElect_RefusesBadInputBeforeItCampaigns(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	env := []string{"REDLOCK_NODES=unix://" + t.TempDir() + "/a"} // nothing listens there

	for _, c := range []struct{ line, says string }{
		{"elect boss", "no command; put it after --"},
		{"elect boss --", "no command; put it after --"},
		{"elect --max-term -1s boss -- true", `--max-term: "-1s" is negative`},
		{"elect --grace 9s boss -- true", "--grace 9s must be from 30ms to half of --ttl, 5s"},
		{"elect --exit-lost 256 boss -- true", "--exit-lost 256 must be from 0 to 255"},
	} {
		t.Run(c.line, func(t *testing.T) {
			requireUsageError(t, call(t, env, strings.Fields(c.line)...), c.says)
		})
	}

	requireUsageError(t, call(t, nil, "elect", "boss", "--", "true"), "no nodes; set --nodes or REDLOCK_NODES")
	require.Equal(t, said{code: exitConfig, err: "redlock: name \"\": must not be empty\n"}, call(t, env, "elect", "", "--", "true"))

	f := longFleet(t)
	require.Equal(t, 127, run(t, f.env, "elect", "boss", "--", "/no/such/command").code)
	f.free(t)
}

// A candidate whose list was retired waits, and says why: it may be the host that was forgotten.
func TestElect_ReportsRetiredNodes(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	s := elect(t, f, "exec sleep 100")
	require.Equal(t, "elected", s.event(t).Event)
	require.Zero(t, call(t, f.env, "init", "--retire", strings.Join(f.addrs(), ",")).code)
	defer time.AfterFunc(3*waitFor, func() { _ = s.cmd.Process.Kill() }).Stop() // ends a read that would block for ever
	for e := s.event(t); e.Event != "waiting" || !strings.Contains(e.Reason, "is sealed for another setting"); {
		e = s.event(t)
	}
}

// A HUP that the command handles as "reload" does not end the campaign.
func TestElectCampaignsAgainAfterAReload(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := elect(t, longFleet(t), "trap 'echo 0' HUP; echo $REDLOCK_FENCE; while :; do sleep 0.01; done 2>/dev/null", "--max-term", "3s")
	first := a.number(t)
	require.NoError(t, a.cmd.Process.Signal(syscall.SIGHUP))
	require.Zero(t, a.number(t))
	require.Greater(t, a.number(t), first)
}
