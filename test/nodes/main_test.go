package nodes_test

import (
	"os"
	"testing"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) {
	if os.Getenv(leakyEnv) != "" {
		os.Exit(m.Run())
	}
	testmain.Run(m)
}
