package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays the recipes for what calls the command: a crontab, a pipeline and systemd.

const pipelineSteps = "Several steps of a pipeline"

// site is a prepared server, and a folder that its hosts share. The folder has redlock and the programs of a recipe.
type site struct{ dir, addr string }

// newSite takes the programs as shell scripts, by their names.
func newSite(t *testing.T, programs map[string]string) site {
	t.Helper()
	s := site{dir: withRedlock(t), addr: redistest.Start(t, 1, redisproc.Options{})[0].Addr()}
	for name, script := range programs {
		testmain.WriteProgram(t, filepath.Join(s.dir, name), "#!/bin/sh\n"+script+"\n")
	}
	s.run(t, "redlock init --force")
	return s
}

// run returns what the lines print. They must end with the exit code 0.
func (s site) run(t *testing.T, lines string) string {
	t.Helper()
	return sh(t, s.dir, s.dir, lines, "REDLOCK_NODES="+s.addr, "REDLOCK_NODE_TIMEOUT=2s")
}

// onlyMatch returns the first group of a pattern that a page matches once.
func onlyMatch(t *testing.T, path, pattern string) string {
	t.Helper()
	all := regexp.MustCompile(pattern).FindAllStringSubmatch(page(t, path), -1)
	require.Len(t, all, 1, "%s in %s", pattern, path)
	return all[0][1]
}

// cronCommand returns what cron passes to the shell: the text up to the first bare %, with % for each \%.
func cronCommand(text string) string {
	return strings.ReplaceAll(regexp.MustCompile(`([^\\])%.*`).ReplaceAllString(text, "$1"), `\%`, "%")
}

func TestCrontabWithAPipe_KeepsTheDump(t *testing.T) {
	testmain.Long(t)
	testmain.NeedProgram(t, "bash")
	t.Parallel()

	// A daily tick could come between the two hosts.
	line := cronCommand(onlyMatch(t, "docs/scheduled-jobs.md", `(?m)^0 4 \* \* \* (redlock run .*\|.*)$`))
	line = changed(t, line, "--schedule '0 4 * * *'", "--schedule @yearly", "/backup/", "./")
	const dumps = "echo run >>runs; echo rows"

	t.Run("the second host skips all of the line", func(t *testing.T) {
		s := newSite(t, map[string]string{"pg_dump": dumps})

		require.Empty(t, s.run(t, line))
		require.Empty(t, s.run(t, line))

		require.Equal(t, "run\nrows\n", s.run(t, "cat runs; gzip -dc ????-??-??.gz"))
	})

	t.Run("a failed dump fails the run and replaces nothing", func(t *testing.T) {
		s := newSite(t, map[string]string{"pg_dump": "echo half; exit 3"})

		require.Equal(t, "3\n", s.run(t, line+"; echo $?"))

		require.Contains(t, s.run(t, "redlock history dump"), "failed")
		require.NotContains(t, s.run(t, "ls"), ".gz")
	})

	t.Run("without the inner shell the second host empties the dump", func(t *testing.T) {
		s := newSite(t, map[string]string{"pg_dump": dumps})
		bare := strings.TrimSuffix(changed(t, line, "bash -c 'set -o pipefail; ", ""), "'")

		s.run(t, bare)
		s.run(t, bare)

		require.Equal(t, "run\n", s.run(t, "cat runs; gzip -dc $(ls ????-??-??.gz | tail -n 1)"))
	})
}

func TestPipelineSteps_RunUnderOneLock(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	block := strings.TrimSpace(blockUnder(t, "command-line", pipelineSteps))

	t.Run("no rival gets in", func(t *testing.T) {
		const step = `redlock run --wait 0s deploy -- true 2>/dev/null; echo "$0 $? $REDLOCK_FENCE"`
		s := newSite(t, map[string]string{"migrate.sh": step, "deploy.sh": step, "verify.sh": step})

		said := s.run(t, block)

		fence := regexp.MustCompile(`\d+\n`).FindString(said)
		require.Equal(t, "./migrate.sh 75 "+fence+"./deploy.sh 75 "+fence+"./verify.sh 75 "+fence, said)
	})

	t.Run("a failed step ends the rest and frees the lock", func(t *testing.T) {
		s := newSite(t, map[string]string{"migrate.sh": "exit 3", "deploy.sh": "echo deployed", "verify.sh": "echo verified"})

		require.Equal(t, "3\n", s.run(t, block+"; echo $?"))

		s.run(t, "redlock run --wait 0s deploy -- true")
	})

	t.Run("break in a later step frees another pipeline's lock", func(t *testing.T) {
		s := newSite(t, nil)
		const lock = "redlock run --ttl 1h --hold-at-least 1h --wait 0s deploy -- true 2>/dev/null; echo $?"
		require.Equal(t, "0\n", s.run(t, lock))
		require.Equal(t, "75\n", s.run(t, lock), "the second pipeline")

		s.run(t, `redlock break deploy --yes --token "$(redlock inspect deploy | sed -n 's/^deploy: held by \([^,]*\),.*/\1/p')"`)

		require.Equal(t, "0\n", s.run(t, lock), "a third pipeline gets in beside the first")
	})
}

// No systemd runs here. So systemd-analyze shows what the settings come to, and a script stands in for the manager.
func TestNotifyUnit(t *testing.T) {
	testmain.Long(t)
	testmain.NeedProgram(t, "systemd-analyze")
	t.Parallel()

	t.Run("the manual's lines turn the notifications off", func(t *testing.T) {
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(dir+"/scheduler.service.d", 0o700))
		write(t, dir+"/scheduler.service", "[Service]\nType=notify\nWatchdogSec=5\nNotifyAccess=all\nExecStart=/bin/true\n")
		write(t, dir+"/scheduler.service.d/redlock.conf", onlyMatch(t, "docs/command-line.md", "(?s)```ini\n(.*?)```"))

		settings := sh(t, dir, dir, `systemd-analyze verify --man=no "$PWD/scheduler.service"`, "SYSTEMD_LOG_LEVEL=debug")

		for _, want := range []string{"\tType: exec\n", "\tWatchdogSec: 0\n", "\tNotifyAccess: none\n"} {
			require.Contains(t, settings, want)
		}
	})

	t.Run("systemd hears nothing from redlock or a standby", func(t *testing.T) {
		needs(t, "Python and libsystemd", debianPython+` -c 'import ctypes; ctypes.CDLL("libsystemd.so.0")'`)
		s := newSite(t, nil)

		said := s.run(t, debianPython+" '"+checkout(t)+"/docs/testdata/notify.py' 2>&1")

		require.Equal(t, "the leader's program: watchdog 1, notified 1\n"+
			"READY=1 from another process than the main one\n"+
			"the standby has sent nothing\n"+
			"HUP to the main process reaches the program\n"+
			"with the manual's settings: watchdog 0, notified 0\n", said)
	})
}
