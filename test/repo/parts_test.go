package repo_test

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// asks is a line of a test that asks for its size. Written in one piece, it would make the tests of this file long ones.
func asks(function string) string { return "\ttestmain." + function + "(t)\n" }

// smallProject returns a folder with .ci/part, a few tests of each kind, and more files.
func smallProject(t *testing.T, more map[string]string) string {
	t.Helper()
	dir := folderWithCI(t)
	testmain.WriteProgram(t, filepath.Join(dir, ".ci", "part"), readFile(t, ".ci/part"))

	files := map[string]string{
		".ci/parts": "# a comment\ncompute a Storm\n\nslow a|b S\nlong .* .*\n",
		"go.mod":    "module small\ngo 1.25\n",
		"a/a_test.go": "func TestQuick(t *testing.T) {\n}\n" +
			"func TestStorm(t *testing.T) {\n" + asks("Share") + "}\n" +
			"func TestSlow(t *testing.T) {\n" + asks("Long") + "}\n" +
			"func TestOther(t *testing.T) {\n" + asks("FirstOrAll") + "}\n",
		"nested/go.mod":      "module nested\ngo 1.25\n",
		"nested/n/n_test.go": "package n\nimport \"testing\"\nfunc TestMain(m *testing.M) { m.Run() }\nfunc TestQuick(t *testing.T) { t.Fail() }\n",
	}
	maps.Copy(files, more)
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o750))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func TestParts_HaveOnceEachTestThatMakeTestLeavesOut(t *testing.T) {
	dir := smallProject(t, nil)
	for part, want := range map[string]string{
		"compute": "a ^(TestStorm)$\n",
		"slow":    "a ^(TestSlow)$\n",
		"long":    "a ^(TestOther)$\nnested/n ^(TestQuick)$\n",
	} {
		_, printed, err := script(t, dir, "", ".ci/part", "list", part)
		require.NoError(t, err, printed)
		require.Equal(t, want, printed, part)
	}
}

func TestParts_FailForAFailedTestOrForNone(t *testing.T) {
	testmain.Long(t)
	dir := smallProject(t, nil)
	for only, says := range map[string]string{"nested": "--- FAIL: TestQuick", "misspelt": "nothing was tested"} {
		_, printed, err := script(t, dir, "", "ONLY="+only, ".ci/part", "run", "long", "1", "-vet=off")
		require.Error(t, err, printed)
		require.Contains(t, printed, says)
	}
}

func TestParts_RejectBadInput(t *testing.T) {
	for says, files := range map[string]map[string]string{
		"b/b_test.go:4: ask for the size in the body": {"b/b_test.go": "func TestB(t *testing.T) {\n}\nfunc helper(t *testing.T) {\n" + asks("Long") + "}\n"},
		"no test fits ^(a)$":                          {".ci/parts": "compute a Renamed\nlong .* .*\n"},
	} {
		_, printed, err := script(t, smallProject(t, files), "", ".ci/part", "list", "long")
		require.Error(t, err, printed)
		require.Contains(t, printed, says)
	}
}

// A part that no target runs would hide its tests.
func TestParts_EachHasItsTarget(t *testing.T) {
	_, printed, err := script(t, ".", "", ".ci/part", "list", ".*")
	require.NoError(t, err, printed)

	makefile := readFile(t, "Makefile")
	for row := range strings.Lines(readFile(t, ".ci/parts")) {
		if columns := strings.Fields(row); len(columns) > 0 && columns[0] != "#" {
			require.Len(t, columns, 3, row)
			require.Contains(t, makefile, "$(call part,"+columns[0]+",")
		}
	}
}
