// Package releases lists this module's releases, and builds their programs for the tests of a roll-out.
//
// The list is that of test/released/testdata, which .ci/tag extends. The gate plays the latest release beside this
// checkout, and the release check plays all.
package releases

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Name is a release's folder in test/released/testdata, and also its tag or commit.
type Name string

// These releases have no tag. A story names a later one by its tag, as in Since("v1.2.3").
const (
	V01 Name = "d214fc2"
	V02 Name = "2cf286d"
	V03 Name = "fcbf479"
	V04 Name = "9eedd6f3"
	V05 Name = "1b2215ab"
	V06 Name = "b2b8c718"
	V07 Name = "508947b6"
)

const (
	archive  = "test/released/testdata"
	sumsFile = archive + "/SHA256SUMS" // has the releases in their order
)

// Release is one entry of the list.
type Release struct {
	// Name belongs in the name of each test that plays the release.
	Name Name

	root string // of this checkout
	list []Name // all releases, oldest first
}

// All returns every release, oldest first.
func All(tb testing.TB) []Release {
	tb.Helper()
	root := findRoot(tb)
	sums, err := os.ReadFile(filepath.Join(root, sumsFile))
	require.NoError(tb, err)
	all := parse(root, string(sums))
	require.NotEmpty(tb, all, "%s lists no release", sumsFile)
	return all
}

// findRoot returns the checkout in which the test runs, also from a nested module.
func findRoot(tb testing.TB) string {
	tb.Helper()
	dir, err := os.Getwd()
	require.NoError(tb, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, sumsFile)); err == nil {
			return dir
		}
		require.NotEqual(tb, dir, filepath.Dir(dir), "no folder above the test has %s", sumsFile)
		dir = filepath.Dir(dir)
	}
}

func parse(root, sums string) (all []Release) {
	var list []Name
	for line := range strings.Lines(sums) {
		_, file, _ := strings.Cut(line, "  ")
		if folder, _, found := strings.Cut(file, "/"); found {
			list = append(list, Name(folder))
		}
	}
	list = slices.Compact(list)
	for _, name := range list {
		all = append(all, Release{name, root, list})
	}
	return all
}

// Played returns the releases for which the test has time, oldest first: all in the release check, and otherwise the latest.
func Played(tb testing.TB) []Release {
	tb.Helper()
	all := All(tb)
	if testmain.Release(tb) {
		return all
	}
	return all[len(all)-1:]
}

// Each runs play in a subtest for each of Played that is first or a later release. It is a long test.
func Each(t *testing.T, first Name, play func(*testing.T, Release)) {
	t.Helper()
	testmain.Long(t)
	for _, r := range Played(t) {
		if r.Since(first) {
			t.Run(string(r.Name), func(t *testing.T) { play(t, r) })
		}
	}
}

// Since reports whether r is first or a later release.
func (r Release) Since(first Name) bool { return r.index(r.Name) >= r.index(first) }

// Until reports whether r is last or an earlier release.
func (r Release) Until(last Name) bool { return r.index(r.Name) <= r.index(last) }

// index panics at an unknown name, with which a story would be left out unnoticed.
func (r Release) index(name Name) int {
	i := slices.Index(r.list, name)
	if i < 0 {
		panic(archive + " has no release " + string(name))
	}
	return i
}
