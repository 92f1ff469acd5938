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

// RegisterWaiter simulates an older client's waiter. It appends channel to the list at wakeKey unless it is already there,
// and extends the list's TTL to at least ttl.
func (n *Node) RegisterWaiter(wakeKey, channel string, ttl time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	since, known := n.score(wakeKey, channel)
	if !known {
		// On a real server a script takes more than a microsecond, so an earlier waiter always has a lower score.
		since = max(n.micros, n.edgeScore(wakeKey, true)+1)
	}
	_ = n.zaddFor(wakeKey, channel, since, ttl.Milliseconds()) // fails on a replica, or for a key of another type
}

// Unlist removes an older client's waiter from the list at wakeKey.
func (n *Node) Unlist(wakeKey, channel string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	_ = n.zrem(wakeKey, channel) // as in RegisterWaiter
}

// inBucket matches the key of a lock on a Cluster.
var inBucket = regexp.MustCompile(`^\{b\d+-\d+\}`)

// wake models wake.lua.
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

// publish models PUBLISH. It reports whether the channel has a subscriber.
func (n *Node) publish(channel, message string) (delivered bool) {
	for _, e := range n.subscriptions[channel] {
		if !e.c.s.dead {
			delivered = true
			e.deliver(message)
		}
	}
	return delivered
}

// unsubscribe removes the subscriptions of a channel for which gone is true.
func (n *Node) unsubscribe(channel string, gone func(*subscription) bool) {
	if n.subscriptions[channel] = slices.DeleteFunc(n.subscriptions[channel], gone); len(n.subscriptions[channel]) == 0 {
		delete(n.subscriptions, channel)
	}
}

// Subscribe is the server's side of a subscription, for simulators. While the session is open, onMessage is called with
// each message that is published on the channel. onMessage must not call the node.
func (n *Node) Subscribe(s *Session, channel string, onMessage func(message string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !s.dead {
		n.subscriptions[channel] = append(n.subscriptions[channel], &subscription{c: &conn{n: n, s: s}, channel: channel, onMessage: onMessage})
	}
}

// Alive reports whether the session's connection is open.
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

// maxBuffered is the number of messages that are buffered for a subscriber that does not read.
const maxBuffered = 1024

// subscription is a connection that is subscribed to a channel.
type subscription struct {
	c         *conn
	channel   string
	messages  chan string
	onMessage func(string)
}

// deliver passes a message to the subscriber without blocking. If the buffer is full, the message is lost.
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

// Next returns the next message. Messages that arrived before the server closed the connection are returned first.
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

// Close unsubscribes and closes the connection.
func (e *subscription) Close() {
	n := e.c.n
	n.mu.Lock()
	n.unsubscribe(e.channel, func(other *subscription) bool { return other == e })
	n.mu.Unlock()
	e.c.Close()
}
