package standin

import (
	"context"
	"fmt"
)

// Memory is an in-memory [Store] with one product, for the demonstration. It is safe for concurrent use.
type Memory struct {
	locked chan struct{} // the row lock; a channel, so that virtual time passes while a seller waits
	row    row
}

type row struct {
	left, turn int64
	fence      uint64
}

// NewMemory has a product with some stock.
func NewMemory(stock int64) *Memory {
	return &Memory{locked: make(chan struct{}, 1), row: row{left: stock}}
}

// lock is the row's lock, which ends with unlock.
func (m *Memory) lock(ctx context.Context) error {
	select {
	case m.locked <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the row's lock: %w", context.Cause(ctx))
	}
}

func (m *Memory) unlock() { <-m.locked }

// Enter is [Store.Enter].
func (m *Memory) Enter(ctx context.Context, product string, fence uint64) (Turn, error) {
	if err := m.lock(ctx); err != nil {
		return Turn{}, err
	}
	defer m.unlock()
	if fence < m.row.fence {
		return Turn{}, ErrOvertaken
	}
	m.row.fence = fence
	m.row.turn++
	return Turn{product, m.row.turn, m.row.left}, nil
}

// Sell is [Store.Sell].
func (m *Memory) Sell(ctx context.Context, t Turn, left int64) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	if m.row.turn != t.Number {
		return ErrOvertaken
	}
	m.row.left = left
	return nil
}

// Alone is [Store.Alone].
func (m *Memory) Alone(ctx context.Context, _ string, f func(context.Context, int64) (int64, error)) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	m.row.turn++
	left, err := f(ctx, m.row.left)
	if err == nil {
		m.row.left = left
	}
	return err
}

// Blind is the incorrect Store: both locks work, but neither excludes the other, so it oversells.
type Blind struct{ *Memory }

// Enter reads the stock, and takes no turn.
func (b Blind) Enter(ctx context.Context, product string, _ uint64) (Turn, error) {
	if err := b.lock(ctx); err != nil {
		return Turn{}, err
	}
	defer b.unlock()
	return Turn{Product: product, Left: b.row.left}, nil
}

// Sell writes without checking for other sellers.
func (b Blind) Sell(ctx context.Context, _ Turn, left int64) error {
	if err := b.lock(ctx); err != nil {
		return err
	}
	defer b.unlock()
	b.row.left = left
	return nil
}
