package memnode

import (
	"context"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

func cmdPublish(c client, args []string) (backend.Value, error) {
	receivers := 0
	for _, e := range c.subscriptions[args[0]] {
		if !e.c.s.dead {
			receivers++
			e.deliver(args[1])
		}
	}
	return integer(receivers), nil
}

// unsubscribe removes the subscriptions of a channel for which gone is true.
func (n *Node) unsubscribe(channel string, gone func(*subscription) bool) {
	n.subscriptions[channel] = slices.DeleteFunc(n.subscriptions[channel], gone)
	if len(n.subscriptions[channel]) == 0 {
		delete(n.subscriptions, channel)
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
	c        *conn
	channel  string
	messages chan string
}

// deliver passes a message to the subscriber without blocking. If the buffer is full, the message is lost.
func (e *subscription) deliver(message string) {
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
