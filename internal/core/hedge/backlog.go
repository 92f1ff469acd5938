package hedge

import "time"

// backlog is for how long an overloaded server keeps a request waiting. One late answer does not show that, since a stall
// may have held it up, and a black hole may follow. It takes another, to a request that was sent after the first had come.
type backlog struct {
	length time.Duration
	lateAt time.Time // when the last late answer came that counts; zero after one in time
}

// record records an answer that has come now. lateFor is how long it took, or 0 if it was in time.
func (b *backlog) record(lateFor time.Duration) {
	if lateFor == 0 {
		*b = backlog{}
		return
	}

	switch since := time.Since(b.lateAt); {
	case since > paceMemory:
		*b = backlog{lateAt: time.Now()}
	case since >= lateFor:
		*b = backlog{length: lateFor, lateAt: time.Now()}
	}
}

// current returns the backlog, or 0 if none is known.
func (b *backlog) current() time.Duration {
	if b.length == 0 || time.Since(b.lateAt) > paceMemory {
		return 0
	}
	return b.length
}
