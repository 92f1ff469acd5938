package sentinel

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file keeps lookups from dialling a slow sentinel again and again. They end with a majority, and cancelling the late
// query would close its connection. So that query goes on, and is called overdue. Another query needs a second connection, and
// so a reason (hedge.Patience). The answer to an overdue query confirms nothing, since its lookup is over.

// overdueQueries has the overdue query of each sentinel. It is safe for concurrent use.
type overdueQueries struct {
	patience *hedge.Patience
	timeout  time.Duration

	mu sync.Mutex
	at map[string]overdueQuery // by address
}

// overdueQuery is a query that goes on without its lookup.
type overdueQuery struct {
	ctx     context.Context // ends with the query
	triedAt time.Time       // when the last query to its sentinel began that became late
}

// keep reports whether the late query of ctx, whose lookup has succeeded without it, is to go on. Only one to each sentinel is.
func (o *overdueQueries) keep(ctx context.Context, addr string, began time.Time) (isKept bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	// Forgetting the addresses of sentinels that are gone costs the others only a connection.
	if o.at == nil || len(o.at) > 3*MaxSentinels {
		o.at = make(map[string]overdueQuery)
	}

	q := o.at[addr]
	isKept = !q.isRunning()
	if isKept {
		q.ctx = ctx
	}
	q.triedAt = began
	o.at[addr] = q
	return isKept
}

func (q overdueQuery) isRunning() bool { return q.ctx != nil && q.ctx.Err() == nil }

// forget records that a query to addr has ended in time.
func (o *overdueQueries) forget(addr string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.at, addr)
}

// await waits until the sentinel at addr may be asked, and fails if the lookup ends first.
func (o *overdueQueries) await(lookup context.Context, addr string) error {
	o.mu.Lock()
	q := o.at[addr]
	o.mu.Unlock()
	if !q.isRunning() {
		return nil
	}

	// Once the overdue query has ended, its connection is free again, or closed.
	ctx, cancel := context.WithCancel(lookup)
	defer cancel()
	defer context.AfterFunc(q.ctx, cancel)()

	// The other sentinels get a head start, since they may be a majority.
	select {
	case <-time.After(o.timeout / 4):
		o.patience.AwaitReason(ctx, q.triedAt, o.timeout)
	case <-ctx.Done():
	}

	if lookup.Err() != nil {
		return diag.ErrClosed
	}
	return nil
}

// errOutvoted is why a lookup no longer needs its late queries, if the other sentinels were a majority.
var errOutvoted = errors.New("a majority has answered")

// ask queries one sentinel for a lookup. It first waits until any earlier query has ended or is late. A query that has
// started outlasts its lookup, so that a distant sentinel gets a connection too. If it is late when the context needed
// ends, it is cancelled, unless it becomes the sentinel's overdue query.
func (w *Watch) ask(lookup, needed context.Context, r *roster, addr string) (Report, error) {
	// Lookups end at a majority, so the last one may still be using the connection to this sentinel.
	sem := w.askSem(addr)
	select {
	case sem <- struct{}{}:
	case <-lookup.Done():
		return Report{}, diag.ErrClosed
	}
	admitNext := sync.OnceFunc(func() { <-sem })
	defer admitNext()

	began := time.Now()
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	settle := func() {
		isKept := errors.Is(context.Cause(needed), errOutvoted) && w.overdue.keep(ctx, addr, began)
		if !isKept {
			cancel()
		}
	}
	settleLater := sync.OnceFunc(func() { context.AfterFunc(needed, settle) })

	var wasLate atomic.Bool
	report, err := w.askMember(hedge.WithOvertime(ctx, func(err error) {
		// The late query's connection may have been dropped, so the next lookup must be free to try another.
		wasLate.Store(true)
		admitNext()
		settleLater()
		hedge.ReportLate(lookup, err)
	}), r, addr)

	if !wasLate.Load() {
		w.overdue.forget(addr)
	}
	return report, err
}

func (w *Watch) askSem(addr string) chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.askSems[addr] == nil {
		w.askSems[addr] = make(chan struct{}, 1)
	}
	return w.askSems[addr]
}
