package deploy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestMain is also the command redlock, for what the files call by that name.
func TestMain(m *testing.M) {
	if os.Getenv("REDLOCK_TEST_MAIN") != "" {
		os.Exit(cli.Run(context.Background(), os.Args[1:], os.Environ(), os.Stdin, os.Stdout, os.Stderr))
	}
	testmain.Run(m)
}

// host is a folder with redlock and the programs that files name, and the environment to call them in.
type host struct {
	server *redisproc.Server
	dir    string
	env    []string
}

func newHost(t *testing.T) *host {
	t.Helper()
	testmain.NeedRedis(t)
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	h := &host{server: server, dir: t.TempDir()}
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(h.dir, "redlock")))
	for _, program := range []string{"backup", "nightly", "scheduler"} {
		text := "#!/bin/sh\necho " + program + " ran for \"$REDLOCK_NAME\"\n"
		testmain.WriteProgram(t, filepath.Join(h.dir, program), text)
	}
	h.env = append(os.Environ(), "PATH="+h.dir+":"+os.Getenv("PATH"), "REDLOCK_NODES="+server.Addr(), "REDLOCK_NODE_TIMEOUT=1s", "GORACE=atexit_sleep_ms=0", "REDLOCK_TEST_MAIN=1")
	out, err := h.run(t, "redlock init --force")
	require.NoError(t, err, out)
	return h
}

// run runs a line of a file, with the programs of this host in place of those that it names.
func (h *host) run(t *testing.T, line string) (string, error) {
	t.Helper()
	line = regexp.MustCompile(`/usr/(local/)?bin/`).ReplaceAllString(line, h.dir+"/")
	cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(line, "sleep 30", "sleep 0"))
	cmd.Env = h.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

// What the files for cron and systemd call works as it stands there: one host runs the job, and one that
// finds the name taken says nothing, so cron has no mail to send.
func TestCommandsInTheFiles(t *testing.T) {
	testmain.Long(t)
	h := newHost(t)

	lines := regexp.MustCompile(`(?m)^[*\d/]+ [*\d]+ \* \* \* root (.*)$`).FindAllStringSubmatch(read(t, "cron/redlock.cron"), -1)
	require.Len(t, lines, 2)
	for _, unit := range []string{"scheduler", "backup"} {
		start := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindAllStringSubmatch(read(t, "systemd/"+unit+".service"), -1)
		require.Len(t, start, 1)
		lines = append(lines, start...)
	}

	// Each command runs inside another run that holds its lock.
	for _, line := range lines {
		if strings.Contains(line[1], " elect ") {
			continue // it would wait
		}
		name := regexp.MustCompile(`(\w+) -- `).FindStringSubmatch(line[1])[1]
		brief := regexp.MustCompile(`--wait \w+`).ReplaceAllString(line[1], "--wait 100ms")
		brief = regexp.MustCompile(`--schedule '.*?'`).ReplaceAllString(brief, "--schedule @yearly") // a new tick would make the holder overdue
		out, err := h.run(t, fmt.Sprintf("redlock run %s -- %s", name, brief))
		require.NoError(t, err, out)
		require.Empty(t, out, "another has the name of %q", line[1])
	}

	h = newHost(t) // where no name is held; backup stands in two files, and runs once
	for _, line := range lines[1:] {
		name := regexp.MustCompile(`(\w+) -- `).FindStringSubmatch(line[1])[1]
		out, err := h.run(t, line[1])
		require.NoError(t, err, out)
		require.Contains(t, out, name+" ran for "+name)
	}
}

// The CronJob's command repeats its schedule and zone, and a second Job of the same tick is complete without a run.
func TestCronJob(t *testing.T) {
	h, manifest := newHost(t), read(t, "kubernetes/nightly.yaml")
	field := func(name string) string {
		return regexp.MustCompile(`(?m)^ +` + name + `: \[?(.*?)\]?$`).FindStringSubmatch(manifest)[1]
	}
	line := strings.ReplaceAll(field("command")+" "+strings.ReplaceAll(field("args"), `"`, "'"), ", ", " ")
	require.Contains(t, line, "--schedule "+field("schedule")+" --time-zone "+field("timeZone"))
	for _, want := range []string{`(?m)^the run for 20\S+T0[12]:00:00Z$`, `^$`} {
		out, err := h.run(t, line)
		require.NoError(t, err, out)
		require.Regexp(t, want, out)
	}
}

// systemd knows every setting of the units.
func TestUnits(t *testing.T) {
	verify := testmain.NeedProgram(t, "systemd-analyze")
	dir := t.TempDir()
	files, err := filepath.Glob("systemd/*.[st]*")
	require.NoError(t, err)
	require.Len(t, files, 3)

	args := []string{"verify", "--man=no"}
	for _, file := range files {
		text := regexp.MustCompile(`/usr/(local/)?bin/\w+`).ReplaceAllString(read(t, file), "/bin/true")
		copied := filepath.Join(dir, filepath.Base(file))
		require.NoError(t, os.WriteFile(copied, []byte(text), 0o600))
		args = append(args, copied)
	}
	redis := filepath.Join(dir, "redis.service") // and the drop-in for it
	require.NoError(t, os.WriteFile(redis, []byte("[Service]\nExecStart=/bin/true\n"+read(t, "systemd/redlock-seal.conf")), 0o600))
	args = append(args, redis)

	out, err := exec.CommandContext(t.Context(), verify, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NotContains(t, string(out), "Unknown", "%s", out)
}
