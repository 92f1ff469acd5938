// Package standin keeps selling during a Redis outage by falling back to a database lock, without overselling.
//
// A naive fallback oversells. A seller that finds no quorum takes the database's lock, while another still holds the
// Redis lock and never asks the database. Both read that one item is left, and both sell it. Waiting does not help,
// because a seller that is cut off from Redis cannot know what the others have acquired there since. [Blind] has this bug.
//
// The fix is that the product's row always decides. Under either lock, a seller first takes the row's turn, a counter,
// and its reads are valid for as long as the turn is still its own:
//
//   - Under the Redis lock, the seller takes the turn with its fencing token. The row rejects a token below the highest
//     it has seen, so a paused holder cannot displace its successor. The sale is one UPDATE that checks the turn.
//   - Under the database's lock, the seller takes the turn in a transaction, which keeps the row locked until the sale is
//     committed. A Redis holder that read the stock earlier finds its turn gone, sells nothing, and starts again.
//
// Correctness therefore does not depend on Redis. Redis is a queue in front of the row, so that normally only one seller
// at a time accesses it. During an outage the sellers contend for the row itself, which is slower but equally exact. If a
// seller dies with the row locked, the database unlocks it when the connection closes.
package standin

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock"
)

var (
	// ErrSoldOut reports that a product is out of stock.
	ErrSoldOut = errors.New("sold out")
	// ErrOvertaken reports that another seller took the turn, so the stock that was read may be stale. Nothing was written.
	ErrOvertaken = errors.New("another seller took the turn")
)

// Turn is one seller's right to a row, from [Store.Enter].
type Turn struct {
	Product string
	Number  int64 // the row's, when it was taken
	Left    int64 // the stock then
}

// Store has the stock, a row for each product.
type Store interface {
	// Enter takes the turn for a holder of the Redis lock. It returns ErrOvertaken if it has seen a higher fencing token.
	Enter(ctx context.Context, product string, fence uint64) (Turn, error)
	// Sell sets the stock to left if t is still the current turn, and returns ErrOvertaken otherwise.
	Sell(ctx context.Context, t Turn, left int64) error
	// Alone takes the turn and locks the row until f has returned. The stock that f
	// returns is written, unless it also returns an error.
	Alone(ctx context.Context, product string, f func(ctx context.Context, left int64) (int64, error)) error
}

// Desk sells at one server.
type Desk struct {
	Locker *redlock.Locker
	Store  Store
	// Think is the time between checking the stock and selling.
	Think time.Duration
	// Wait is how long a buyer waits for the lock or for a quorum. During an outage, each sale is delayed by this much
	// before it falls back to the database.
	Wait time.Duration
}

// By is which lock a sale was made under.
type By string

// The locks.
const (
	ByRedis    By = "redis"
	ByDatabase By = "database"
)

// Sell sells one item. It returns [ErrSoldOut], [redlock.ErrHeld] if the lock was still held after Wait, or an error of
// the context, the store or the configuration, which a fallback to the database would not fix.
func (d *Desk) Sell(ctx context.Context, product string) (By, error) {
	for {
		sold, err := d.byRedis(ctx, product)
		switch {
		case sold:
			return ByRedis, nil // the row has recorded the sale, even if the lease was lost
		case ctx.Err() != nil:
			return "", ctx.Err()
		case errors.Is(err, redlock.ErrNoQuorum):
			return ByDatabase, d.Store.Alone(ctx, product, d.look)
		case errors.Is(err, ErrOvertaken), errors.Is(err, redlock.ErrLost):
			continue // nothing was written: try again
		default:
			return "", err
		}
	}
}

// byRedis sells under the lock of Redis, if the row agrees.
func (d *Desk) byRedis(ctx context.Context, product string) (sold bool, err error) {
	err = d.Locker.Do(ctx, "product:"+product, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		t, err := d.Store.Enter(ctx, product, uint64(lease.Fence()))
		if err != nil {
			return err
		}
		left, err := d.look(ctx, t.Left)
		if err != nil {
			return err
		}
		err = d.Store.Sell(ctx, t, left)
		sold = err == nil
		return err
	}, redlock.WithFencing(), redlock.WithWait(d.Wait))
	return sold, err
}

// look checks the stock and pauses; the store makes the sale.
func (d *Desk) look(ctx context.Context, left int64) (int64, error) {
	if left <= 0 {
		return left, ErrSoldOut
	}
	t := time.NewTimer(d.Think)
	defer t.Stop()
	select {
	case <-t.C:
		return left - 1, nil
	case <-ctx.Done():
		return left, context.Cause(ctx)
	}
}
