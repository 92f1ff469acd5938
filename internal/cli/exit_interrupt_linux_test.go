package cli

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestChaos_ASignalEndsABlockedWriteOfTheReport(t *testing.T) {
	testmain.Long(t)
	newFleet(t) // only to fail or skip where there is no redis-server
	pipe := namedPipe(t)
	r, err := os.OpenFile(pipe, os.O_RDWR|syscall.O_NONBLOCK, 0)
	require.NoError(t, err)
	defer r.Close()
	_, err = unix.FcntlInt(r.Fd(), unix.F_SETPIPE_SZ, 4096) // less than the page
	require.NoError(t, err)
	cmd, wait := startOnPipe(t, nil, "chaos", "--self-hosted", "3", "--for", "2s", "--html", pipe)
	require.NoError(t, r.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err = r.Read(make([]byte, 1))
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.Equal(t, exitSignal+int(syscall.SIGTERM), wait().code)
}
