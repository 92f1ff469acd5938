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
	program := releases.Program(t, "testdata/holder")

	t.Run("one server", func(t *testing.T) {
		addr := initialised(t, 1)[0]
		m := playReleased(t, redsync.New(redsync.Address(addr)), program, addr)
		require.Greater(t, clientOf(t, addr).PTTL(t.Context(), "job").Val(), time.Until(m.Until()))
	})

	t.Run("Cluster", func(t *testing.T) {
		r := newRollout(t, 0)
		playReleased(t, r.ours, program, r.Addrs()...)
	})
}

// playReleased has the program hold a mutex, and then rs, whose mutex it returns.
func playReleased(t *testing.T, rs *redsync.Redsync, program string, addrs ...string) *redsync.Mutex {
	t.Helper()
	m := closed(t, rs).NewMutex("job", redsync.WithExpiry(time.Hour))

	released := exec.CommandContext(t.Context(), program, addrs...)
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
	refused, err := exec.CommandContext(t.Context(), program, addrs...).Output()
	require.NoError(t, err)
	require.Equal(t, "taken\n", string(refused))
	return m
}
