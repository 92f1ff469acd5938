package testmain

import (
	"fmt"
	"os"
	"os/exec"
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

// NeedProgram returns the path of a program, or ends the test as Need does.
func NeedProgram(tb testing.TB, name string) (path string) {
	tb.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Need(tb, lack(name, err))
	}
	return path
}

// lack returns an error whose first line names what is missing, and whose others have the cause.
func lack(what string, cause error) error { return fmt.Errorf("not installed: %s\n%w", what, cause) }

// NeedRedis ends a test as Need does if there is no redis-server to start.
func NeedRedis(tb testing.TB) {
	tb.Helper()
	NeedProgram(tb, "redis-server")
}

// NeedCommand ends a test as Need does unless a shell command succeeds. What names, for the reader, the thing
// that the command looks for.
func NeedCommand(tb testing.TB, what, command string) {
	tb.Helper()
	if out, err := exec.CommandContext(tb.Context(), "sh", "-c", command).CombinedOutput(); err != nil {
		Need(tb, lack(what, fmt.Errorf("%s: %w\n%s", command, err, out)))
	}
}

// NeedCommit ends a test as Need does unless the checkout's history has this commit.
func NeedCommit(tb testing.TB, commit string) {
	tb.Helper()
	if err := exec.CommandContext(tb.Context(), "git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		Need(tb, fmt.Errorf("commit %s is not in this checkout (git fetch --unshallow): %w", commit, err))
	}
}
