package testmain

import (
	"os"
	"syscall"
	"testing"
)

// WriteProgram writes a file that the test will run. No process is forked meanwhile: a child of another
// test would have the file open until its own exec, and running it would fail with "text file busy".
func WriteProgram(t testing.TB, path, content string) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte(content), 0o755); err != nil { // #nosec G306 -- it is run, by other users too
		t.Fatal(err)
	}
}
