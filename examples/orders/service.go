package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/redlock-go/redlock"
)

// ErrBusy reports that another server is processing the order.
var ErrBusy = errors.New("another server is processing this order")

// OrderService processes each order on one server at a time.
type OrderService struct {
	Locker *redlock.Locker
	Log    *slog.Logger
	// Work processes an order. It should stop when ctx is cancelled.
	Work func(ctx context.Context, orderID int) error
}

// Process runs Work for an order. If another server is already processing it, Process returns ErrBusy at once, since
// that server will finish it.
func (s *OrderService) Process(ctx context.Context, orderID int) (err error) {
	lease, err := s.Locker.TryAcquire(ctx, fmt.Sprint("order:", orderID), redlock.WithTTL(30*time.Second))
	if errors.Is(err, redlock.ErrHeld) {
		return fmt.Errorf("order %d: %w", orderID, ErrBusy)
	}
	if err != nil {
		return fmt.Errorf("order %d: %w", orderID, err) // no lock, no work
	}
	// Release on every path: success, error and panic.
	defer func() {
		if released := lease.Release(ctx); errors.Is(released, redlock.ErrLost) {
			// Another server may have worked on the order at the same time.
			s.Log.Warn("the lease had ended before the work", "order", orderID, "error", released)
			err = errors.Join(err, released)
		}
	}()
	return s.Work(lease.Context(), orderID)
}
