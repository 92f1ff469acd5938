package faultproxy

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"time"
)

const (
	// queueLimit is how many bytes of one direction of a connection are kept.
	queueLimit = 256 << 10
	// readLimit is the most that is read at once.
	readLimit = 32 << 10
)

// ending is how a sender ended its direction.
type ending int

const (
	notEnded ending = iota
	fin
	rst
)

// chunk is the result of one read: bytes, or the end of the stream.
type chunk struct {
	data []byte
	end  ending
	at   time.Time // of arrival

	wasHeld bool // by a gate, or by a fault that has ended
}

// link is one direction of a pair: a reader fills its queue, a writer empties it.
type link struct {
	pair     *pair
	dir      direction
	src, dst stream
	wake     chan struct{} // tells the writer that the queue or the fault has changed
	space    chan struct{} // tells the reader that the queue has room again

	isGated bool // a gate has held back the last chunk that was read; only the reader uses it

	// shortenedBy is how many bytes fewer than were sent a gate has forwarded, until the tap has been told.
	shortenedBy atomic.Int64

	// Under p.mu.
	queue    []chunk
	size     int  // bytes in the queue
	lost     bool // a fault threw something away: nothing may follow it
	dead     bool // the receiver is gone
	finished bool // the end was delivered
	writing  bool // the head of the queue is being written
	epoch    int  // Proxy.epoch when that write began
}

func newLink(c *pair, d direction, src, dst stream) *link {
	return &link{
		pair: c, dir: d, src: src, dst: dst,
		wake: make(chan struct{}, 1), space: make(chan struct{}, 1),
	}
}

// notify wakes a goroutine, now or at its next wait. It never blocks.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// read fills the queue until the sender ends.
func (l *link) read() {
	buf := make([]byte, readLimit)
	for {
		// While the queue is full nothing is read, so the sender feels TCP's backpressure.
		room := l.room()
		if room == 0 {
			select {
			case <-l.space:
				continue
			case <-l.pair.ctx.Done():
				return
			}
		}

		n, err := l.src.Read(buf[:min(room, len(buf))])
		l.reportRead(buf[:n])
		if n > 0 {
			l.isGated = false
			if forward := l.passGates(buf[:n]); len(forward) > 0 {
				l.push(chunk{data: bytes.Clone(forward), wasHeld: l.isGated})
			}
		}

		// The end of the stream is queued like data, so that faults delay or lose it too.
		switch {
		case errors.Is(err, io.EOF):
			l.push(chunk{end: fin})
			return
		case err != nil:
			l.push(chunk{end: rst})
			return
		}
	}
}

// room is how many bytes the queue may still take.
func (l *link) room() int {
	l.pair.p.mu.Lock()
	defer l.pair.p.mu.Unlock()
	return max(0, queueLimit-l.size) // a gate may have forwarded more than was read
}

func (l *link) push(c chunk) {
	l.pair.p.mu.Lock()
	defer l.pair.p.mu.Unlock()
	l.pushLocked(c)
}

func (l *link) pushLocked(c chunk) {
	c.at = time.Now()
	l.queue = append(l.queue, c)
	l.size += len(c.data)
	l.pair.p.flow(l.dir).Waiting += int64(len(c.data))
	notify(l.wake)
}

// pop takes n bytes off the head of the queue, and the head when it is empty.
func (l *link) pop(n int) {
	head := &l.queue[0]
	head.data = head.data[n:]
	if len(head.data) == 0 {
		l.queue[0] = chunk{} // lets the garbage collector free the data
		l.queue = l.queue[1:]
	}

	l.size -= n
	l.pair.p.flow(l.dir).Waiting -= int64(n)
	notify(l.space)
}

// drop throws the head of the queue away.
func (l *link) drop() {
	n := len(l.queue[0].data)
	l.pair.p.flow(l.dir).Dropped += int64(n)
	l.pop(n)
}

