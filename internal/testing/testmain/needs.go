package testmain

import (
	"os"
	"testing"
)

// Need ends a test that lacks something, which err names: a server, a tool, a right or a commit.
// The test is skipped, but fails with CI=true, where a skip would hide that nothing was checked.
func Need(tb testing.TB, err error) {
	tb.Helper()
	switch {
	case err == nil:
	case os.Getenv("CI") == "true":
		tb.Fatalf("%v (without CI=true this test is skipped)", err)
	default:
		tb.Skip(err)
	}
}
