package chaos

import (
	"os"
	"testing"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestMain is also the main of the client processes: the test binary starts
// itself, so they have the race detector when the tests have it.
func TestMain(m *testing.M) {
	if ChildMain() {
		os.Exit(0)
	}
	testmain.Run(m)
}

// needServers skips a test where there is no redis-server, and on CI fails it:
// there a skip would pass for a proof.
func needServers(t *testing.T) {
	t.Helper()
	if _, err := redisproc.Find(); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
}
