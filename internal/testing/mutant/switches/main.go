// Command switches puts the switches of the mutants into the source, and takes them out again:
// make switches-apply, make switches-save. It runs at the top of the repository.
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/redlock-go/redlock/internal/testing/mutant"
)

const diffPath = "internal/testing/mutant/switches.diff"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "switches:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	old, err := os.ReadFile(diffPath)
	switch {
	case err != nil:
		return err
	case slices.Equal(args, []string{"apply"}):
		return mutant.Expand(".", string(old))
	case !slices.Equal(args, []string{"save"}):
		return errors.New("say apply or save")
	}
	diff, err := mutant.Collapse(".", string(old))
	if err != nil {
		return err
	}
	return os.WriteFile(diffPath, []byte(diff), 0o600) // #nosec G703 -- a constant path
}
