package docs

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// runSentinel starts three servers and three sentinels from the page's configuration files, on loopback, and runs the
// page's commands against them.
func runSentinel(t *testing.T, lines string) {
	t.Helper()
	testmain.NeedRedis(t)
	confs := regexp.MustCompile("(?s)```conf\n(.*?)```").FindAllStringSubmatch(page(t, "docs/deploying.md"), -1)
	require.Len(t, confs, 2)

	free := ports(t, 6)
	servers, sentinels := free[:3], free[3:]
	replica := changed(t, confs[0][1], "10.0.0.1 6379", "127.0.0.1 "+servers[0])
	master := changed(t, replica, "replicaof", "# replicaof")
	sentinel := changed(t, confs[1][1], "10.0.0.1 6379", "127.0.0.1 "+servers[0])
	for i, conf := range []string{master, replica, replica} {
		startRedis(t, servers[i], conf+"repl-diskless-sync-delay 0\n")
		startRedis(t, sentinels[i], sentinel, "--sentinel")
		lines = changed(t, lines, fmt.Sprintf("10.0.0.%d:26379", i+1), "127.0.0.1:"+sentinels[i])
	}

	dir := withRedlock(t)
	write(t, dir+"/redlock.password", "SERVER-PASSWORD\n")
	write(t, dir+"/redlock.sentinel-password", "SENTINEL-PASSWORD\n")
	said := sh(t, dir, dir, bounded+strings.ReplaceAll(lines, "/etc/", ""), "REDLOCK_NODE_TIMEOUT=2s")
	require.Contains(t, said, "\nhealthy ")
	require.Contains(t, said, "it works\n")
}

// startRedis runs redis-server with a configuration file until the test ends.
func startRedis(t *testing.T, port, conf string, args ...string) {
	t.Helper()
	dir := t.TempDir()
	write(t, dir+"/conf", conf+"bind 127.0.0.1\nport "+port+"\n")
	cmd := exec.CommandContext(t.Context(), "redis-server", append([]string{dir + "/conf"}, args...)...)
	cmd.Dir = dir
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has ended, which kills the server
}
