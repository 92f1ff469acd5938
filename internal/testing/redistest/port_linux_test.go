package redistest

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReservePort_IsKeptForAServer(t *testing.T) {
	addr := "127.0.0.1:" + ReservePort(t)
	local, err := net.ResolveTCPAddr("tcp", addr)
	require.NoError(t, err)

	_, err = net.Dial("tcp", addr)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	_, err = net.DialTCP("tcp", local, local)
	require.ErrorIs(t, err, syscall.EADDRINUSE, "a client cannot have the port as its own")

	server, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	require.NoError(t, server.Close())
}

// Among so many ports that are merely free, some would be the same.
func TestReservePort_GivesNoPortTwice(t *testing.T) {
	seen := map[string]bool{}
	for range 500 {
		port := ReservePort(t)
		require.False(t, seen[port], port)
		seen[port] = true
	}
}
