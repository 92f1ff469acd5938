//go:build !linux

package redisconn

import "net"

// isRetransmitting is false where the kernel is not asked. A second connection then waits for another reason.
func isRetransmitting(*net.TCPConn) bool { return false }
