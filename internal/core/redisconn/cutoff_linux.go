package redisconn

import (
	"net"

	"golang.org/x/sys/unix"
)

// isRetransmitting reports whether the kernel has timed out on data that is still not acknowledged. Unacknowledged data
// alone would not do, since it may have been sent just now.
func isRetransmitting(socket *net.TCPConn) bool {
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}

	var info *unix.TCPInfo
	closed := raw.Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) // #nosec G115 -- a file descriptor
	})
	return closed == nil && err == nil && info.Retransmits > 0
}
