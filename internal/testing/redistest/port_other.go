//go:build !linux

package redistest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// ReservePort returns a port of 127.0.0.1 for a server that the test starts later. Only Linux can keep it for that
// server. Here it is free now, and below the ports that the kernel gives to those who ask for any.
func ReservePort(tb testing.TB) string {
	tb.Helper()
	for range 100 {
		port := strconv.Itoa(10_000 + rand.IntN(20_000)) // #nosec G404 -- no secret
		if l, err := net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			require.NoError(tb, l.Close())
			return port
		}
	}

	tb.Fatal("no port is free")
	return ""
}
