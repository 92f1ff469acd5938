package released_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestFreeze appends the release that -freeze names. Without the flag it tries that on a small archive.
func TestFreeze(t *testing.T) {
	if *freeze != "" {
		t.Setenv("CI", "true") // a scene that skips would be missing from the release
		archive("testdata").freeze(t, *freeze, modules(t))
		return
	}
	testmain.Long(t)
	new(scene).startServers(t) // skips the whole test if there is no server
	a := archive(t.TempDir())
	write(t, a.path("v9/api/redlock.txt"), "redlock.Locker type struct\n")
	write(t, a.path("v9/data.txt"), "== seal\n< redlock init\nlock $ redlock run -n x -- true\n")
	a.appendSums(t, "v9")
	write(t, a.path(next, "a_test.go"), "package frozen\n")

	a.freeze(t, "v10", map[string]string{"redlock": *source})

	require.Equal(t, []string{"v9", "v10"}, a.releases(t))
	require.Empty(t, a.edits(t, ""))
	require.NoDirExists(t, a.path(next))
	require.FileExists(t, a.path("v10/a_test.go"))
	require.Contains(t, a.facts(t, "api/redlock.txt", "v10"), "redlock.Lease type struct")
	require.NotContains(t, a.facts(t, "api/redlock.txt", "v10"), "redlock.Locker type struct")
	require.Contains(t, a.facts(t, "flags.txt", "v10"), `redlock --ttl defaults to "10s"`)
	require.Contains(t, read(t, a.path("v10/data/seal.txt")), "redlock:seal:lock:")

	a.freeze(t, "v11", nil) // a release that adds nothing has no folder next

	require.Equal(t, []string{"v9", "v10", "v11"}, a.releases(t))
	require.FileExists(t, a.path("v11/data/seal.txt"))
}

// freeze turns the folder next into that of a release, and adds what the checkout exports, imports and stores.
// It changes nothing unless all of that could be recorded.
func (a archive) freeze(t *testing.T, release string, moduleDirs map[string]string) {
	t.Helper()
	require.Regexp(t, `^[0-9a-fv][\w.-]+$`, release, "a release is named by its version or its commit")
	require.NoDirExists(t, a.path(release), "this release is frozen already")
	require.Empty(t, a.edits(t, ""))
	g := gate{archive: a, known: append(a.releases(t), next), except: readExceptions(t)}
	g.build(t)

	draft := archive(t.TempDir())
	record := func(file string, facts []string) {
		if len(facts) > 0 {
			write(t, draft.path(file), strings.Join(facts, "\n")+"\n")
		}
	}
	recordNew := func(file string, facts []string) { record(file, without(facts, a.facts(t, file, g.known...))) }
	recordNew("flags.txt", listFlags(t))
	for name, dir := range moduleDirs {
		packages := listModule(t, dir)
		if api := listAPI(t, packages); len(api) > 0 {
			recordNew("api/"+name+".txt", api)
			record("imports/"+name+".txt", listImports(packages, func(string) bool { return true }))
		}
	}
	tests := make(map[string]func(*testing.T))
	for name, s := range g.dataScenes(t, next) {
		tests[name] = func(t *testing.T) {
			dump := g.store(t, s)
			g.open(t, s, dump)
			write(t, draft.path("data", name+".txt"), dump)
		}
	}
	together(t, tests)
	require.False(t, t.Failed(), "nothing was frozen")

	require.NoError(t, os.CopyFS(a.path(next), os.DirFS(draft.path())))
	require.NoError(t, os.Rename(a.path(next), a.path(release)))
	a.appendSums(t, release)
}
