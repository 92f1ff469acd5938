//go:build unix

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// stage is what the examples of one command need.
type stage struct {
	servers int      // how many the examples name; REDLOCK_NODES has the first three
	before  string   // a script that prepares what the examples assume
	quick   []string // pairs of a text and its replacement, which only make an example end sooner or fill in a value
	needs   []string // programs
}

const (
	initialized = "redlock init --force\n"
	held        = initialized + `redlock run backup -- sh -c 'until [ -e done ]; do sleep 0.05; done' &
trap ': >done; wait' EXIT
until redlock inspect backup; do sleep 0.05; done
`
	ranNightly = initialized + "redlock run --once-per 12h nightly -- true\n"
	shortChaos = "redlock chaos --ttl 1s --max-ttl 1s"
)

var stages = map[string]stage{
	"redlock":     {servers: 1},
	"run":         {servers: 1, before: initialized},
	"elect":       {servers: 1, before: initialized},
	"inspect":     {servers: 1, before: held, needs: []string{"jq"}},
	"ls":          {servers: 1, before: initialized},
	"history":     {servers: 1, before: ranNightly},
	"top":         {servers: 1, before: initialized, quick: []string{"redlock top\n", "redlock top --count 1\n", "--every 10s", "--every 100ms"}},
	"break":       {servers: 1, before: held, quick: []string{"TOKEN", `"$(redlock inspect --json backup | jq -r .token)"`}, needs: []string{"jq"}},
	"reset":       {servers: 1, before: ranNightly},
	"init":        {servers: 3, before: "export REDLOCK_MAX_TTL=1s\n"},
	"reconfigure": {servers: 6, before: "export REDLOCK_MAX_TTL=1s\n" + initialized},
	"check":       {servers: 1, before: initialized},
	"bench":       {servers: 1, before: initialized + "export REDLOCK_FOR=100ms\n", quick: []string{" --for 10s", ""}},
	"chaos": {
		before: `for client in a b; do for step in 1 2 3; do echo job $client.1; done; done >work.log` + "\n",
		quick:  []string{"--for 30s", "--for 4s --clients 2", "--seed 7", "--seed 7 --for 20s", "redlock chaos --self-hosted 1 --scenario bugs", shortChaos + " --self-hosted 1 --scenario crash"},
	},
	"version":    {needs: []string{"jq"}},
	"completion": {needs: []string{"zsh", "fish"}},
	"man":        {needs: []string{"man"}},
}

// inItsShell returns a line of bash that runs an example in the shell that it is for.
func inItsShell(line string) string {
	switch {
	case strings.Contains(line, "completion zsh"):
		return "zsh -fc 'autoload -U compinit; compinit -u -D; " + line + "'"
	case strings.Contains(line, "completion fish"):
		return "fish -c '" + line + "'"
	}
	return line
}

// examplesFolder returns a folder with redlock, and with the programs that the examples start.
func examplesFolder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(dir, "redlock")))
	for _, name := range []string{"backup.sh", "encode.sh", "report.sh", "scheduler"} {
		testmain.WriteProgram(t, filepath.Join(dir, name), "#!/bin/sh\n")
	}
	locking, err := os.ReadFile("../../examples/chaostest/job.sh")
	require.NoError(t, err)
	for _, name := range []string{"worker", "python3"} {
		testmain.WriteProgram(t, filepath.Join(dir, name), string(locking))
	}
	return dir
}

// startServers starts n servers. It returns the first three as a list, and a Replacer that puts their addresses in place
// of the examples' hosts.
func startServers(t *testing.T, n int) (nodes string, hosts *strings.Replacer) {
	t.Helper()
	var addrs []string
	if n > 0 {
		for _, s := range redistest.Start(t, n, redisproc.Options{}) {
			addrs = append(addrs, s.Addr())
		}
	}
	first := min(n, 3)
	nodes = strings.Join(addrs[:first], ",")
	return nodes, strings.NewReplacer("localhost:6379", nodes, "redis1:6379,redis2:6379,redis3:6379", nodes, "a,b,c", nodes, "d,e,f", strings.Join(addrs[first:], ","))
}

// The examples of each command run one after the other, on real servers, and must all succeed.
func TestEveryExampleRuns(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	for command, rows := range examples {
		t.Run(command, func(t *testing.T) {
			s := stages[command]
			for _, program := range s.needs {
				testmain.NeedProgram(t, program)
			}

			var lines strings.Builder
			for _, example := range rows {
				fmt.Fprintln(&lines, inItsShell(example.term))
			}

			dir := examplesFolder(t)
			nodes, hosts := startServers(t, s.servers)
			script := s.before + hosts.Replace(strings.NewReplacer(s.quick...).Replace(lines.String()))

			cmd := exec.CommandContext(t.Context(), "bash", "-ex", "-o", "pipefail", "-c", script)
			cmd.Dir = dir
			cmd.Env = slices.Concat(os.Environ(), asCommand, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir, "TMPDIR=" + dir})
			if nodes != "" {
				cmd.Env = append(cmd.Env, "REDLOCK_NODES="+nodes, "REDLOCK_NODE_TIMEOUT=250ms")
			}

			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
		})
	}
}
