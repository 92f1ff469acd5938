package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redlock-go/redlock/examples/sale/standin"
)

// outage has two servers compete for one item. The first holds the Redis lock when two of three nodes die, and the
// second falls back to a database lock. It runs twice: with two independent locks, and with the row deciding.
func outage(ctx context.Context, out io.Writer) error {
	fmt.Fprintf(out, "\nRedis dies under a seller of the last item; another server takes a lock of the database.\n\n")
	fmt.Fprintf(out, "%-34s %6s %6s %9s\n", "", "stock", "sold", "oversold")
	for _, way := range []struct {
		name  string
		store standin.Store
	}{
		{"two locks, neither asks the other", standin.Blind{Memory: standin.NewMemory(1)}},
		{"the row has the say", standin.NewMemory(1)},
	} {
		sold, err := through(ctx, way.store)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%-34s %6d %6d %9d\n", way.name, 1, sold, max(0, sold-1))
	}
	return nil
}

// through is one outage.
func through(ctx context.Context, store standin.Store) (sold int, err error) {
	lockers, nodes, err := fleet(ctx)
	if err != nil {
		return 0, err
	}
	defer closeAll(lockers)
	const think, wait = 600 * time.Millisecond, 50 * time.Millisecond
	slow := &standin.Desk{Locker: lockers[0], Store: store, Think: think, Wait: wait}
	quick := &standin.Desk{Locker: lockers[1], Store: store, Think: time.Millisecond, Wait: wait}
	first := make(chan error)
	go func() {
		_, err := slow.Sell(ctx, products[0])
		first <- err
	}()
	pause(ctx, think/4)
	nodes[0].Kill()
	nodes[1].Kill()
	_, second := quick.Sell(ctx, products[0])
	for _, err := range []error{<-first, second} {
		switch {
		case err == nil:
			sold++
		case !errors.Is(err, standin.ErrSoldOut):
			return sold, err
		}
	}
	return sold, nil
}
