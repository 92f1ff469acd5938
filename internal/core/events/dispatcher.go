package events

import (
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/node"
)

// Dispatcher calls the hooks that must not hold up a pipeline or the scheduler.
type Dispatcher struct {
	log *Log

	mu      sync.Mutex
	queue   chan func()
	dropped int
	closed  bool
	down    map[int]map[*node.Voter]bool // per node that does not vote: where
	wg      sync.WaitGroup
}

// maxEvents bounds the events that wait for a slow hook; beyond it they are
// dropped and counted.
const maxEvents = 1024

// NewDispatcher makes a Dispatcher. Its goroutine begins with the first event.
func NewDispatcher(log *Log) *Dispatcher {
	return &Dispatcher{log: log}
}

// Post queues an event. event gets how many were dropped before it.
func (d *Dispatcher) Post(event func(dropped int) func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.add(event)
}

func (d *Dispatcher) add(event func(dropped int) func()) {
	if d.closed {
		return
	}
	if d.queue == nil {
		d.queue = make(chan func(), maxEvents)
		d.wg.Go(d.work)
	}
	select {
	case d.queue <- event(d.dropped):
		d.dropped = 0
	default:
		d.dropped++
	}
}

func (d *Dispatcher) work() {
	for f := range d.queue {
		d.Guard(f)
	}
}

// Guard keeps a panic in a hook from ending the process.
func (d *Dispatcher) Guard(f func()) {
	defer func() {
		if p := recover(); p != nil {
			d.log.Warn("hooks", "redlock: a hook panicked", "panic", fmt.Sprint(p))
		}
	}()
	f()
}

// Close ends the goroutine after the events that wait. A hook that blocks
// forever is given up after a second: that waits for the user's code, and for no node.
func (d *Dispatcher) Close() {
	d.mu.Lock()
	d.closed = true
	if d.queue != nil {
		close(d.queue)
	}
	d.mu.Unlock()
	done := make(chan struct{})
	go func() {
		d.wg.Wait()
		close(done)
	}()
	t := time.NewTimer(time.Second)
	defer t.Stop()
	select {
	case <-done:
	case <-t.C:
		d.log.Warn("hooks", "redlock: a hook is still running one second after Close; Close returns without waiting for it")
	}
}

// PostNodeUp is a place of a node at which it votes again. A vote of a Cluster has many, and hook,
// which may be nil, is called for the last one.
func (d *Dispatcher) PostNodeUp(v *node.Voter, hook func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	down := d.down[v.Config().Index]
	back := len(down) == 1 && down[v]
	delete(down, v)
	if back && hook != nil {
		d.add(func(int) func() { return hook })
	}
}

// PostNodeDown is a place of a node at which it does not vote; it comes with every attempt
// to reach it, of which the first is news. hook, which may be nil, is called for that one.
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
		d.add(func(int) func() { return hook })
	}
}
