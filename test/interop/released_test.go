package interop

import (
	"bufio"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
)

// Mutexes of the previous release and of this commit exclude each other, and a refused one leaves the key's expiry alone.
func TestTheReleasedPackage(t *testing.T) {
	testmain.Long(t)
	program, addr := releases.Program(t, "testdata/holder"), initialised(t, 1)[0]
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
