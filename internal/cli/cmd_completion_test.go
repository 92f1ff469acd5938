package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Completion offers the commands, flags or values that fit the line so far, and files only where a path or a command goes. An
// invalid REDLOCK_TTL does not disturb it.
func TestCompletionCandidates(t *testing.T) {
	const files, noFiles = ":0", ":4" // how cobra's answer ends
	for line, want := range map[string]string{
		"ins":                   "inspect " + noFiles,
		"--ttl 5s ins":          "inspect " + noFiles,
		"hel":                   "help " + noFiles,
		"help ins":              "inspect " + noFiles,
		"completion ":           "bash zsh fish " + noFiles,
		"ls --jobs --pre":       "--prefix " + noFiles,
		"ls --nodes a --nodes":  "--nodes " + noFiles,
		"ls --ttl ":             noFiles,
		"ls --onc":              noFiles,
		"chaos --as ":           "masters sentinel cluster endpoint " + noFiles,
		"chaos --scenario ":     strings.Join(chaos.ScenarioChoices(), " ") + " " + noFiles,
		"chaos --html ":         files,
		"chaos --keep ":         files,
		"inspect job ":          noFiles,
		"run ":                  noFiles,
		"run -q --onc":          "--once-per " + noFiles,
		"elect --no-":           "--no-signal-command-only " + noFiles,
		"run job ":              "-- " + noFiles,
		"run job -- ":           files,
		"elect job -- echo --t": files,
	} {
		var out, errs strings.Builder
		args := strings.Split("__complete "+line, " ")
		require.Zero(t, Run(t.Context(), args, []string{"REDLOCK_TTL=wrong"}, nil, &out, &errs), errs.String())

		var got []string
		for candidate := range strings.Lines(out.String()) {
			got = append(got, strings.Fields(candidate)[0])
		}
		require.Equal(t, want, strings.Join(got, " "), line)
	}

	requireUsageError(t, call(t, nil, "__complete"), "requires at least 1 arg(s)")
	requireUsageError(t, call(t, nil, "completion", "csh"), `must be one of "bash","zsh","fish" but got "csh"`)
}

// Each shell runs in a terminal of tmux, loads its script as the help says, and gets a Tab.
func TestCompletionInRealShells(t *testing.T) {
	testmain.Long(t)
	const bashCompletion = "/usr/share/bash-completion/bash_completion"
	for i, shell := range []struct{ start, setup string }{
		{"bash --norc", "source " + bashCompletion},
		{"zsh -f", "autoload compinit; compinit -u -D"},
		{"fish --no-config", "true"},
	} {
		name := strings.Fields(shell.start)[0]
		t.Run(name, func(t *testing.T) {
			testmain.NeedProgram(t, "tmux")
			testmain.NeedProgram(t, name)
			testmain.NeedCommand(t, "bash-completion", "test -e "+bashCompletion)

			// The shell finds the test binary as redlock, and a file to complete.
			dir := t.TempDir()
			testmain.WriteProgram(t, filepath.Join(dir, "redlock"), "#!/bin/sh\n"+strings.Join(asCommand, " ")+" exec '"+os.Args[0]+"' \"$@\"\n")
			require.NoError(t, os.WriteFile(filepath.Join(dir, "backup.sh"), nil, 0o600))

			tmux := func(args ...string) (string, error) {
				cmd := exec.Command("tmux", append([]string{"-S", "socket", "-f", os.DevNull}, args...)...)
				cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=/nonexistent", "SHELL=/bin/sh", "LANG=C.UTF-8"}
				out, err := cmd.CombinedOutput()
				return string(out), err
			}

			types := func(want string, keys ...string) {
				t.Helper()
				out, err := tmux(append([]string{"send-keys"}, keys...)...)
				require.NoError(t, err, out)
				require.EventuallyWithT(t, func(c *assert.CollectT) {
					screen, _ := tmux("capture-pane", "-p", "-J")
					assert.Contains(c, screen, want)
				}, waitFor, tick)
			}

			out, err := tmux("new-session", "-d", shell.start)
			require.NoError(t, err, out)
			t.Cleanup(func() { _, _ = tmux("kill-server") })
			types("it is loaded", shell.setup+"; "+examples["completion"][i].term+"; echo it is 'loaded'", "Enter")

			// Tab completes a command, a flag, a flag's value and a file.
			types("redlock inspect", "redlock ins", "Tab")
			types("redlock run --once-per", "C-u", "redlock run --onc", "Tab")
			types("redlock chaos --as sentinel", "C-u", "redlock chaos --as se", "Tab")
			types("redlock run job -- sh backup.sh", "C-u", "redlock run job -- sh bac", "Tab")
		})
	}
}
