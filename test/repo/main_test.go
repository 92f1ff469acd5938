package repo_test

import (
	"log"
	"os"
	"testing"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestMain runs the tests at the top of the repository, from where they name all files.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	testmain.Run(m)
}
