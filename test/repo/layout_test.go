package repo_test

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// These tests check what go doc shows, and what the metrics packages must have in common.

func goCommand(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", args...).Output()
	require.NoError(t, err, "go %v", args)
	return string(out)
}

// A declaration such as "var errX error = …" in the root makes go doc list constructors apart from their types.
func TestGoDocShowsConstructorsWithTheirTypes(t *testing.T) {
	testmain.Long(t)
	locker := goCommand(t, "doc", ".", "Locker")
	require.Contains(t, locker, "\nfunc New(")
	require.Contains(t, locker, "\nfunc FromEnv(")
	require.Contains(t, goCommand(t, "doc", ".", "Node"), "\nfunc ParseNodes(")
}
