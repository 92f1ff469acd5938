package faultproxy

import (
	"net"
	"os"
	"strconv"
	"syscall"
)

// reserve keeps a port for the life of the proxy, so that no other process takes it while RefuseNew has closed the
// listener. It binds a socket that never listens. Linux lets the listener bind the same port, as both have
// SO_REUSEADDR.
func reserve() (addr string, free func(), err error) { return reservePort(0) }

// reservePort reserves the given port, or any free one for 0.
func reservePort(port int) (addr string, free func(), err error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, os.NewSyscallError("socket", err)
	}

	// The deferred call cannot use the result free, which a failed return sets to nil.
	closeSocket := func() { _ = syscall.Close(fd) }
	defer func() {
		if err != nil {
			closeSocket()
		}
	}()

	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return "", nil, os.NewSyscallError("setsockopt", err)
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return "", nil, os.NewSyscallError("bind", err)
	}

	sa, err := syscall.Getsockname(fd)
	if err != nil {
		return "", nil, os.NewSyscallError("getsockname", err)
	}
	port = sa.(*syscall.SockaddrInet4).Port
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), closeSocket, nil
}
