//go:build !linux

package faultproxy

// reserve can keep no port on these systems. If another process takes the port while the listener is closed, the accept
// loop retries until it is free.
func reserve() (addr string, free func(), err error) { return "127.0.0.1:0", func() {}, nil }
