package sweep

import (
	"context"
	"sync"
)

// connections keeps a value for each open connection of a proxy. A gate knows a connection only by its context.
type connections[T any] struct {
	mu   sync.Mutex
	open map[context.Context]*T
}

// track returns the value of a connection, which is zero at first.
func (c *connections[T]) track(ctx context.Context) *T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if value, isKnown := c.open[ctx]; isKnown {
		return value
	}

	if c.open == nil {
		c.open = make(map[context.Context]*T)
	}
	c.open[ctx] = new(T)
	context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.open, ctx)
	})
	return c.open[ctx]
}
