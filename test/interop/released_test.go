package interop

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
)

// renewingCommit is the last release whose package redsync renewed a long lock, instead of writing its expiry.
const renewingCommit = "2cf286d"

// buildHolder builds testdata/holder with the library of renewingCommit.
func buildHolder(t *testing.T) (program string) {
	t.Helper()
	testmain.NeedCommit(t, renewingCommit)
	tree := t.TempDir()
	program = filepath.Join(tree, "released")
	require.NoError(t, os.CopyFS(filepath.Join(tree, "holder"), os.DirFS("testdata/holder")))
	for _, args := range [][]string{
		{"git", "-C", "../..", "archive", "-o", filepath.Join(tree, "tree.tar"), renewingCommit},
		{"tar", "-C", tree, "-xf", filepath.Join(tree, "tree.tar")},
		{"env", testmain.BuildFlags(), "go", "-C", tree, "build", "-buildvcs=false", "-gcflags=github.com/redlock-go/...=-N -l -dwarf=false", "-o", program, "./holder"},
	} {
		out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	return program
}

// The released client takes a key that outlasts the max TTL for a ticket's, and must leave it alone.
func TestTheReleasedPackage(t *testing.T) {
	testmain.Long(t)
	program, addr := buildHolder(t), initialised(t, 1)[0]
	rs := redsync.New(redsync.Address(addr))
	defer rs.Close()
	m := rs.NewMutex("job", redsync.WithExpiry(time.Hour))

	released := exec.CommandContext(t.Context(), program, addr)
	in, err := released.StdinPipe()
	require.NoError(t, err)
	out, err := released.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, released.Start())
	said, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "locked\n", said)
	require.ErrorIs(t, m.TryLock(), redlock.ErrHeld)
	require.NoError(t, in.Close())
	require.NoError(t, released.Wait())

	require.NoError(t, m.Lock())
	refused, err := exec.CommandContext(t.Context(), program, addr).Output()
	require.NoError(t, err)
	require.Equal(t, "taken\n", string(refused))
	require.Greater(t, clientOf(t, addr).PTTL(t.Context(), "job").Val(), time.Until(m.Until()))
}
