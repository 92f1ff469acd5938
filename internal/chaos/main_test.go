package chaos

import (
	"os"
	"testing"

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
