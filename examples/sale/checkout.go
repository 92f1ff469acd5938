package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrDeclined reports that the bank declined the payment.
var ErrDeclined = errors.New("payment declined")

// Bank is a slow payment service.
type Bank struct {
	Takes   time.Duration
	Decline bool
}

// Pay simulates a remote call that may take long.
func (b *Bank) Pay(ctx context.Context, _ Order) error {
	pause(ctx, b.Takes)
	if err := ctx.Err(); err != nil {
		return err
	}
	if b.Decline {
		return ErrDeclined
	}
	return nil
}

// Checkout buys one item correctly. It reserves the item under the lock, which is quick, and calls the bank outside the
// lock, which may take long. If the bank declines, an atomic increment restores the stock, which needs no lock.
func (s *Shop) Checkout(ctx context.Context, reserve Seller, bank *Bank, o Order) error {
	if _, err := reserve(ctx, o); err != nil {
		return err
	}
	if err := bank.Pay(ctx, o); err != nil {
		s.sold[o.Product].Add(-1)
		s.stock[o.Product].Add(1)
		return fmt.Errorf("order %d: %w", o.ID, err)
	}
	return nil
}

// payInside is the wrong way: it holds the lock during the payment. Without renewal the lease expires meanwhile, and
// another buyer acquires the lock.
func (s *Shop) payInside(bank *Bank) Seller {
	return func(ctx context.Context, o Order) (Order, error) {
		if err := bank.Pay(ctx, o); err != nil {
			return o, err
		}
		return s.take(ctx, o)
	}
}
