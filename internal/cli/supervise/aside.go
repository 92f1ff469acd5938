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

// AsyncWriter is a stream for notices and the log. Who writes to it waits for nobody: not for a
// pipe whose reader stands still, nor for a terminal that is held with Ctrl-S.
type AsyncWriter struct {
	w     io.Writer
	mu    sync.Mutex
	lines [][]byte
	lost  int           // lines that found no place
	work  chan struct{} // closed when the writer has nothing left to do; nil where there is none
}

// maxLines may wait for a reader that stands still; after that the newest are dropped.
const maxLines = 1000

// NewAsyncWriter makes a stream out of w. From then on a reader that went away does not end this
// process either: uncaught, SIGPIPE would, and the command would go with it. A command that is
// started hears that signal as ever.
func NewAsyncWriter(w io.Writer) *AsyncWriter {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return &AsyncWriter{w: w}
}

// Write takes a line along. It never fails.
func (a *AsyncWriter) Write(line []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.lines) >= maxLines {
		a.lost++
		return len(line), nil
	}
	a.lines = append(a.lines, slices.Clone(line))
	if a.work == nil {
		a.work = make(chan struct{})
		go a.write(a.work)
	}
	return len(line), nil
}

// write writes what waits. A terminal does not stop this process for it, although the
// command may be in its foreground (stty tostop).
func (a *AsyncWriter) write(done chan struct{}) {
	defer close(done)
	withoutSIGTTOU(nil, func() {
		for {
			a.mu.Lock()
			lines, lost := a.lines, a.lost
			if a.lines, a.lost = nil, 0; len(lines) == 0 {
				a.work = nil
				a.mu.Unlock()
				return
			}
			a.mu.Unlock()
			for _, line := range lines {
				_, _ = a.w.Write(line)
			}
			if lost > 0 {
				fmt.Fprintf(a.w, "redlock: notice: %d lines before this one were dropped, because standard error was not being read\n", lost)
			}
		}
	})
}

// Flush waits until all is written. It gives up after so long if the reader stands still, but not if this process is
// merely slow.
func (a *AsyncWriter) Flush(most time.Duration) {
	a.mu.Lock()
	done := a.work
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
