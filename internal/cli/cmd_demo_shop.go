package cli

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
)

// demoServers is the number of app servers on which the shop runs.
const demoServers = 4

// shop simulates the demo's sale from a database. Reading the stock and writing it back are separate steps, so without
// mutual exclusion an item can be sold twice.
type shop struct {
	stock  []atomic.Int64 // per product
	inside []atomic.Int64 // per product, the buyers between the two steps; detects overlaps independently of the lock
	buyers []int          // the product that each buyer wants

	total    atomic.Int64
	overlaps atomic.Int64
	errors   atomic.Int64

	mu    sync.Mutex
	first error
	sale  chan struct{} // signalled after each sale, for breakNodes
	over  chan struct{} // closed when the sale is over
}

func newShop(c *demoCmd) *shop {
	s := &shop{
		stock: make([]atomic.Int64, c.Products), inside: make([]atomic.Int64, c.Products),
		sale: make(chan struct{}, 1), over: make(chan struct{}),
	}
	for i := range c.Stock {
		s.stock[i%c.Products].Add(1)
	}

	// Every product has more buyers than items, and the buyers come in random order.
	for i := range c.Buyers {
		s.buyers = append(s.buyers, i%c.Products)
	}
	rnd := rand.New(rand.NewPCG(c.Seed, 1))
	rnd.Shuffle(len(s.buyers), func(i, j int) { s.buyers[i], s.buyers[j] = s.buyers[j], s.buyers[i] })
	return s
}

func (s *shop) sold() int { return int(s.total.Load()) }

// saleDuration is the time between reading the stock and writing it.
const saleDuration = time.Millisecond

// sell is the critical section: check, then act.
func (s *shop) sell(product int) {
	inside := s.inside[product].Add(1)
	if inside > 1 {
		s.overlaps.Add(1)
	}
	defer s.inside[product].Add(-1)

	left := s.stock[product].Load()
	if left <= 0 {
		return
	}

	t := time.NewTimer(saleDuration)
	<-t.C
	s.stock[product].Store(left - 1)
	s.total.Add(1)

	// One pending signal is enough, since await reads the total itself.
	select {
	case s.sale <- struct{}{}:
	default:
	}
}

// sellUnlocked runs the sale with only a local mutex in each server. The servers start together, so their first buyers
// overlap between the two steps, and the sale always oversells.
func (s *shop) sellUnlocked() {
	var ready, all sync.WaitGroup
	ready.Add(demoServers)

	for server := range demoServers {
		all.Go(func() {
			var mu sync.Mutex // one per server, so it does not exclude the other servers
			ready.Done()
			ready.Wait()

			for i, product := range s.buyers {
				if i%demoServers == server {
					mu.Lock()
					s.sell(product)
					mu.Unlock()
				}
			}
		})
	}
	all.Wait()
}

// sellLocked runs the sale with each buyer holding the product's lock.
func (s *shop) sellLocked(ctx context.Context, lockers []*redlock.Locker) {
	defer close(s.over)

	buy := make([]func(context.Context, int) (struct{}, error), len(lockers))
	for i, l := range lockers {
		buy[i] = redlock.Guard(l, func(product int) string { return fmt.Sprint("product:", product) },
			func(_ context.Context, product int) (struct{}, error) {
				s.sell(product)
				return struct{}{}, nil
			})
	}

	var all sync.WaitGroup
	for i, product := range s.buyers {
		all.Go(func() {
			if s.stock[product].Load() <= 0 {
				return // the product's page already says "sold out"
			}
			if _, err := buy[i%len(buy)](ctx, product); err != nil {
				s.fail(err)
			}
		})
	}
	all.Wait()
}

// fail counts an error, and keeps the first one.
func (s *shop) fail(err error) {
	s.errors.Add(1)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first == nil {
		s.first = err
	}
}

func (s *shop) firstError() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if errors.Is(s.first, redlock.ErrLost) {
		return nil // a lost lease is counted, and the number sold shows whether it did harm
	}
	return s.first
}

// await waits until the given number of items is sold. It returns false if the sale or ctx ends first.
func (s *shop) await(ctx context.Context, sold int) bool {
	for s.sold() < sold {
		select {
		case <-s.sale:
		case <-s.over:
			return s.sold() >= sold // the last sale may have come together with the end
		case <-ctx.Done():
			return false
		}
	}
	return true
}
