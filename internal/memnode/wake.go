package memnode

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// RegisterWaiter plays an older client's waiter: it puts the channel into the list at wakeKey, behind the others unless it is
// there already, and lets the list live for at least ttl.
func (n *Node) RegisterWaiter(wakeKey, channel string, ttl time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	since, known := n.score(wakeKey, channel)
	if !known {
		// A server needs more than a microsecond for a script, so there the earlier waiter has the lower score.
		since = max(n.micros, n.edgeScore(wakeKey, true)+1)
	}
	_ = n.zaddFor(wakeKey, channel, since, ttl.Milliseconds()) // a replica, or a key of another type, takes nobody
}

// Unlist takes an older client's waiter off the list at wakeKey.
func (n *Node) Unlist(wakeKey, channel string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	_ = n.zrem(wakeKey, channel) // as in Enlist
}

// inBucket is a lock of a Cluster.
var inBucket = regexp.MustCompile(`^\{b\d+-\d+\}`)

// wake is wake.lua.
func (n *Node) wake(c *backend.Call) bool {
	for {
		all, _ := n.zrange(c.WakeKey)
		if len(all) == 0 {
			return false
		}
		channel := all[0].name
		if n.zrem(c.WakeKey, channel) != nil {
			return false
		}
		if n.publish(channel, "0"+c.Key) || inBucket.MatchString(c.Key) {
			return true
		}
	}
}

// publish is PUBLISH. It returns whether anybody listens.
func (n *Node) publish(channel, message string) (delivered bool) {
	for _, e := range n.subscriptions[channel] {
		if !e.c.s.dead {
			delivered = true
			e.deliver(message)
		}
	}
	return delivered
}

// unsubscribe removes some subscriptions of a channel.
func (n *Node) unsubscribe(channel string, gone func(*subscription) bool) {
	if n.subscriptions[channel] = slices.DeleteFunc(n.subscriptions[channel], gone); len(n.subscriptions[channel]) == 0 {
		delete(n.subscriptions, channel)
	}
}

// Subscribe is the server's side of a subscription, for simulators: what is published on
// the channel is given to hear, while the session lives. hear must not call the
// node.
func (n *Node) Subscribe(s *Session, channel string, onMessage func(message string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !s.dead {
		n.subscriptions[channel] = append(n.subscriptions[channel], &subscription{c: &conn{n: n, s: s}, channel: channel, onMessage: onMessage})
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
	e := &subscription{c: c.(*conn), channel: channel, messages: make(chan string, maxBuffered)}
	n := d.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if e.c.s.dead {
		return nil, fmt.Errorf("dial %s: %w", n.name, syscall.ECONNRESET)
	}
	n.subscriptions[channel] = append(n.subscriptions[channel], e)
	return e, nil
}

// maxBuffered is what a server would buffer for a subscription that does not read.
const maxBuffered = 1024

// subscription is a connection that listens.
type subscription struct {
	c         *conn
	channel   string
	messages  chan string
	onMessage func(string)
}

// deliver takes a message. Nobody is there to be blocked: what does not fit is lost.
func (e *subscription) deliver(message string) {
	if e.onMessage != nil {
		e.onMessage(message)
		return
	}
	select {
	case e.messages <- message:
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
	case m := <-e.messages:
		return m, nil
	default:
	}
	select {
	case m := <-e.messages:
		return m, nil
	case <-e.c.s.gone:
		return "", io.EOF
	case <-e.c.closed:
		return "", io.EOF
	}
}

// Close ends the connection.
func (e *subscription) Close() {
	n := e.c.n
	n.mu.Lock()
	n.unsubscribe(e.channel, func(other *subscription) bool { return other == e })
	n.mu.Unlock()
	e.c.Close()
}
