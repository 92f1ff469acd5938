package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const quarantineKey = backend.QuarantinePrefix + locktest.DefaultPrefix

// The hooks begin the quarantine of a server that restarted empty, but only with the settings of their templates. cron
// has no mail to send, and systemd is told to ignore a failure.
func TestSealAfterARestart(t *testing.T) {
	h := newHost(t)
	for _, c := range []struct{ file, settings, line, says string }{
		{"systemd/redlock-seal.conf", "systemd/redlock.env", `(?m)^ExecStartPost=-(.*)$`, "sealed now; its quarantine ends in"},
		{"cron/redlock-seal.cron", "cron/redlock-seal.cron", `(?m)^\* \* \* \* \* root (.*)$`, "^$"},
		{"sentinel/redlock-seal.sh", "sentinel/redlock-seal.sh", `(?m)^exec (.*)$`, "sealed now"},
	} {
		require.NoError(t, h.server.Restart(t.Context(), true))
		line := regexp.MustCompile(c.line).FindStringSubmatch(read(t, c.file))[1]
		out, err := h.run(t, line)
		require.Error(t, err, out)
		require.Zero(t, redistest.Admin(t, h.server).DBSize(t.Context()).Val(), c.file)

		settings := regexp.MustCompile(`(?m)^(export )?REDLOCK_(MAX_TTL|LIST_VERSION|BEST_EFFORT)=.*\n`).FindAllString(read(t, c.settings), -1)
		out, err = h.run(t, "set -a\n"+strings.Join(settings, "")+line)
		require.NoError(t, err, out)
		require.Regexp(t, c.says, out)
		require.Positive(t, redistest.Admin(t, h.server).PTTL(t.Context(), quarantineKey).Val(), c.file)
	}
}

// Real sentinels call the script after a failover, and the new master's quarantine begins without any lock.
func TestSealAfterAFailover(t *testing.T) {
	testmain.Long(t)
	h := newHost(t)
	script := filepath.Join(h.dir, "redlock-seal.sh")
	testmain.WriteProgram(t, script, "") // a sentinel wants it at its start
	g := groupWithScript(t, script)
	nodes := "redis+sentinel://" + strings.Join(g.Addrs(), ",") + "/" + g.Name
	text := regexp.MustCompile(`REDLOCK_NODES='.*'`).ReplaceAllString(read(t, "sentinel/redlock-seal.sh"), "REDLOCK_TEST_MAIN=1 REDLOCK_NODES="+nodes)
	ended := filepath.Join(h.dir, "ended") // a line for each run, so that none outlives the test
	require.NoError(t, os.WriteFile(ended, nil, 0o600))
	text = strings.Replace(text, "exec /usr/bin/", "trap 'echo >>"+ended+"' EXIT; "+h.dir+"/", 1)
	testmain.WriteProgram(t, script, text)
	require.Eventually(t, func() bool {
		_, err := h.run(t, "redlock init --force --nodes "+nodes) // the master takes writes once its replica is in sync
		return err == nil
	}, redisproc.Patience, 100*time.Millisecond)

	require.NoError(t, g.Failover(t.Context()))
	require.Eventually(t, func() bool { return len(read(t, ended)) >= len(g.Sentinels) }, redisproc.Patience, 50*time.Millisecond)
	require.Positive(t, redistest.Admin(t, g.Master).PTTL(t.Context(), quarantineKey).Val())
}

// groupWithScript starts a Sentinel group whose sentinels have a client-reconfig-script in their files.
func groupWithScript(t *testing.T, script string) *redisproc.Group {
	t.Helper()
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0", "--min-replicas-to-write", "1"}})
	locktest.MakeReplica(t, redistest.Admin(t, servers[1]), servers[0])
	conf := "sentinel monitor main " + strings.Replace(servers[0].Addr(), ":", " ", 1) + " 2\n" +
		"sentinel failover-timeout main 2000\nsentinel client-reconfig-script main " + script + "\n"
	g := &redisproc.Group{Name: "main", Master: servers[0], Replicas: slices.Clone(servers[1:]), Sentinels: redistest.Start(t, 3, redisproc.Options{Sentinel: conf})}
	for _, s := range g.Sentinels { // as redisproc.StartGroup hurries them
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "sentinel", "debug", "info-period", 200, "publish-period", 500, "tilt-period", 2000).Err())
	}
	require.NoError(t, g.Settled(t.Context()))
	return g
}
