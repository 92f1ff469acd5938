package redlock

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// maxPermits bounds n of [NewSemaphore]: whoever finds all permits taken has
// asked for each of them once.
const maxPermits = 128

// Semaphore is a distributed semaphore: at most n of its permits are held at a time. The permits are n ordinary
// locks, name#0 to name#(n-1), so a semaphore has the same guarantee as a lock. (A counter on each node would
// not: see docs/decisions.md.)
//
// All clients of a semaphore must use the same n; while they differ, the largest n is the limit. Make a Semaphore
// once per process. It is safe for concurrent use.
type Semaphore struct {
	l     *Locker
	name  string
	n     int
	err   error         // a bad argument, reported by every call
	turns chan struct{} // one for each caller of this process that may contend
}

// NewSemaphore returns a semaphore of n permits, from 1 to 128, on l. name follows the rules for the name of a
// lock, and has at most 508 bytes. NewSemaphore does no I/O; every call on the semaphore reports a bad argument
// as a *[ConfigError].
func NewSemaphore(l *Locker, name string, n int) *Semaphore {
	s := &Semaphore{l: l, name: name, n: n}
	switch {
	case n < 1 || n > maxPermits:
		s.err = &ConfigError{"semaphore", fmt.Sprintf("%.40q of %d", name, n), fmt.Sprintf("must have from 1 to %d permits", maxPermits)}
		return s
	case name == "":
		s.err = l.checkName(name)
		return s
	}
	s.err = l.checkName(s.permit(n - 1))
	s.turns = make(chan struct{}, min(n, contenders))
	return s
}

// permit is the name of one of the permits.
func (s *Semaphore) permit(i int) string { return s.name + "#" + strconv.Itoa(i) }

// Acquire waits for a permit until it has one, ctx ends, or the time of [WithWait] is up. It returns an ordinary
// lease with the name of the permit. Up to 8 callers of a process contend, and the others queue behind them;
// there is no order between processes. If ctx carries a permit of this semaphore, Acquire takes another permit,
// or with [WithReentry] a nested lease of the same one. WithWait, hooks and errors are as for [Locker.Acquire].
// The error matches [ErrHeld] if all permits are taken, and hooks are called for each permit that was tried.
func (s *Semaphore) Acquire(ctx context.Context, opts ...LockOption) (*Lease, error) {
	c, err := s.call(opts)
	if err != nil {
		return nil, err
	}
	return c.acquire(ctx)
}

// TryAcquire takes a permit if one is free, and never waits for a holder. It tries each permit once, in turn from
// a random one, until it has one.
func (s *Semaphore) TryAcquire(ctx context.Context, opts ...LockOption) (*Lease, error) {
	c, err := s.call(opts)
	if err != nil {
		return nil, err
	}
	_ = s.l.fitOptions(callTry, &c.opts, &noOptions) // this column refuses nothing
	return c.acquire(ctx)
}

// Do runs fn while it holds a permit, as [Locker.Do] does with a lock.
func (s *Semaphore) Do(ctx context.Context, fn func(ctx context.Context) error, opts ...LockOption) error {
	lease, err := s.Acquire(ctx, opts...)
	if err != nil {
		return err
	}
	return lease.do(ctx, fn)
}

// permitCall is one call's way to a permit.
type permitCall struct {
	s       *Semaphore
	opts    lockSettings
	verdict error // of the last sweep
}

// call checks the arguments of a call, before any I/O.
func (s *Semaphore) call(opts []LockOption) (*permitCall, error) {
	if s.err != nil {
		return nil, s.err
	}
	c := &permitCall{s: s, opts: s.l.settings.lock}
	if err := c.opts.apply(opts, &s.l.settings); err != nil {
		return nil, err
	}
	if c.opts.wait == 0 {
		_ = s.l.fitOptions(callTry, &c.opts, &noOptions) // this column refuses nothing
	}
	return c, s.l.fitOptions(callPermit, &c.opts, &noOptions)
}

// acquire sweeps over the permits, and waits for some of them between sweeps.
func (c *permitCall) acquire(ctx context.Context) (*Lease, error) {
	if r := c.carried(ctx); r != nil {
		return r.acquire(ctx)
	}
	if c.opts.wait == 0 {
		return c.sweep(ctx)
	}
	bounded, cancel := ctx, context.CancelFunc(func() {})
	if c.opts.wait != Forever {
		bounded, cancel = context.WithTimeoutCause(ctx, c.opts.wait, errWaitIsUp)
	}
	defer cancel()
	select {
	case c.s.turns <- struct{}{}:
		defer func() { <-c.s.turns }()
	case <-bounded.Done():
		return c.late(ctx)
	case <-c.s.l.nodes.Closed:
		return nil, ErrClosed
	}
	for {
		lease, err := c.sweep(ctx)
		if err == nil || final(err) {
			return lease, err
		}
		if bounded.Err() != nil {
			return c.late(ctx)
		}
		if lease := c.rest(bounded); lease != nil {
			return lease, nil
		}
		if bounded.Err() != nil {
			return c.late(ctx)
		}
	}
}

