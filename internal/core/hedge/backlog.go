package hedge

import "time"

// backlog is for how long an overloaded server keeps a request waiting. One late answer does not show that, since a stall
// may have held it up, and a black hole may follow. It takes another, to a request that was sent after the first had come, or a timeout.
type backlog struct {
	length  time.Duration // how long the last late answer took that counts
	isShown bool          // that answer was not the only sign
	lateAt  time.Time     // of the last sign; zero after an answer in time
}

// record records an answer that has come now. lateFor is how long it took, or 0 if it was in time.
func (b *backlog) record(lateFor time.Duration) {
	if lateFor == 0 {
		*b = backlog{}
		return
	}

	switch since := time.Since(b.lateAt); {
	case since > paceMemory:
		*b = backlog{length: lateFor, lateAt: time.Now()}
	case since >= lateFor:
		*b = backlog{length: lateFor, isShown: true, lateAt: time.Now()}
	}
}

// recordTimeout records that a request was given up. A server that is too far behind to answer at all would otherwise be tried
// more often than one that still does.
func (b *backlog) recordTimeout() {
	if time.Since(b.lateAt) <= paceMemory {
		b.isShown = true
		b.lateAt = time.Now()
	}
}

// current returns the backlog, or 0 if none is known.
func (b *backlog) current() time.Duration {
	if !b.isShown || time.Since(b.lateAt) > paceMemory {
		return 0
	}
	return b.length
}
