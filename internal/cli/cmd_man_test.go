package cli

import (
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The page is read back from man, since roff has a meaning of its own for many characters, and the library for % and *.
func TestManShowsAllThatTheHelpSays(t *testing.T) {
	testmain.NeedProgram(t, "man")
	source := call(t, nil, "man").out
	require.Contains(t, source, `\-\-schedule`, "newer versions of groff print a bare hyphen as a typographic one")
	require.NotContains(t, source, "'")
	cmd := exec.CommandContext(t.Context(), "man", "--warnings", "-l", "-")
	var warnings strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(source), &warnings
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "MANWIDTH=1000", "LC_ALL=C"}
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Empty(t, warnings.String())
	page := strings.Join(strings.Fields(string(out)), " ")

	root := newParser(t).Model.Node
	rows := slices.Concat(flagRows(root), examples[root.Name], commandVariables, exitCodes)
	for _, command := range root.Leaves(true) {
		rows = slices.Concat(rows, []helpRow{{usageOf(command), command.Help}}, argumentRows(command), flagRows(command), examples[command.Name])
	}
	for _, row := range rows {
		want := strings.ReplaceAll(strings.TrimSpace(row.term)+" "+row.text, "…", "...")
		if !strings.Contains(page, want) { // require.Contains would print the whole page
			t.Errorf("the man page lacks %q", want)
		}
	}
	require.Contains(t, page, variablesNote)
	for _, code := range []int{exitOK, exitFailed, exitUsage, exitNoQuorum, exitLost, exitHeld, exitConfig} {
		require.True(t, slices.ContainsFunc(exitCodes, func(row helpRow) bool { return row.term == strconv.Itoa(code) }), code)
	}
}
