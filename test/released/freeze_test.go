package released_test

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var freeze = flag.String("freeze", "", "the name under which TestFreeze appends a release")

// TestFreeze appends the release that -freeze names. Without the flag it tries that on a copy, which also shows that today's
// code opens what it stores in each scene.
func TestFreeze(t *testing.T) {
	if *freeze != "" {
		t.Setenv("CI", "true") // a scene that skips would be missing from the release
		testdata.freeze(t, *freeze)
		return
	}

	testmain.Long(t)
	testmain.NeedRedis(t)
	a := archive(t.TempDir())
	require.NoError(t, os.CopyFS(a.path(), os.DirFS(testdata.path())))
	write(t, a.path(namesFile), "redlock.Gone\n")
	write(t, a.path(flagsFile), "redlock gone\n")
	write(t, a.path(examplesPatch), "for the release before\n")

	a.freeze(t, "v9")

	require.Equal(t, append(testdata.releases(t), "v9"), a.releases(t))
	require.Empty(t, a.edits(t, ""))
	require.Contains(t, read(t, a.path("v9/data/leases.txt")), "redlock:seal:lock:")
	require.Contains(t, a.lines(t, namesFile), "redlock.Locker.Acquire")
	require.NotContains(t, a.lines(t, namesFile), "redlock.Gone")
	require.Contains(t, a.lines(t, flagsFile), "redlock run --nonblock -n")
	require.NotContains(t, a.lines(t, flagsFile), "redlock gone")
	require.NoFileExists(t, a.path(examplesPatch))
}

// freeze appends what the checkout stores as a release's data, and replaces the names and flags by those that the checkout's
// manual shows. It changes nothing unless all of that could be recorded.
func (a archive) freeze(t *testing.T, release string) {
	t.Helper()
	require.Regexp(t, `^[0-9a-fv][\w.-]+$`, release, "a release is named by its version or its commit")
	require.NoDirExists(t, a.path(release), "this release is frozen already")
	require.Empty(t, a.edits(t, ""))
	bin, draft := build(t, dataPackage), archive(t.TempDir())

	tests := make(map[string]func(*testing.T))
	for name, s := range a.scenes(t, dataFile) {
		if !strings.Contains(name, "/") {
			tests[name] = func(t *testing.T) {
				dump := bin.store(t, s)
				bin.open(t, s, dump)
				write(t, draft.path("data", name+".txt"), dump)
			}
		}
	}
	together(t, tests)
	sh := bin.newShell(t)
	flags, names := listFlags(t, sh), listShownNames(t, sh)
	require.False(t, t.Failed(), "nothing was frozen")

	require.NoError(t, os.CopyFS(a.path(release), os.DirFS(draft.path())))
	a.appendSums(t, release)
	write(t, a.path(flagsFile), strings.Join(flags, "\n")+"\n")
	write(t, a.path(namesFile), strings.Join(names, "\n")+"\n")
	require.NoError(t, os.RemoveAll(a.path(examplesPatch))) // it belongs to the examples of the release before
}

// listShownNames returns the names in the README, the user's pages and the man page.
func listShownNames(t *testing.T, sh *shell) []string {
	t.Helper()
	pages, err := filepath.Glob(filepath.Join(checkout, "docs", "*.md"))
	require.NoError(t, err)

	text := sh.output(t, "redlock man") + read(t, filepath.Join(checkout, "README.md"))
	for _, page := range pages {
		if filepath.Base(page) != "upgrading.md" { // it names what users have to leave behind
			text += read(t, page)
		}
	}

	all := listNames(t)
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !isShown(text, name, all) })
}
