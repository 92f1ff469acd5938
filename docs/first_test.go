package docs

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// withRedlock is a folder for PATH with the command redlock, which is this test.
func withRedlock(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(dir, "redlock")))
	return dir
}

// shell runs what a page tells a newcomer to type, from top to bottom, and returns what it prints.
// Ports and times are the test's own.
func shell(t *testing.T, path string, changes ...string) string {
	t.Helper()
	testmain.NeedRedis(t)
	var script strings.Builder
	for _, block := range shellBlocks(page(t, path)) {
		for line := range strings.Lines(block.lines) {
			if !regexp.MustCompile(`^(go install|go mod |go get|go build|make test |export PATH|redlock chaos)`).MatchString(line) {
				script.WriteString(line)
			}
		}
		if strings.HasSuffix(block.lines, "&\n") {
			script.WriteString("sleep 0.2\n") // who copies the next block needs longer
		}
	}
	return sh(t, withRedlock(t), "", changed(t, script.String(), changes...), "REDLOCK_NODE_TIMEOUT=1s")
}

// sh runs lines where bin has the command redlock, and returns what they print.
func sh(t *testing.T, bin, dir, lines string, env ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", lines)
	cmd.Dir = dir
	cmd.Env = append(append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "REDLOCK_TEST_MAIN=1", "GORACE=atexit_sleep_ms=0"), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", lines, out)
	return string(out)
}

// ports are free ones.
func ports(t *testing.T, n int) (all []string) {
	t.Helper()
	listeners := make([]net.Listener, n) // all at once, so that none is given twice
	for i := range listeners {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		listeners[i] = l
	}
	for _, l := range listeners {
		all = append(all, strconv.Itoa(l.Addr().(*net.TCPAddr).Port))
		require.NoError(t, l.Close())
	}
	return all
}

// Whoever copies the commands of the first pages sees what these promise.
func TestGettingStarted(t *testing.T) {
	testmain.Long(t)
	p := ports(t, 4)
	t.Cleanup(func() { // what the page's last step has left, if it was not reached
		for _, port := range p {
			_ = exec.Command("redis-cli", "-p", port, "shutdown", "nosave").Run()
		}
	})
	// A daemon returns before it listens. Who types the next line needs longer than that.
	const start = `start() { redis-server "$@" --bind 127.0.0.1; for _ in $(seq 200); do redis-cli -p $2 ping >/dev/null 2>&1 && break; sleep 0.05; done; }; start --port`
	out := shell(t, "docs/getting-started.md", "7001", p[0], "7002", p[1], "7003", p[2], "7004", p[3], "sleep 10", "sleep 0.5", "redis-server --port", start,
		"init\nredis-cli", "init --force\nredis-cli") // one wait for a quarantine is enough
	told := regexp.MustCompile(`(?s)invoice 42 is sent.*my turn.*the backup runs.*was run already.*two are enough.*it is quarantined for another \d`)
	require.Regexp(t, told, out)
	require.NotContains(t, out, "never printed")
}

const bareDebian = "A first cron job on Debian"

// The way from a bare Debian leads to a job that runs once. The test stands in for apt and cron.
func TestFromABareDebian(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	block := changed(t, blockUnder(t, "command-line", bareDebian), "redlock init", "redlock init --force") // saves a quarantine
	lines := regexp.MustCompile(`(?m)^(apt-get|redis-server|cron) .*\n`).ReplaceAllString(block, "")
	lines = strings.NewReplacer("localhost:6379", server.Addr(), "/etc/cron.d/hello", "table", "/tmp/", "", "redlock top", "redlock top --count 1").Replace(lines)
	const cron = `env "$(head -1 table)" sh -c "$(sed -n 's/^[* ]* root //p' table)"` + "\n"
	dir := withRedlock(t)
	require.Contains(t, sh(t, dir, dir, "set -e\n"+lines+"unset REDLOCK_NODES\n"+cron+cron, "REDLOCK_NODE_TIMEOUT=2s"), "voting=1/1")
	require.Equal(t, 1, strings.Count(page(t, filepath.Join(dir, "hello")), "\n"))
}
