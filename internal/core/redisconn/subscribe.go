package redisconn

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// subscriber is a connection that is subscribed to one channel. It never reconnects, since its user has to know that
// wake-ups may have been missed.
type subscriber struct {
	resp
	socket *socket
}

// Listen connects and subscribes to a channel.
func (d *Dialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	e := new(subscriber)
	// Subscribing is the last step of connecting, so that it has a time limit.
	s, err := d.connect(ctx, timeout, func(s *socket) error {
		s.login.end() // go-redis is no longer needed; the connection stays open
		if err := s.setName(); err != nil {
			return err
		}

		first, err := e.exchange(s, "subscribe", channel)
		if err == nil && !first.isPush("subscribe") {
			return errors.New("unexpected reply to SUBSCRIBE")
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	e.socket = s
	return e, nil
}

// isPush reports whether v is a Pub/Sub message of the given kind.
func (v *value) isPush(kind string) bool { return len(v.list) == 3 && v.list[0].word() == kind }

// Next blocks until the next message arrives, and returns it.
func (e *subscriber) Next() (string, error) {
	for {
		v, err := e.next(e.socket)
		err = cmp.Or(err, v.refusal())
		if err != nil {
			return "", err
		}
		if v.isPush("message") {
			return v.list[2].word(), nil
		}
	}
}

// Close closes the connection and unblocks Next.
func (e *subscriber) Close() { e.socket.hangUp() }
