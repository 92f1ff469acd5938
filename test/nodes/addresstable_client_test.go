package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the clients of addresstable_test.go, and their load.

const (
	loadStep = 250 * time.Millisecond
	// The node timeout is the only setting that is not the default, since a busy machine is not what is tested.
	loadNodeTimeout = 2 * time.Second
	shownLogSize    = 6000 // bytes of a client's log, after a failure
)

// addressClient is a Locker that remembers what it has met.
type addressClient struct {
	*locktest.ListHost
	name         string
	otherServers atomic.Int64              // calls of that hook
	lastHeld     atomic.Pointer[time.Time] // when it last held any lock of the load
	lastFailure  atomic.Pointer[error]     // of a call or a lease of the load
}

func newAddressClient(t *testing.T, name string, nodes []redlock.Node, opts ...redlock.Option) *addressClient {
	c := &addressClient{name: name}
	hooks := redlock.Hooks{OtherServers: func(redlock.OtherServersEvent) { c.otherServers.Add(1) }}
	c.ListHost = locktest.NewListHost(t, nodes, append(opts, redlock.WithNodeTimeout(loadNodeTimeout), redlock.WithHooks(hooks))...)

	t.Cleanup(func() {
		if said := c.Said(); t.Failed() {
			t.Logf("the log of the %s ends:\n%s", name, said[max(0, len(said)-shownLogSize):])
		}
	})
	return c
}

// startLoad acquires one free lock after another, and holds the contested locks whenever it can, until the test ends.
// Nobody releases those, so two clients that lock on different servers are certain to overlap.
func (c *addressClient) startLoad(t *testing.T, seen *tenures) {
	c.repeat(t, c.callFree)
	for i := range tableLocks {
		c.repeat(t, func(ctx context.Context) error { return c.hold(ctx, fmt.Sprint("contested", i), seen) })
	}
}

// repeat makes a call again and again in the background, until the test ends.
func (c *addressClient) repeat(t *testing.T, call func(context.Context) error) {
	var working sync.WaitGroup
	t.Cleanup(working.Wait)

	ctx := t.Context()
	working.Go(func() {
		// At one even pace the clients can settle into an order in which each read of the probe record gets a turn.
		// Nobody then relies on another's probe, and requireCrowd would wait in vain.
		for ; ctx.Err() == nil; time.Sleep(loadStep/2 + rand.N(loadStep)) {
			if err := call(ctx); err != nil && !errors.Is(err, redlock.ErrHeld) {
				c.lastFailure.Store(&err)
			}
		}
	})
}

func (c *addressClient) callFree(ctx context.Context) error {
	lease, err := c.TryAcquire(ctx, fmt.Sprint("free", time.Now().UnixNano()))
	if err != nil {
		return err
	}

	now := time.Now()
	c.lastHeld.Store(&now)
	return lease.Release(ctx)
}

// hold tries a lock once, and records its tenure until the lease is lost.
func (c *addressClient) hold(ctx context.Context, lock string, seen *tenures) error {
	lease, err := c.TryAcquire(ctx, lock)
	if err != nil {
		return err
	}

	id := tenureID{c.name, lock, time.Now()}
	for ; ctx.Err() == nil; time.Sleep(loadStep) {
		// The clock is read before the lease, so a goroutine that stood still claims no time after its lease.
		now := time.Now()
		if lease.Err() != nil {
			break
		}
		c.lastHeld.Store(&now)
		seen.put(tenure{tenureID: id, to: now})
	}
	return lease.Err()
}

// takeFailure returns the last failure of the load since the previous call, or nil.
func (c *addressClient) takeFailure() error {
	if err := c.lastFailure.Swap(nil); err != nil {
		return *err
	}
	return nil
}
