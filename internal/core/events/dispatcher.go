package events

import (
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/usercode"
)

// Dispatcher calls the hooks that must not block a pipeline or the scheduler.
type Dispatcher struct {
	log *Log

	mu      sync.Mutex
	queue   chan func()
	dropped int
	closed  bool
	down    map[int]map[*node.Voter]bool // by node index: the node's voters that are down
	wg      sync.WaitGroup
}

// maxEvents limits the events that wait for a slow hook. Further events are dropped and counted.
const maxEvents = 1024

// NewDispatcher returns a Dispatcher. Its goroutine starts with the first event.
func NewDispatcher(log *Log) *Dispatcher {
	return &Dispatcher{log: log}
}

// Post queues hook, or drops it if the queue is full or closed.
func (d *Dispatcher) Post(hook func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.add(hook)
}

// PostWithDrops is Post for the hooks whose event has a Dropped field. It queues the hook that event returns. event
// receives the number of dropped events, of any kind, that no hook has been told of yet. It runs under d.mu, so only
// the hook may call the user's code.
func (d *Dispatcher) PostWithDrops(event func(dropped int) func()) {
	d.mu.Lock()
	defer d.mu.Unlock()

	// If this event is dropped too, the next one must report the count.
	queued := d.add(event(d.dropped))
	if queued {
		d.dropped = 0
	}
}

// add queues hook, and returns false if the queue is full or closed. d.mu must be held.
func (d *Dispatcher) add(hook func()) bool {
	// Close has closed the queue, so a send would panic.
	if d.closed {
		return false
	}

	if d.queue == nil {
		d.queue = make(chan func(), maxEvents)
		d.wg.Go(d.work)
	}

	select {
	case d.queue <- hook:
		return true
	default:
		d.dropped++
		return false
	}
}

func (d *Dispatcher) work() {
	for f := range d.queue {
		d.Guard(f)
	}
}

// Guard calls f in the caller's goroutine, and logs a panic in it instead of letting it end the process. Hooks that are
// not queued run through it too.
func (d *Dispatcher) Guard(f func()) {
	defer func() {
		if p := recover(); p != nil {
			d.log.Warn("hooks", "redlock: a hook panicked", "panic", fmt.Sprint(p))
		}
	}()
	f()
}

// Close lets the queued hooks run and stops the goroutine. It waits for at most a second, in case a hook blocks, and
// for at most another second for the log handler. These limits apply to the user's code only, not to any node. Close
// must be called only once.
func (d *Dispatcher) Close() {
	defer d.log.flush() // deferred, so that it also covers the warning below

	d.mu.Lock()
	d.closed = true
	if d.queue != nil {
		close(d.queue)
	}
	d.mu.Unlock()

	// The wait is without the mutex, since a hook that is still running may cause further events.
	done := make(chan struct{})
	go func() {
		d.wg.Wait()
		close(done)
	}()
	if !usercode.Await(done, time.Second) {
		d.log.Warn("hooks", "redlock: a hook is still running one second after Close; Close returns without waiting for it")
	}
}

// PostNodeUp records that v votes again, and queues hook if v was the last voter of its node that was down. A node
// that is a Cluster has many voters. hook may be nil.
func (d *Dispatcher) PostNodeUp(v *node.Voter, hook func()) {
	d.mu.Lock()
	defer d.mu.Unlock()

	down := d.down[v.Config().Index]
	wasLastDown := len(down) == 1 && down[v]
	delete(down, v)
	if wasLastDown && hook != nil {
		d.add(hook)
	}
}

// PostNodeDown records that v does not vote. It is called after every failed attempt to reach v, and queues hook only
// if no voter of the same node was down before. hook may be nil.
func (d *Dispatcher) PostNodeDown(v *node.Voter, hook func()) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.down == nil {
		d.down = make(map[int]map[*node.Voter]bool)
	}
	down := d.down[v.Config().Index]
	if down == nil {
		down = make(map[*node.Voter]bool)
		d.down[v.Config().Index] = down
	}

	first := len(down) == 0
	down[v] = true
	if first && hook != nil {
		d.add(hook)
	}
}
