// Package releases builds programs of the previous release, beside which the tests play a roll-out.
//
// The previous release is the last one in test/released/testdata, which .ci/tag extends.
package releases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	archive  = "test/released/testdata"
	sumsFile = archive + "/SHA256SUMS" // has the releases in their order
)

// previous returns the previous release's folder in the archive, which is also its tag or commit.
func previous(tb testing.TB) string {
	tb.Helper()
	sums, err := os.ReadFile(filepath.Join(findRoot(tb), sumsFile))
	require.NoError(tb, err)

	words := strings.Fields(string(sums))
	require.NotEmpty(tb, words, "%s lists no release", sumsFile)
	release, _, _ := strings.Cut(words[len(words)-1], "/")
	return release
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
