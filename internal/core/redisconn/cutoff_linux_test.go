package redisconn

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// socketPair returns both ends of a connection over loopback. Nothing reads from the server's.
func socketPair(t *testing.T) (client net.Conn, server *net.TCPConn) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()

	client, err = new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })

	server, err = listener.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	return client, server
}

// dropPackets makes the kernel drop all that arrives for the socket, as a firewall would.
func dropPackets(t *testing.T, socket *net.TCPConn) {
	t.Helper()
	raw, err := socket.SyscallConn()
	require.NoError(t, err)

	takeNothing := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	require.NoError(t, raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &takeNothing})
	}))
	require.NoError(t, err)
}

func TestCutOff_TellsABlackHoleFromAServerThatDoesNotAnswer(t *testing.T) {
	stalled, _ := socketPair(t)
	dropped, server := socketPair(t)
	dropPackets(t, server)
	for _, c := range []net.Conn{stalled, dropped} {
		_, err := c.Write([]byte("PING\r\n"))
		require.NoError(t, err)
	}

	isCutOff := func(c net.Conn) bool { return newConn(c, c, time.Second).IsCutOff() }
	require.Eventually(t, func() bool { return isCutOff(dropped) }, time.Minute, 10*time.Millisecond)
	require.False(t, isCutOff(stalled))

	config := &tls.Config{MinVersion: tls.VersionTLS12}
	require.True(t, isCutOff(tls.Client(&paced{Conn: dropped}, config)), "under our own TLS")
	require.True(t, isCutOff(guardConn(tls.Client(dropped, config))), "under a Dialer's TLS")
	require.False(t, isCutOff(guardConn(struct{ net.Conn }{dropped})), "in a Dialer's own type")

	require.NoError(t, dropped.Close())
	require.False(t, isCutOff(dropped))
}
