package redisconn

import (
	"crypto/tls"
	"net"
)

// IsCutOff implements [backend.AcknowledgedConn].
func (c *Conn) IsCutOff() bool {
	socket := tcpSocketOf(c.net)
	return socket != nil && isRetransmitting(socket)
}

// tcpSocketOf returns the socket that carries c, or nil if c hides it. It calls no method of a user's type, which may hang.
func tcpSocketOf(c net.Conn) *net.TCPConn {
	switch c := c.(type) {
	case *net.TCPConn:
		return c
	case *tls.Conn:
		return tcpSocketOf(c.NetConn())
	case *paced:
		return tcpSocketOf(c.Conn)
	case *userConn:
		return tcpSocketOf(c.Conn)
	}
	return nil
}

// isUnencrypted reports whether c is known to have no TLS. A user's type may hide that.
func isUnencrypted(c net.Conn) bool {
	switch c := c.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	case *paced:
		return isUnencrypted(c.Conn)
	case *userConn:
		return isUnencrypted(c.Conn)
	}
	return false
}
