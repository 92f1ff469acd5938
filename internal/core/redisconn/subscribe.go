package redisconn

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// subscriber is a connection that is subscribed to one channel. It never reconnects, since its user has to know that
// wake-ups may have been missed.
type subscriber struct {
	socket *socket
	client *redis.Client
	pubsub *redis.PubSub
	once   sync.Once
}

// Listen connects and subscribes to a channel.
func (d *Dialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	s, err := d.open(ctx, timeout)
	if err != nil {
		return nil, err
	}
	e := &subscriber{socket: s, client: s.client(s.setName)}
	err = s.runHandshake(ctx, func(ctx context.Context) error {
		e.pubsub = e.client.Subscribe(ctx) // given a channel, this call would discard the error
		if err := e.pubsub.Subscribe(ctx, channel); err != nil {
			return err
		}
		first, err := e.pubsub.ReceiveTimeout(ctx, timeout)
		if _, ok := first.(*redis.Subscription); err == nil && !ok {
			return errors.New("unexpected reply to SUBSCRIBE")
		}
		return err
	})
	if err != nil {
		e.Close()
		return nil, err
	}
	return e, nil
}

// Next blocks until the next message arrives, and returns it.
func (e *subscriber) Next() (string, error) {
	for {
		v, err := e.pubsub.Receive(context.Background())
		if err != nil {
			return "", backend.WithoutArgs(err)
		}
		if m, ok := v.(*redis.Message); ok {
			return m.Payload, nil
		}
	}
}

// Close closes the connection and unblocks Next.
func (e *subscriber) Close() {
	e.once.Do(func() {
		e.socket.hangUp()
		_ = e.pubsub.Close()
		_ = e.client.Close()
	})
}
