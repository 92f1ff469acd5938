package pods

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/posix"
)

// Process is a pod's server or sentinel. Its client dials the IP address, and so stays with this process when the name moves.
type Process struct {
	*redis.Client
	cmd           *exec.Cmd
	dismissOthers func() // or they would join the next process at this address
}

// startProcess starts redis-server in dir with these lines in its configuration file, and waits until it listens.
func (n *Network) startProcess(dir, ip, port string, lines []string, args ...string) *Process {
	t, addr := n.t, net.JoinHostPort(ip, port)
	t.Helper()
	conf := fmt.Sprintf("bind %[1]s\nbind-source-addr %[1]s\nprotected-mode no\ndir %q\n", ip, dir) + n.listenOn(port)
	path := filepath.Join(dir, "redis.conf")
	require.NoError(t, os.WriteFile(path, []byte(conf+strings.Join(lines, "\n")+"\n"), 0o600))

	if slices.Contains(lines, clusterEnabled) {
		args = slices.Concat(args, redisproc.OpenBusArgs(t.Context(), "redis-server"))
	}

	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), "redis-server", append([]string{path}, args...)...)
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(t, cmd.Start())

	p := &Process{redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, DisableIdentity: true, TLSConfig: n.clientTLS}), cmd, func() {}}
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

	if port == ServerPort {
		p.dismissOthers = n.Others.JoinAt(t, redis.Options{Addr: addr, TLSConfig: n.clientTLS})
	}
	return p
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Stop sends SIGTERM, and waits until the process has ended. A second call does nothing.
func (p *Process) Stop() {
	p.dismissOthers()
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	_ = p.cmd.Wait()
}

// Hang suspends the process until resume is called. Its connections stay open.
func (p *Process) Hang(t *testing.T) (resume func()) {
	require.NoError(t, posix.Kill(p.PID(), posix.SIGSTOP))
	return func() { require.NoError(t, posix.Kill(p.PID(), posix.SIGCONT)) }
}

func (p *Process) isStopped() bool { return p.cmd.ProcessState != nil }

func await(t *testing.T, condition func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, condition, redisproc.Patience, 20*time.Millisecond)
}
