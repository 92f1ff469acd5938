package redisconn

import (
	"errors"
	"io"
	"net"
	"runtime"
	"syscall"
	"time"
)

// This file is how a pipeline reads from a node that answers at once, as one on the same
// machine does. To sleep for such an answer takes longer than the answer itself, since a
// core that went idle has to wake first, and costs as much as staying awake.

const (
	// maxSpin is for how long a pipeline looks out for an answer before it sleeps.
	maxSpin = 200 * time.Microsecond
	// maxSkip is for how many batches it sleeps at once, where it looked out in vain
	// again and again: a node that is farther away costs next to nothing then.
	maxSkip = 128
	// fewCalls is the longest batch that it looks out for: an acquire with its check.
	// With more callers there is other work to be done.
	fewCalls = 2
	// loadedAfter is how long a look has to last to show that another process took the core for a time slice. On such a
	// machine a reader that sleeps is woken sooner, so it does that for loadedFor times as long as the look took.
	loadedAfter = time.Millisecond
	loadedFor   = 100
)

// spinReader is a connection whose reader stays awake where that is worth it.
type spinReader struct {
	net.Conn
	raw  syscall.RawConn // nil where one cannot look without waiting, as over TLS
	poll func(fd uintptr) bool
	into []byte
	n    int
	err  error

	yieldAfter time.Duration // for how long it looks out before other goroutines go first

	spinning bool // for the batch that is out
	skip     int  // for how many batches it slept, or sleeps, at once…
	skipLeft int  // …and how many of them are to come

	loadedUntil time.Time // it sleeps at once until then; zero if the machine does not seem loaded
}

func newSpinReader(c net.Conn) *spinReader {
	o := &spinReader{Conn: c}
	switch c.(type) {
	case *net.TCPConn, *net.UnixConn: // what embeds one may have a Read of its own
		if raw, err := c.(syscall.Conn).SyscallConn(); err == nil {
			o.raw, o.poll = raw, o.readNow
		}
	}
	return o
}

// expect says that the replies to a batch of so many calls are read next.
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

// readNow reads what there is.
func (o *spinReader) readNow(fd uintptr) bool {
	o.n, o.err = syscall.Read(int(fd), o.into)
	return true // it does not wait for more
}

// Read returns what comes, as soon as something does.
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
			runtime.Gosched() // others of this process come first…
		}
		yieldCore() // …and others of this core: the node may be one of them
	}
	if took := time.Since(start); took > loadedAfter {
		o.loadedUntil = start.Add(min(loadedFor*took, time.Second))
	}
	o.spinning, o.skip = false, min(max(1, 2*o.skip), maxSkip)
	o.skipLeft = o.skip
	return o.Conn.Read(b)
}

// yieldCore lets other processes that wait for this core have it.
func yieldCore() { _, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) } //nolint:dogsled // it has no result, and always succeeds
