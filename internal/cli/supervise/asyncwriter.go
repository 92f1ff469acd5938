package supervise

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
)

// AsyncWriter is a stream for notices and the log whose Write never blocks, even on a pipe with a stalled reader or a
// terminal that is paused with Ctrl-S.
type AsyncWriter struct {
	w          io.Writer
	mu         sync.Mutex
	lines      [][]byte
	lost       int           // the number of lines dropped because the buffer was full
	writerDone chan struct{} // closed when the writing goroutine exits; nil if none is running
}

// maxLines is how many lines are buffered for a stalled reader. Further lines are dropped.
const maxLines = 1000

// NewAsyncWriter returns an AsyncWriter for w. It also catches SIGPIPE, which would otherwise kill this process, and
// with it the command, when the reader goes away. The command still gets SIGPIPE as usual.
func NewAsyncWriter(w io.Writer) *AsyncWriter {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return &AsyncWriter{w: w}
}

// Write queues a line. It never fails.
func (a *AsyncWriter) Write(line []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if len(a.lines) >= maxLines {
		a.lost++
		return len(line), nil
	}

	// The line is copied, since the caller may reuse its buffer.
	a.lines = append(a.lines, slices.Clone(line))
	if a.writerDone == nil {
		a.writerDone = make(chan struct{})
		go a.write(a.writerDone)
	}
	return len(line), nil
}

// write writes the queued lines until none is left. It suppresses SIGTTOU, which with stty tostop would stop this
// process while the command is in the foreground.
func (a *AsyncWriter) write(done chan struct{}) {
	defer close(done)
	withoutSIGTTOU(nil, func() {
		for {
			a.mu.Lock()
			lines := a.lines
			lost := a.lost
			a.lines = nil
			a.lost = 0
			if len(lines) == 0 {
				// This happens under the mutex, so that the next Write starts a new goroutine and no line is left
				// behind.
				a.writerDone = nil
				a.mu.Unlock()
				return
			}
			a.mu.Unlock()

			// These writes may block, so the mutex is not held. There is no other stream on which to report their
			// errors.
			for _, line := range lines {
				_, _ = a.w.Write(line)
			}
			if lost > 0 {
				fmt.Fprintf(a.w, "redlock: notice: %d lines before this one were dropped, because standard error was not being read\n", lost)
			}
		}
	})
}

// Flush waits until all lines are written. It gives up after the duration most if the reader is stalled, but not if this
// process is merely slow.
func (a *AsyncWriter) Flush(most time.Duration) {
	a.mu.Lock()
	done := a.writerDone
	a.mu.Unlock()
	if done == nil {
		return
	}

	for {
		select {
		case <-done:
			return
		case <-time.After(most):
			if !writable(a.w) {
				return
			}
		}
	}
}
