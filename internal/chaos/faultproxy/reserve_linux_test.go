package faultproxy

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReserve_ReportsAFailedBind(t *testing.T) {
	taken := serve(t).Addr().(*net.TCPAddr).Port

	_, _, err := reservePort(taken)

	require.ErrorIs(t, err, syscall.EADDRINUSE)
}
