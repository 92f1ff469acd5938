//go:build !linux

package redisconn

import "net"

// spinReader is a plain connection here. Only on Linux does it busy-wait for replies.
type spinReader struct{ net.Conn }

func newSpinReader(c net.Conn) *spinReader { return &spinReader{c} }

func (*spinReader) expect(int) {}

func (*spinReader) setOnlyNode(int) {}
