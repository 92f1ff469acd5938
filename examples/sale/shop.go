package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
)

// ErrSoldOut reports that a product is out of stock.
var ErrSoldOut = errors.New("sold out")

// Order is one customer's order.
type Order struct {
	ID      int
	Product string
}

// Shop is the database that all servers share. Checking the stock and taking an item are separate steps, which is the
// race that the lock has to prevent.
type Shop struct {
	stock map[string]*atomic.Int64
	sold  map[string]*atomic.Int64
	think time.Duration
}

// NewShop returns a Shop with the given stock.
func NewShop(stock map[string]int64, think time.Duration) *Shop {
	s := &Shop{stock: map[string]*atomic.Int64{}, sold: map[string]*atomic.Int64{}, think: think}
	for product, n := range stock {
		s.stock[product], s.sold[product] = &atomic.Int64{}, &atomic.Int64{}
		s.stock[product].Store(n)
	}
	return s
}

// Sold returns how many items of a product were sold.
func (s *Shop) Sold(product string) int64 { return s.sold[product].Load() }

// take is the critical section: it checks the stock, pauses, and takes an item. It does no locking of its own.
func (s *Shop) take(ctx context.Context, o Order) (Order, error) {
	left := s.stock[o.Product].Load()
	if left <= 0 {
		return o, fmt.Errorf("%s: %w", o.Product, ErrSoldOut)
	}
	pause(ctx, s.think)
	if err := ctx.Err(); err != nil {
		return o, err // the lease is gone: what was read may be stale
	}
	s.stock[o.Product].Store(left - 1)
	s.sold[o.Product].Add(1)
	return o, nil
}

// pause simulates work that takes time and can be cancelled.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// The lock's name decides which orders exclude each other.

// perProduct is correct: only buyers of the same product wait for each other.
func perProduct(o Order) string { return "product:" + o.Product }

// perOrder is too narrow: no two orders share a lock, so nothing is protected.
func perOrder(o Order) string { return fmt.Sprint("order:", o.ID) }

// wholeShop is too wide: everybody waits for everybody.
func wholeShop(Order) string { return "shop" }

// Seller sells one order.
type Seller func(context.Context, Order) (Order, error)

// Locked guards the critical section with a lock whose name is derived from the order. Other libraries take
// tryLock(waitTime, leaseTime). Here WithWait limits a buyer's wait, which is unlimited by default, and WithTTL sets how
// soon a crashed server's lock expires. The lease is renewed for as long as the work takes.
func (s *Shop) Locked(l *redlock.Locker, key func(Order) string, opts ...redlock.LockOption) Seller {
	return redlock.Guard(l, key, s.take, opts...)
}
