package pods

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// Process is a pod's server or sentinel. Its client dials the IP address, and so stays with this process when the name moves.
type Process struct {
	*redis.Client
	cmd *exec.Cmd
}

// startProcess starts redis-server with these lines in its configuration file, and waits until it listens.
func startProcess(t *testing.T, ip, port string, lines []string, args ...string) *Process {
	t.Helper()
	dir, addr := t.TempDir(), net.JoinHostPort(ip, port)
	conf := fmt.Sprintf("bind %[1]s\nbind-source-addr %[1]s\nport %s\nprotected-mode no\ndir %q\n", ip, port, dir)
	path := filepath.Join(dir, "redis.conf")
	require.NoError(t, os.WriteFile(path, []byte(conf+strings.Join(lines, "\n")+"\n"), 0o600))

	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), "redis-server", append([]string{path}, args...)...)
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(t, cmd.Start())

	p := &Process{redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, DisableIdentity: true}), cmd}
	t.Cleanup(func() {
		_ = p.Close()
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("the log of %s ends:\n%s", addr, log.String()[max(0, log.Len()-2000):])
		}
	})

	await(t, func(c *assert.CollectT) {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		require.NoError(c, err)
		require.NoError(c, conn.Close())
	})
	return p
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Stop sends SIGTERM, and waits until the process has ended. A second call does nothing.
func (p *Process) Stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	_ = p.cmd.Wait()
}

func (p *Process) isStopped() bool { return p.cmd.ProcessState != nil }

func await(t *testing.T, condition func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, condition, redisproc.Patience, 20*time.Millisecond)
}
