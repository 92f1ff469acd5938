//go:build instrumented

package play

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	coreclock "github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// dialer connects to a node in memory, whose own code does not stop: before each call of
// the network and behind it there is a place for that.
type dialer struct {
	n   *memnode.Node
	cut *bool // nothing gets through
}

// errCut is what a client hears of a cut.
var errCut = fmt.Errorf("no answer: %w", os.ErrDeadlineExceeded)

func (d dialer) Node() string { return d.n.Dialer().Node() }
func (d dialer) DB() int      { return 0 }

func (d dialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	interleave.Stop()
	defer interleave.Stop()
	if *d.cut {
		interleave.Sleep(timeout)
		return nil, errCut
	}
	c, err := d.n.Dialer().Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, cut: d.cut, timeout: timeout}, nil
}

func (d dialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	interleave.Stop()
	defer interleave.Stop()
	if *d.cut {
		return nil, errCut
	}
	listener, _ := d.n.Dialer().(backend.Listener)
	e, err := listener.Listen(ctx, channel, timeout)
	if err != nil {
		return nil, err
	}
	return subscription{e}, nil
}

type conn struct {
	backend.Conn
	cut     *bool
	timeout time.Duration
	passed  int  // batches in flight that have reached the node
	lost    bool // one has not, and so none behind it does
}

func (c *conn) Send(calls []backend.Call) {
	interleave.Stop()
	defer interleave.Stop()
	if c.lost = c.lost || *c.cut; !c.lost {
		c.passed++
		c.Conn.Send(calls)
	}
}

func (c *conn) Receive(calls []backend.Call, replies []backend.Reply) error {
	defer interleave.Stop()
	if c.passed == 0 {
		interleave.Sleep(c.timeout)
		c.timeout = 0
		return errCut
	}
	c.passed--
	return c.Conn.Receive(calls, replies)
}

func (*conn) CanAwait() bool { return true }

func (c *conn) Await(d time.Duration) bool {
	defer interleave.Stop()
	return c.passed > 0 && c.Conn.(backend.AwaitingConn).Await(d)
}

type subscription struct{ backend.Subscription }

func (e subscription) Next() (string, error) {
	defer interleave.Stop()
	return e.Subscription.Next()
}

// clock is a process's clock. It agrees with the bubble's at origin, and runs faster by the fraction skew.
type clock struct {
	origin time.Time
	skew   float64
}

func (c clock) Now() time.Time { return c.shows(interleave.Now()) }

// shows returns what c shows at the true time t.
func (c clock) shows(t time.Time) time.Time {
	return t.Add(time.Duration(float64(t.Sub(c.origin)) * c.skew))
}

// instant returns what the library would read from c now. Unlike Now it is no stop.
func (c clock) instant() coreclock.Instant {
	now := time.Duration(c.shows(time.Now()).UnixNano())
	return coreclock.Instant{Mono: now, Boot: now, Wall: now}
}

func (c clock) AfterFunc(d time.Duration, f func()) func() bool {
	return interleave.AfterFunc(c.trueDuration(d), f).Stop
}

// trueDuration returns how long c takes to advance by d.
func (c clock) trueDuration(d time.Duration) time.Duration {
	return d - time.Duration(float64(d)*c.skew/(1+c.skew))
}

// trueTime returns when c shows t.
func (c clock) trueTime(t time.Time) time.Time { return c.origin.Add(c.trueDuration(t.Sub(c.origin))) }