// errWaitIsUp tells the end of WithWait from that of the caller's context.
var errWaitIsUp = fmt.Errorf("redlock: WithWait is up: %w", context.DeadlineExceeded)

// late is the error of a wait that is over. Who never had a turn asks once, as a
// verdict is what the caller is owed.
func (c *permitCall) late(ctx context.Context) (*Lease, error) {
	if err := ctx.Err(); err != nil {
		return nil, &diag.Ended{Ctx: err, Cause: context.Cause(ctx), Verdict: c.verdict}
	}
	if c.verdict == nil {
		return c.sweep(ctx)
	}
	return nil, c.verdict
}

// request is a call for one of the permits.
func (c *permitCall) request(i int, wait time.Duration) *request {
	r := &request{l: c.s.l, name: c.s.permit(i), opts: c.opts}
	r.opts.wait = wait
	return r
}

// carried is the call for a nested lease of the permit that the context carries,
// nil for none or where no reentry is wanted.
func (c *permitCall) carried(ctx context.Context) *request {
	if _, under := FromContext(ctx); !under || !c.opts.reentry {
		return nil
	}
	for i := range c.s.n {
		r := c.request(i, c.opts.wait)
		if r.outer = r.outerIn(ctx); r.outer != nil {
			return r
		}
	}
	return nil
}

// sweep asks for each permit once, from a random one on. Those that the context
// carries are left out: they are not free as long as it lasts.
func (c *permitCall) sweep(ctx context.Context) (*Lease, error) {
	var verdict, trouble error
	for i, first := 0, rand.IntN(c.s.n); i < c.s.n; i++ {
		r := c.request((first+i)%c.s.n, 0)
		if r.outerIn(ctx) != nil {
			continue
		}
		lease, err := r.acquire(ctx)
		if err == nil || final(err) {
			return lease, err
		}
		q, ok := asQuorum(err)
		switch {
		case !ok:
			trouble = err
		case q.held():
			verdict = c.all(q)
		default: // too few nodes: asking for the next permit finds the same ones
			c.verdict = c.all(q)
			return nil, c.verdict
		}
	}
	switch {
	case trouble != nil:
		verdict = trouble
	case verdict == nil:
		return nil, &ConfigError{
			What: "semaphore", Value: fmt.Sprintf("%q of %d", c.s.name, c.s.n),
			Rule: "all of its permits are held by the context, so acquiring one would wait for itself; " +
				"allow it (WithReentry), raise n, or use a context without them",
		}
	}
	c.verdict = verdict
	return nil, verdict
}

// all turns the verdict on one permit into a verdict on the semaphore.
func (c *permitCall) all(q *QuorumError) *QuorumError {
	of := *q
	of.Name = c.s.name
	return &of
}

const (
	// contenders is how many callers of a process ask for permits at the same time.
	contenders = 8
	// permitsWatched is for how many permits one of them waits at the same time.
	permitsWatched = 16
	// permitsAgain is after how long it asks for all of them again, on average, if
	// they are more than that.
	permitsAgain = time.Second
	// roundTripsToWait come on top of permitsAgain: a caller tries, subscribes, registers and reads the holder
	// before a release can wake it.
	roundTripsToWait = 8
)

// rest waits in the lines of the permits, of some and for a while where they are
// many, and takes the first one that comes. Nil: none did.
func (c *permitCall) rest(ctx context.Context) *Lease {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.s.n > permitsWatched {
		t := time.AfterFunc(permitsAgain/2+rand.N(permitsAgain)+roundTripsToWait*c.s.l.nodes.RoundTrip(), cancel)
		defer t.Stop()
	}
	won := make(chan permitGot, permitsWatched)
	watched := 0
	for _, i := range rand.Perm(c.s.n) {
		r := c.request(i, Forever)
		if watched == permitsWatched || r.outerIn(ctx) != nil {
			continue
		}
		r.opts.asking = r.opts.asking && watched == 0 // one permit is wanted, so one holder is asked
		watched++
		go func() {
			var got permitGot
			defer func() {
				got.panic = recover()
				won <- got
			}()
			got.lease, _ = r.acquire(ctx) // an error that waiting does not mend is met again by the sweep
		}()
	}
	var first permitGot
	for range watched {
		got := <-won
		if got.panic != nil && first.panic == nil {
			first.panic = got.panic
			cancel()
		}
		switch {
		case got.lease == nil:
		case first.lease == nil:
			first.lease = got.lease
			cancel() // the others give up
		default: // two came at the same moment
			got.lease.giveBack(ctx)
		}
	}
	if first.panic != nil { // of the caller's Backoff: it is the caller's to recover from
		if first.lease != nil {
			first.lease.giveBack(ctx)
		}
		panic(first.panic)
	}
	return first.lease
}

// permitGot is what came of the wait for one permit.
type permitGot struct {
	lease *Lease
	panic any
}
