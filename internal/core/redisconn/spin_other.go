//go:build !linux

package redisconn

import "net"

// spinReader is a connection. On Linux its reader stays awake for answers that are near.
type spinReader struct{ net.Conn }

func newSpinReader(c net.Conn) *spinReader { return &spinReader{c} }

func (*spinReader) expect(int) {}

func (*spinReader) setOnlyNode(int) {}
