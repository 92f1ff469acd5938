package cli

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// outageWarnings are the warnings that all hosts would give alike, and that say nothing of two holders.
var outageWarnings = []string{"redlock: a node does not vote", "redlock: no quorum while nodes are in quarantine"}

// gapWarnings begin the warnings of ticks without a run, and of a lost run. Only the host that runs the job gives them, so they are
// never kept back.
var gapWarnings = []string{"redlock: ticks of a job were missed", "redlock: the last run of a job was lost"}

// deferredLog is a log that keeps warnings of outages back until it is known whether this host has the job.
// Otherwise one node that is down would make cron send a mail from every host.
type deferredLog struct {
	mu    sync.Mutex
	w     io.Writer
	kept  bytes.Buffer
	open  bool
	quiet bool // drop the warnings of gaps
}

// Write takes one line of the log.
func (h *deferredLog) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	says := func(text string) bool { return bytes.Contains(line, []byte(`msg="`+text)) }
	if h.quiet && slices.ContainsFunc(gapWarnings, says) {
		return len(line), nil
	}
	if !h.open && slices.ContainsFunc(outageWarnings, says) {
		return h.kept.Write(line)
	}
	return h.w.Write(line)
}

// flush writes what was kept, and keeps nothing from now on.
func (h *deferredLog) flush() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open = true
	for line := range bytes.Lines(h.kept.Bytes()) {
		_, _ = h.w.Write(line) // a log has nobody to tell that it failed
	}
	h.kept.Reset()
}
