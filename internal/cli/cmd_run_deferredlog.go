package cli

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"sync"
)

// noVoteWarning is the only one of outageWarnings whose cause may last until somebody mends it.
const noVoteWarning = "a node does not vote"

// outageWarnings are prefixes of the warnings that every host would log alike, and that do not indicate a wrong setup.
var outageWarnings = []string{
	noVoteWarning, "no quorum while nodes are in quarantine", "a call waits for a quorum",
	"a node has lost its data", "a node may have lost data", "a node votes again",
}

// gapWarnings are prefixes of the warnings about missed ticks and lost runs. Only the host that runs the job logs them,
// so they are never deferred.
var gapWarnings = []string{"ticks of a job were missed", "the last run of a job was lost"}

// deferredLog is the log writer of run. It holds back outageWarnings until it is known whether this host has run the job,
// and how that went. Otherwise a single node that is down would make cron send mail from every host, and a restart that
// did no harm would cause mail too. A host that skips the job never calls flush.
type deferredLog struct {
	mu          sync.Mutex
	w           io.Writer
	deferred    [][]byte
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
		h.deferred = append(h.deferred, bytes.Clone(line))
		return len(line), nil
	}
	return h.w.Write(line)
}

// nodeField matches the field of a log line that names its node.
var nodeField = regexp.MustCompile(`" node=("[^"]*"|\S+)`)

// dropOvercome drops the deferred lines that a job's success has made pointless: those about a wait, a quarantine, or a
// node that has come back. Those that remain need an operator.
func (h *deferredLog) dropOvercome() {
	h.mu.Lock()
	defer h.mu.Unlock()

	var kept [][]byte
	hasLaterLine := map[string]bool{} // by node
	for _, line := range slices.Backward(h.deferred) {
		node := string(nodeField.Find(line))
		isStillDown := !hasLaterLine[node] && bytes.Contains(line, []byte(noVoteWarning))
		hasLaterLine[node] = true

		// With best effort, no quarantine makes a loss of data harmless.
		if isStillDown || bytes.Contains(line, []byte("two holders")) {
			kept = slices.Insert(kept, 0, line)
		}
	}
	h.deferred = kept
}

// flush writes the deferred lines, and stops deferring.
func (h *deferredLog) flush() {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.passThrough = true
	for _, line := range h.deferred {
		_, _ = h.w.Write(line) // a failed write to the log cannot be reported
	}
	h.deferred = nil
}