// write empties the queue as the fault in force says, until the pair ends. A reset may follow the FIN.
func (l *link) write() {
	for l.pair.ctx.Err() == nil {
		data, end, wait := l.next()
		switch {
		case len(data) > 0:
			n, err := l.deliver(data)
			l.wrote(n, err)
		case end == fin:
			_ = l.dst.CloseWrite()
			l.finish()
		case end == rst:
			l.pair.p.mu.Lock()
			l.pair.abort(false) // the sender's own reset does not count in Stats.Resets
			l.pair.p.mu.Unlock()
			return
		default:
			l.sleep(wait)
		}
	}
}

// sleep waits until the writer is woken, for at most the given time. 0 means no limit.
func (l *link) sleep(most time.Duration) {
	var due <-chan time.Time
	if most > 0 {
		t := time.NewTimer(most)
		defer t.Stop()
		due = t.C
	}

	select {
	case <-l.wake:
	case <-due:
	case <-l.pair.ctx.Done():
	}
}

// next applies the fault to the queue, and returns what is to be delivered now: bytes, or the end of the stream. If
// nothing is due, it returns how long to wait, or 0 to wait for a notification.
func (l *link) next() (data []byte, end ending, wait time.Duration) {
	p := l.pair.p
	p.mu.Lock()
	defer p.mu.Unlock()

	f := &p.fault
	for len(l.queue) > 0 && !l.pair.ended {
		head := l.queue[0]
		isReply := l.dir == down && head.end == notEnded
		blackhole := f.blackholes(l.dir)
		switch {
		case l.dead:
			l.drop()
			continue
		case blackhole || l.lost:
			// TCP delivers no bytes after a gap, so a link that has lost some loses all later ones.
			l.lost = true
			if isReply && !blackhole {
				p.countDroppedReply(l)
			}
			l.drop()
			continue
		case f.holds(l.dir):
			return nil, notEnded, 0
		}

		if wait := f.delay(l.dir) - time.Since(head.at); wait > 0 {
			return nil, notEnded, wait
		}
		if isReply && f.DropReplies > 0 {
			p.countDroppedReply(l)
			l.drop()
			continue
		}
		if head.end != notEnded {
			return nil, head.end, 0
		}

		n := len(head.data)
		if isReply {
			n = p.untilCut(l.pair, n)
		}

		// Set interrupts a write with a deadline in the past. An old deadline is cleared under the mutex, so that the
		// deadline of a later Set is not erased.
		l.writing = true
		l.epoch = p.epoch
		_ = l.dst.SetWriteDeadline(time.Time{})
		return head.data[:n], notEnded, 0
	}
	return nil, notEnded, 0
}

// wrote records the result of writing the bytes that next returned.
func (l *link) wrote(n int, err error) {
	p := l.pair.p
	p.mu.Lock()
	defer p.mu.Unlock()
	l.writing = false
	p.writeEnded.Broadcast()

	p.flow(l.dir).Passed += int64(n)
	l.pop(n)
	switch {
	case err == nil || errors.Is(err, os.ErrDeadlineExceeded):
		// A deadline only means that Set has interrupted the write, and the rest stays queued for the new fault. Bytes
		// written under the old fault do not count towards the new CutReplyAfter.
		if l.dir == down && l.epoch == p.epoch {
			p.cutAfter(l.pair, n)
		}
	case !l.pair.ended:
		l.receiverGone()
	}
}

// receiverGone handles a failed write. It queues a reset for the sender on the opposite link, where a fault may delay
// or lose it.
func (l *link) receiverGone() {
	l.dead = true
	back := l.pair.up
	if l.dir == up {
		back = l.pair.down
	}

	if back.dead { // both ends are gone
		l.pair.abort(false)
		return
	}
	back.pushLocked(chunk{end: rst})
}

// finish notes that the end was delivered.
func (l *link) finish() {
	l.pair.p.mu.Lock()
	defer l.pair.p.mu.Unlock()
	l.finished = true
	l.pop(0)
	l.pair.finish()
}
