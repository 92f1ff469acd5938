package docs

import (
	"context"
	"os"
	"testing"

	"github.com/redlock-go/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Pages are named from the top of the repository, as a reader names them. The test is also the
// command redlock, for what they call by that name.
func TestMain(m *testing.M) {
	if os.Getenv("REDLOCK_TEST_MAIN") != "" {
		os.Exit(cli.Run(context.Background(), os.Args[1:], os.Environ(), os.Stdin, os.Stdout, os.Stderr))
	}
	if err := os.Chdir(".."); err != nil {
		panic(err)
	}
	testmain.Run(m)
}
