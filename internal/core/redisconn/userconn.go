package redisconn

import (
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/usercode"
)

// userConn is a connection from the user's Dialer, of a type that may lack deadlines, as an SSH tunnel does, or whose
// Close may block. It keeps the read and write deadlines itself, and closes the connection at one that is missed. They
// apply from the next Read or Write on. SetDeadline is not overridden, so Close reaches that of the user's connection.
type userConn struct {
	net.Conn
	readBy, writeBy time.Time // zero for none; each is used by one goroutine at a time
	closed          atomic.Bool
}

// guardConn returns c without deadlines, as a userConn unless it is a socket of package net.
func guardConn(c net.Conn) net.Conn {
	_ = c.SetDeadline(time.Time{}) // the Dialer may have left a deadline; a type without deadlines returns an error
	switch c.(type) {
	case *net.TCPConn, *net.UnixConn:
		return c
	}
	return &userConn{Conn: c}
}

// SetReadDeadline implements net.Conn.
func (c *userConn) SetReadDeadline(t time.Time) error {
	c.readBy = t
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *userConn) SetWriteDeadline(t time.Time) error {
	c.writeBy = t
	return nil
}

func (c *userConn) Read(b []byte) (int, error) { return c.transfer(c.Conn.Read, b, c.readBy) }

func (c *userConn) Write(b []byte) (int, error) { return c.transfer(c.Conn.Write, b, c.writeBy) }

func (c *userConn) transfer(do func([]byte) (int, error), b []byte, deadline time.Time) (int, error) {
	if deadline.IsZero() {
		return do(b)
	}

	timer := time.AfterFunc(time.Until(deadline), func() { _ = c.Close() })
	n, err := do(b)
	// If the timer has fired, the connection is closed, even if the transfer has just succeeded.
	if !timer.Stop() {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// Close closes the connection, and waits only briefly for that.
func (c *userConn) Close() error {
	if !c.closed.Swap(true) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = c.Conn.Close()
		}()

		if !usercode.Await(done, usercode.Grace) {
			_ = c.SetDeadline(time.Now()) // so that a Read or Write ends all the same
		}
	}
	return nil
}
