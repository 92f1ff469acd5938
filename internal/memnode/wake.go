package memnode

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// waiter is a member of the sorted set of those who wait for a name.
type waiter struct {
	channel string
	score   int64
}

// maxWaiters is how many enlist.lua takes.
const maxWaiters = 10_000

// waiting is the set at a key.
func (n *Node) waiting(key string) ([]waiter, error) {
	e, ok := n.get(key)
	if ok && e.waiters == nil {
		return nil, errWrongType
	}
	return e.waiters, nil
}

// enlist is enlist.lua.
func (n *Node) enlist(c *backend.Call) backend.Reply {
	all, err := n.waiting(c.WakeKey)
	known := slices.ContainsFunc(all, func(w waiter) bool { return w.channel == c.Channel })
	switch {
	case err != nil:
		return refused(err)
	case !known && len(all) >= maxWaiters:
		return backend.Reply{Code: backend.Other}
	case n.replica:
		return refused(errReadOnly)
	}
	if !known {
		all = append(slices.Clone(all), waiter{c.Channel, n.micros})
		// A server needs more than a microsecond for a script, so there who came first has the lower score.
		slices.SortStableFunc(all, func(a, b waiter) int { return cmp.Compare(a.score, b.score) })
	}
	if ms := c.TTL.Milliseconds(); ms > 0 {
		n.data[c.WakeKey] = entry{waiters: all, at: n.millis() + ms}
	} else {
		delete(n.data, c.WakeKey)
	}
	return backend.Reply{Code: backend.OK}
}

// unlist is ZREM.
func (n *Node) unlist(c *backend.Call) backend.Reply {
	_, err := n.waiting(c.WakeKey)
	switch {
	case n.replica:
		return refused(errReadOnly)
	case err != nil:
		return refused(err)
	}
	n.remove(c.WakeKey, c.Channel)
	return backend.Reply{Code: backend.OK}
}

// remove takes a member out; the last takes the key along.
func (n *Node) remove(key, channel string) {
	e, ok := n.get(key)
	if !ok {
		return
	}
	e.waiters = slices.DeleteFunc(slices.Clone(e.waiters), func(w waiter) bool { return w.channel == channel })
	if n.data[key] = e; len(e.waiters) == 0 {
		delete(n.data, key)
	}
}

// passOn is passon.lua.
func (n *Node) passOn(c *backend.Call) backend.Reply {
	all, err := n.waiting(c.WakeKey)
	switch {
	case err != nil:
		return refused(err)
	case n.replica && slices.ContainsFunc(all, func(w waiter) bool { return w.channel != c.Channel }):
		return refused(errReadOnly)
	}
	return backend.Reply{Code: backend.OK, Woken: n.wake(c.WakeKey, c.Channel, "1"+c.Key)}
}

// inBucket is a message about a lock of a Cluster.
var inBucket = regexp.MustCompile(`^.\{b\d+-\d+\}`)

// wake publishes a message to the first at a key who listens, other than except.
func (n *Node) wake(key, except, message string) bool {
	all, err := n.waiting(key)
	if err != nil || n.replica {
		return false
	}
	for _, w := range all {
		if w.channel == except {
			continue
		}
		n.remove(key, w.channel)
		if n.publish(w.channel, message) > 0 || inBucket.MatchString(message) {
			return true
		}
	}
	return false
}

// publish is PUBLISH.
func (n *Node) publish(channel, message string) (heard int) {
	for e := range n.subscriptions {
		if e.channel == channel && !e.c.s.dead {
			heard++
			e.hear(message)
		}
	}
	return heard
}

// Subscribe is the server's side of a subscription, for simulators: what is published on
// the channel is given to hear, while the session lives. hear must not call the
// node.
func (n *Node) Subscribe(s *Session, channel string, hear func(message string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !s.dead {
		n.subscriptions[&subscription{c: &conn{n: n, s: s}, channel: channel, tell: hear}] = struct{}{}
	}
}

// Alive says whether the session's connection still stands.
func (n *Node) Alive(s *Session) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !s.dead
}

// Listen subscribes to a channel.
func (d dialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	c, err := d.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	e := &subscription{c: c.(*conn), channel: channel, heard: make(chan string, maxHeard)}
	n := d.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if e.c.s.dead {
		return nil, fmt.Errorf("dial %s: %w", n.name, syscall.ECONNRESET)
	}
	n.subscriptions[e] = struct{}{}
	return e, nil
}

// maxHeard is what a server would buffer for a subscription that does not read.
const maxHeard = 1024

// subscription is a connection that listens.
type subscription struct {
	c       *conn
	channel string
	heard   chan string
	tell    func(string)
}

// hear takes a message. Nobody is there to be blocked: what does not fit is lost.
func (e *subscription) hear(message string) {
	if e.tell != nil {
		e.tell(message)
		return
	}
	select {
	case e.heard <- message:
	default:
	}
}

// Next is the next message. What came before the server ended the connection is read first.
func (e *subscription) Next() (string, error) {
	select {
	case <-e.c.closed:
		return "", io.EOF
	default:
	}
	select {
	case m := <-e.heard:
		return m, nil
	default:
	}
	select {
	case m := <-e.heard:
		return m, nil
	case <-e.c.s.gone:
		return "", io.EOF
	case <-e.c.closed:
		return "", io.EOF
	}
}

// Close ends the connection.
func (e *subscription) Close() {
	e.c.n.mu.Lock()
	delete(e.c.n.subscriptions, e)
	e.c.n.mu.Unlock()
	e.c.Close()
}
