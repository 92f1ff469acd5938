package redisconn

import (
	"errors"
	"io"
	"net"
	"runtime"
	"syscall"
	"time"
)

// This file busy-waits for replies from a very fast node, such as one on the same machine. Blocking would take longer
// than such a reply, because an idle core has to wake up first, and would cost as much CPU time as spinning.

const (
	// maxSpin is how long a read spins before it blocks.
	maxSpin = 200 * time.Microsecond
	// maxSkip is the most batches for which spinning is skipped after it has repeatedly failed. This backoff makes the
	// cost negligible for a distant node.
	maxSkip = 128
	// fewCalls is the largest batch for which a read spins: an acquire and its closing check. A larger batch means more
	// callers, and so other work for the CPU.
	fewCalls = 2
	// A spin that lasts longer than loadedAfter shows that another process had the core for a time slice. On such a
	// loaded machine a blocked reader is woken sooner, so spinning stops for loadedFor times the length of that spin.
	loadedAfter = time.Millisecond
	loadedFor   = 100
)

// spinReader is a connection whose Read spins before it blocks, as long as that pays off.
type spinReader struct {
	net.Conn
	raw  syscall.RawConn // nil if non-blocking reads are impossible, as over TLS
	poll func(fd uintptr) bool
	into []byte
	n    int
	err  error

	yieldAfter time.Duration // how long a spin lasts before it yields to other goroutines

	spinning bool // spin for the current batch
	skip     int  // the current backoff: how many batches are read without spinning
	skipLeft int  // the batches that remain of the current backoff

	loadedUntil time.Time // no spinning until this time; zero if the machine does not seem loaded
}

func newSpinReader(c net.Conn) *spinReader {
	o := &spinReader{Conn: c}
	switch c.(type) {
	case *net.TCPConn, *net.UnixConn: // exact types only, since a wrapper may have its own Read
		if raw, err := c.(syscall.Conn).SyscallConn(); err == nil {
			o.raw, o.poll = raw, o.readNow
		}
	}
	return o
}

// expect decides whether to spin for the next batch, which has the given number of calls.
func (o *spinReader) expect(calls int) {
	if !o.loadedUntil.IsZero() && time.Now().After(o.loadedUntil) {
		o.loadedUntil = time.Time{}
	}
	o.spinning = o.raw != nil && calls <= fewCalls && o.skipLeft == 0 && o.loadedUntil.IsZero()
	o.skipLeft = max(0, o.skipLeft-1)
}

// setOnlyNode marks the connection to a deployment's only node. Its reader may keep the processor, since
// yielding takes longer than the answer. With one processor it must yield, or nothing else runs.
func (o *spinReader) setOnlyNode(processors int) {
	if processors > 1 {
		o.yieldAfter = maxSpin / 2
	}
}

// readNow does one non-blocking read.
func (o *spinReader) readNow(fd uintptr) bool {
	o.n, o.err = syscall.Read(int(fd), o.into)
	return true // tells RawConn.Read not to wait
}

// Read implements io.Reader. If o.spinning is set, it polls for up to maxSpin before it blocks.
func (o *spinReader) Read(b []byte) (int, error) {
	if !o.spinning {
		return o.Conn.Read(b)
	}
	o.into = b
	defer func() { o.into = nil }()
	start := time.Now()
	for time.Since(start) < maxSpin {
		if err := o.raw.Read(o.poll); err != nil {
			return 0, err
		}
		switch {
		case o.n > 0:
			o.skip = 0
			return o.n, nil
		case o.err == nil:
			return 0, io.EOF
		case !errors.Is(o.err, syscall.EAGAIN) && !errors.Is(o.err, syscall.EINTR):
			return 0, o.err
		}
		if time.Since(start) >= o.yieldAfter {
			runtime.Gosched() // let other goroutines run
		}
		yieldCore() // let other processes on this core run, since the server may be one of them
	}
	if took := time.Since(start); took > loadedAfter {
		o.loadedUntil = start.Add(min(loadedFor*took, time.Second))
	}
	o.spinning, o.skip = false, min(max(1, 2*o.skip), maxSkip)
	o.skipLeft = o.skip
	return o.Conn.Read(b)
}

// yieldCore yields the core to other runnable processes.
func yieldCore() { _, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) } //nolint:dogsled // it has no result, and always succeeds
