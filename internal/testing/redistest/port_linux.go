package redistest

import (
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// ReservePort returns a port of 127.0.0.1 for a server that the test starts later. Until the test ends, nobody gets
// that port who asks for any. It refuses connections while no server listens on it.
func ReservePort(tb testing.TB) string {
	tb.Helper()

	// The socket never listens. So Linux lets a server bind the same port if both set SO_REUSEADDR, as Redis and Go do.
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = syscall.Close(socket) })
	require.NoError(tb, syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	require.NoError(tb, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))

	bound, err := syscall.Getsockname(socket)
	require.NoError(tb, err)
	return strconv.Itoa(bound.(*syscall.SockaddrInet4).Port)
}
