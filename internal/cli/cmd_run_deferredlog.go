package cli

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// outageWarnings are prefixes of the warnings that every host would log alike, and that do not indicate a wrong setup.
var outageWarnings = []string{
	"a node does not vote", "no quorum while nodes are in quarantine", "a call waits for a quorum",
	"a node has lost its data", "a node may have lost data", "a node votes again",
}

// gapWarnings are prefixes of the warnings about missed ticks and lost runs. Only the host that runs the job logs them,
// so they are never deferred.
var gapWarnings = []string{"ticks of a job were missed", "the last run of a job was lost"}

// deferredLog is the log writer of run. It holds back outageWarnings until it is known whether this host runs the job.
// Otherwise a single node that is down would make cron send mail from every host. A host that skips the job never calls
// flush.
type deferredLog struct {
	mu          sync.Mutex
	w           io.Writer
	deferred    bytes.Buffer
	passThrough bool // defer nothing
	quiet       bool // drop gapWarnings
}

// Write writes, defers or drops one log line.
func (h *deferredLog) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	_, message, _ := bytes.Cut(line, []byte(`msg="`))
	message = bytes.TrimPrefix(message, []byte("redlock: "))
	says := func(text string) bool { return bytes.HasPrefix(message, []byte(text)) }

	if h.quiet && slices.ContainsFunc(gapWarnings, says) {
		return len(line), nil
	}
	if !h.passThrough && slices.ContainsFunc(outageWarnings, says) {
		return h.deferred.Write(line)
	}
	return h.w.Write(line)
}

// flush writes the deferred lines, and stops deferring.
func (h *deferredLog) flush() {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.passThrough = true
	// The writers below take one line per Write.
	for line := range bytes.Lines(h.deferred.Bytes()) {
		_, _ = h.w.Write(line) // a failed write to the log cannot be reported
	}
	h.deferred.Reset()
}
