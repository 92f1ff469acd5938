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
