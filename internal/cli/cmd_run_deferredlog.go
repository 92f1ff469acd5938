package cli

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"sync"
)

const (
	noVoteWarning     = "a node does not vote" // the only one of outageWarnings whose cause may last until somebody mends it
	votesAgainWarning = "a node votes again"
)

// outageWarnings are prefixes of the warnings that every host would log alike, and that do not indicate a wrong setup.
var outageWarnings = []string{
	noVoteWarning, "no quorum while nodes are in quarantine", "Redis is new or has lost its data", "a call waits for a quorum",
	"a node has lost its data", "a node may have lost data", votesAgainWarning,
}

// gapWarnings are prefixes of the warnings about missed ticks and lost runs. Only the host that runs the job logs them,
// so they are never deferred.
var gapWarnings = []string{"ticks of a job were missed", "the last run of a job was lost"}

// deferredLog is the log writer of run. It holds back the outageWarnings of the wait for the lock, until it is known
// whether this host has run the job, and how that went. Otherwise a single node that is down would make cron send mail
// from every host, and a restart that did no harm would cause mail too. A host that skips the job never calls flush.
type deferredLog struct {
	mu          sync.Mutex
	w           io.Writer
	deferred    [][]byte
	passThrough bool // defer nothing
	isGranted   bool // the wait for the lock is over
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
	if h.passThrough || !slices.ContainsFunc(outageWarnings, says) {
		return h.w.Write(line)
	}

	// The grant needs only a quorum, so a node's return after it still belongs to the wait. Anything else is news.
	h.deferred = append(h.deferred, bytes.Clone(line))
	if h.isGranted && !says(votesAgainWarning) {
		h.flushLocked()
	}
	return len(line), nil
}

// endWait records that the lock was granted, so that further outages are reported at once.
func (h *deferredLog) endWait() {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.isGranted = true

	// With best effort, no quarantine makes a loss of data harmless.
	if slices.ContainsFunc(h.deferred, func(line []byte) bool { return bytes.Contains(line, []byte("two holders")) }) {
		h.flushLocked()
	}
}

// nodeField matches the field of a log line that names its node. For a Cluster the match ends with the vote's number,
// since only some lines about a vote go on to name a bucket.
var nodeField = regexp.MustCompile(`" node=("[^"]*#\d+|"[^"]*"|\S+)`)

// dropOvercome drops the deferred lines that a job's success has made pointless: those about a wait, a quarantine, or a
// node that has come back. Those that remain need an operator.
func (h *deferredLog) dropOvercome() {
	h.mu.Lock()
	defer h.mu.Unlock()

	var kept [][]byte
	hasLaterLine := map[string]bool{} // by node
	for _, line := range slices.Backward(h.deferred) {
		node := string(nodeField.Find(line))
		if !hasLaterLine[node] && bytes.Contains(line, []byte(noVoteWarning)) {
			kept = slices.Insert(kept, 0, line)
		}
		hasLaterLine[node] = true
	}
	h.deferred = kept
}

// flush writes the deferred lines, and stops deferring.
func (h *deferredLog) flush() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.flushLocked()
}

func (h *deferredLog) flushLocked() {
	h.passThrough = true
	for _, line := range h.deferred {
		_, _ = h.w.Write(line) // a failed write to the log cannot be reported
	}
	h.deferred = nil
}
