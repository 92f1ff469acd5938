package main

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redlock-go/redlock"
)

// ours is this library as it comes: renewal on, every node checked.
type ours struct{ l *redlock.Locker }

// underTest are the options that the tests give our Lockers. A scenario's options override them. A measurement has none.
var underTest []redlock.Option

// newLocker makes every Locker of ours. It logs nothing: warnings about nodes that the bench breaks would tear the table.
func newLocker(nodes []redlock.Node, opts ...redlock.Option) (*redlock.Locker, error) {
	return redlock.New(nodes, slices.Concat(underTest, opts, []redlock.Option{redlock.WithLogger(slog.New(slog.DiscardHandler))})...)
}

func openRedlock(ctx context.Context, addrs []string) (locker, error) {
	var nodes []redlock.Node
	for _, addr := range addrs {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: addr}))
	}
	l, err := newLocker(nodes, redlock.WithTTL(lease))
	if err != nil {
		return nil, err
	}
	if err := l.InitForce(ctx); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &ours{l}, nil
}

// pair takes the way of most callers, Acquire; once is TryAcquire, so that no
// second round can hide a first one that failed.
func (o *ours) pair(ctx context.Context, name string, once bool) error {
	acquire := o.l.Acquire
	if once {
		acquire = o.l.TryAcquire
	}
	held, err := acquire(ctx, name)
	if err != nil {
		return err
	}
	return held.Release(ctx)
}

func (o *ours) lock(ctx context.Context, name string) (func() error, error) {
	held, err := o.l.Acquire(ctx, name)
	if err != nil {
		return nil, err
	}
	return func() error { return held.Release(ctx) }, nil
}

func (o *ours) close() { _ = o.l.Close() }
