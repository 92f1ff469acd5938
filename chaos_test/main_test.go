package chaos_test

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestMain is also the main of the client processes: the test binary starts
// itself, so clients need no build of their own and have the race detector when
// the tests have it.
func TestMain(m *testing.M) {
	// builtin.Main runs the clients of chaos.Run, and clientMain those of startClients.
	if builtin.Main() {
		os.Exit(0)
	}
	if text := os.Getenv(clientEnv); text != "" {
		if err := clientMain(text); err != nil {
			fmt.Fprintln(os.Stderr, "client:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}

	if err := errors.Join(configureTestcontainers(), liftParallelLimit()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	testmain.Run(m)
}
