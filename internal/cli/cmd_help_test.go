package cli

import (
	"bytes"
	"io"
	"os/exec"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
)

// newParser is a parser without variables, for one command line.
func newParser(t *testing.T) *kong.Kong {
	t.Helper()
	parser, err := (&app{flags: &grammar{}, out: &output{w: io.Discard}, stderr: io.Discard}).parser()
	require.NoError(t, err)
	return parser
}

func TestHelpCommandPrintsWhatTheFlagPrints(t *testing.T) {
	require.Equal(t, call(t, nil, "--help"), call(t, nil, "help"))
	for _, command := range newParser(t).Model.Leaves(true) {
		require.Equal(t, call(t, nil, command.Name, "--help"), call(t, nil, "help", command.Name))
	}
	require.Equal(t, call(t, nil, "help", "run"), call(t, nil, "run", "job", "--help", "--", "true"))
}

// help with a misspelt command is a usage error that suggests the right command.
func TestHelpOfAMisspeltCommand(t *testing.T) {
	r := call(t, nil, "help", "inspct")
	require.Equal(t, exitUsage, r.code)
	require.Contains(t, r.err, `did you mean "inspect"`)
}

func TestHelpWorksWhileAVariableIsWrong(t *testing.T) {
	for _, args := range [][]string{{"help", "run"}, {"completion", "zsh"}, {"man"}, {"version"}} {
		require.Equal(t, call(t, nil, args...), call(t, []string{"REDLOCK_TTL=10"}, args...))
	}
	require.Equal(t, call(t, nil, "version", "--json"), call(t, []string{"REDLOCK_JSON=1"}, "version"))
}

func TestALockMayHaveTheNameOfACommand(t *testing.T) {
	f := longFleet(t)
	for _, name := range []string{"help", "completion", "__complete"} {
		r := call(t, append(f.env, "COMP_LINE=redlock ru", "COMP_POINT=10"), "run", name, "--", "sh", "-c", `echo "$REDLOCK_NAME" "$0"`, name)
		require.Equal(t, name+" "+name+"\n", r.out, r.err)
	}
}

func TestEveryHelpHasExamplesFirstAndFits80Columns(t *testing.T) {
	for _, command := range append(commandRows(newParser(t).Model.Node), helpRow{term: "--help"}) {
		out := call(t, nil, command.term, "--help").out
		require.Regexp(t, `^Usage: .+\n\n(.+\n)+\nExamples:\n  # (?s:.*)\nGlobal flags:\n`, out)
		for line := range strings.Lines(out) {
			require.LessOrEqual(t, utf8.RuneCountInString(line), 80, line)
		}
	}
}

func TestHelpLeavesOutHiddenFlags(t *testing.T) {
	parser := newParser(t)
	parser.Model.HelpFlag.Hidden = true
	require.Len(t, flagRows(parser.Model.Node), len(parser.Model.Flags)-1)
}

// parseExample has bash split a line, in which no program can run, and parses what redlock is given.
func parseExample(t *testing.T, line string) error {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-c", `PATH=/nowhere; exec 3>&1; redlock() { printf '%s\n' "$@" >&3; }; `+line+"; true")
	var out bytes.Buffer
	cmd.Dir, cmd.Stdout = t.TempDir(), &out
	require.NoError(t, cmd.Run(), line)
	args := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	if i := beforeCommand(args); i >= 0 {
		args = args[:i]
	}
	_, err := newParser(t).Parse(args)
	return err
}

func TestEveryExampleParses(t *testing.T) {
	require.Len(t, examples, len(newParser(t).Model.Leaves(true))+1, "each command has examples, and so has the top level")
	for _, rows := range examples {
		for _, example := range rows {
			require.NoError(t, parseExample(t, example.term), example.term)
		}
	}
}

func TestExamplesRejectBadInput(t *testing.T) {
	for line, want := range map[string]string{
		"redlock ls --job":      "unknown flag --job",
		"redlock top --every 5": `"5" is not a duration`,
		"redlock break x":       "missing flags: --token",
		"redlock run x true":    "unexpected argument true",
		"redlok ls":             "unexpected argument", // redlock is not called, which leaves one empty argument
	} {
		require.ErrorContains(t, parseExample(t, line), want, line)
	}
}
