// Package outcometest is the table that every integration plays in its tests: what happens to the lock while a handler
// runs, what the handler does then, and the verdict.
//
//	for _, cell := range outcometest.Cells() {
//		stage := outcometest.NewStage(t, cell)
//		// Serve stage.Handle under stage.Locker, and compare the library's answer with cell.Want.
//		// Serve a retry under stage.Successor, and compare stage.Calls().
//	}
package outcometest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/redlocktest"
)

// Fate is what happens to the lock while the handler runs.
type Fate string

// The fates of a lock.
const (
	Kept        Fate = "kept"
	Broken      Fate = "broken"           // by Locker.Break; the server keeps its run records
	Forgotten   Fate = "server forgot"    // it restarts empty
	Unreachable Fate = "server went away" // it comes back with its data once the lease is lost
	Closed      Fate = "Locker closed"
	ShutDown    Fate = "Locker shut down" // the lock is held until the handler returns, and the Locker is closed then
)

// IsLoss reports whether the lease is lost.
func (f Fate) IsLoss() bool { return f != Kept && f != ShutDown }

// EndsLocker reports whether a retry needs the Successor.
func (f Fate) EndsLocker() bool { return f == Closed || f == ShutDown }

// Act is what the handler does after the lock has met its fate.
type Act string

// The acts of a handler.
const (
	Succeeds Act = "succeeds"
	Fails    Act = "fails" // with ErrOwn
	Stops    Act = "stops" // with context.Canceled, wrapped. Under a kept lock that is an error like any other
	Panics   Act = "panics"
)

// ErrOwn is the error of a handler that fails, and the value of one that panics.
var ErrOwn = errors.New("the card was declined")

// Cell is one cell of the table.
type Cell struct {
	Fate Fate
	Act  Act
	Want outcome.Verdict // Failed for a panic, which the library or the test recovers
}

// String returns the name of the cell's subtest.
func (c Cell) String() string { return fmt.Sprintf("%s, %s", c.Fate, c.Act) }

// CountsAsDone reports whether the run uses up a period or tick that only a success uses up. A Locker that was closed
// cannot record its success.
func (c Cell) CountsAsDone() bool { return c.Want == outcome.Succeeded && c.Fate != Closed }

// Cells returns the whole table.
func Cells() []Cell {
	cells := []Cell{{Kept, Succeeds, outcome.Succeeded}, {Kept, Fails, outcome.Failed}, {Kept, Stops, outcome.Failed}, {Kept, Panics, outcome.Failed}}
	for _, lost := range []Fate{Broken, Forgotten, Unreachable, Closed, ShutDown} {
		cells = append(cells,
			Cell{lost, Succeeds, outcome.Succeeded}, Cell{lost, Fails, outcome.Failed}, Cell{lost, Stops, outcome.Stopped}, Cell{lost, Panics, outcome.Failed})
	}
	return cells
}

// SideBySide runs play as a subtest for each cell, all at once, since cells that take real time mostly wait.
func SideBySide(t *testing.T, cells []Cell, play func(*testing.T, Cell)) {
	t.Helper()
	var all sync.WaitGroup
	for _, cell := range cells {
		all.Go(func() { t.Run(cell.String(), func(t *testing.T) { play(t, cell) }) })
	}
	all.Wait()
}

// Stage plays one cell on a node in memory, in real or in virtual time. A loss takes up to a TTL, and the node then
// grants no lock for up to a quarantine.
type Stage struct {
	Locker    *redlock.Locker // meets the cell's fate
	Successor *redlock.Locker // of another process on the same node

	tb       testing.TB
	cell     Cell
	node     *redlocktest.Node
	calls    atomic.Int32
	shutdown sync.WaitGroup
}

// NewStage returns the stage of a cell. Both Lockers get opts, and are closed when the test ends.
func NewStage(tb testing.TB, cell Cell, opts ...redlock.Option) *Stage {
	tb.Helper()
	// In real time a hundred stages start at once, and may keep a node in memory waiting for a core. No fate needs a timeout.
	opts = append([]redlock.Option{redlock.WithNodeTimeout(5 * time.Second)}, opts...)
	l, nodes := redlocktest.NewLocker(tb, 1, opts...)
	s := &Stage{Locker: l, Successor: nodes.NewLocker(tb, opts...), tb: tb, cell: cell, node: nodes.At(0)}
	tb.Cleanup(s.shutdown.Wait)
	return s
}

// Handle is the handler, to be called with the context that the integration gives it. The first call lets the lock meet
// its fate, waits until that has ended ctx, and does the cell's act. Later calls are retries, and succeed.
func (s *Stage) Handle(ctx context.Context) error {
	if s.calls.Add(1) > 1 {
		return nil
	}

	s.meetFate(ctx)
	switch s.cell.Act {
	case Fails:
		return ErrOwn
	case Stops:
		return fmt.Errorf("charging the card: %w", context.Canceled)
	case Panics:
		panic(ErrOwn)
	case Succeeds:
	}
	return nil
}

// Calls returns how often Handle was called.
func (s *Stage) Calls() int { return int(s.calls.Load()) }

func (s *Stage) meetFate(ctx context.Context) {
	lease, ok := redlock.FromContext(ctx)
	if !ok {
		s.tb.Error("the handler's context has no lease")
		return
	}

	var err error
	switch s.cell.Fate {
	case Kept:
		return
	case Broken:
		err = s.Successor.Break(ctx, lease.Names()[0], lease.Token())
	case Forgotten:
		s.node.Forget()
	case Unreachable:
		s.node.Kill()
		defer s.node.Start()
	case Closed:
		err = s.Locker.Close()
	case ShutDown:
		s.shutdown.Go(func() { _ = s.Locker.Shutdown(s.tb.Context()) }) // its error only says that the test has ended first
	}
	if err != nil {
		s.tb.Errorf("%s: %v", s.cell.Fate, err)
	}

	<-ctx.Done()
}
