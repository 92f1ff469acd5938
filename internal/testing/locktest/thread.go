package locktest

import (
	"sync"
	"time"
)

// This file lets a Host get slower with its load. Like Redis it has one thread, so a handshake delays everybody's replies.

// HandshakeCommands is how many commands cost a server as much as one TLS handshake.
const HandshakeCommands = 100

// Thread does the work of a Host, in the order of its arrival. Work whose client has left still costs its time.
type Thread struct {
	command time.Duration

	mu        sync.Mutex
	busyUntil time.Time
}

// UseThread makes each command of the host take the given time, and the first of a connection HandshakeCommands as long. It must
// be called before the first dial.
func (h *Host) UseThread(command time.Duration) *Thread {
	h.thread = &Thread{command: command}
	return h.thread
}

// Stall keeps the thread from further work for d.
func (t *Thread) Stall(d time.Duration) { t.occupy(d) }

// Restart drops the time of the work that waits, as a new process would.
func (t *Thread) Restart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.busyUntil = time.Time{}
}

// Backlog returns for how long a command that arrives now has to wait.
func (t *Thread) Backlog() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(0, time.Until(t.busyUntil))
}

// schedule calls work when the thread has spent the time of so many commands on it.
func (t *Thread) schedule(commands int, work func()) {
	time.AfterFunc(t.occupy(time.Duration(commands)*t.command), work)
}

// occupy adds d to the thread's work, and returns the time until all of that is done.
func (t *Thread) occupy(d time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()

	if now := time.Now(); t.busyUntil.Before(now) {
		t.busyUntil = now
	}
	t.busyUntil = t.busyUntil.Add(d)
	return time.Until(t.busyUntil)
}
