package builtin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// This file is the built-in client, which runs in a child process. Under random faults its workers acquire, hold and
// release locks, and record each operation in a history for the judge.

// Env is the environment variable that makes this process a built-in client. Its [Spec] comes on standard input, since
// addresses may contain passwords.
const Env = "REDLOCK_ATTACK_CHILD"

// Spec tells a client process what to do.
type Spec struct {
	Client    string           `json:"client"`
	File      string           `json:"file"` // where the history or the work log goes
	Nodes     []testbed.Route  `json:"nodes"`
	Settings  testbed.Settings `json:"settings"`
	Names     int              `json:"names"`
	Workers   int              `json:"workers"`
	Long      bool             `json:"long"` // holds last about a TTL, without renewal
	Hold      time.Duration    `json:"hold"` // in a scenario: how long to hold; see holdAndLog
	Elections bool             `json:"elections"`
	Origin    time.Duration    `json:"origin"` // of the history's clock
}

// validity is how long a holder trusts one renewal.
func (o *Spec) validity() time.Duration { return min(o.Settings.TTL, o.Settings.MaxTTL) }

// locker returns the client's Locker, which dials each server through its proxy.
func (o *Spec) locker(more ...redlock.Option) (*redlock.Locker, error) {
	var all []redlock.Node
	for _, d := range o.Nodes {
		nodes, err := d.Nodes()
		if err != nil {
			return nil, err
		}
		all = append(all, nodes...)
	}
	return redlock.New(all, append(o.Settings.Options(), more...)...)
}

// LockName returns the name of the i-th lock under random faults.
func LockName(i int) string { return fmt.Sprintf("chaos-%d", i) }

// fenced reports whether the i-th lock is acquired with a fencing token. Every second lock is, so that a run tests both
// kinds of lease. All clients choose alike, since a plain lease has no token whose order could be judged.
func fenced(i int) bool { return i%2 == 1 }

// Main is the main of a client process, which is this binary, started again. It reports whether the process was
// one; then its work is done, and the caller ends. A failure ends the process with exit code 1. Call it first thing in
// main, and in TestMain of tests that call chaos.Run.
func Main() bool {
	if os.Getenv(Env) == "" {
		return false
	}
	if err := childMain(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "chaos client:", err)
		os.Exit(1)
	}
	return true
}

// childMain acquires and releases locks until its input ends, as it also does when the parent dies. From time to time
// it prints the number of grants to out.
func childMain(in io.Reader, out io.Writer) error {
	var o Spec
	if err := json.NewDecoder(in).Decode(&o); err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() {
		_, _ = io.Copy(io.Discard, in)
		cancel(nil)
	}()

	if o.Hold > 0 {
		return holdAndLog(ctx, &o)
	}

	now, err := runclock.New(o.Origin)
	if err != nil {
		return err
	}
	file, err := os.Create(o.File)
	if err != nil {
		return err
	}
	c := &client{o: &o, clock: now, rec: &recorder{file: file}, open: make(map[string]*holding), last: make(map[string]grant)}
	return errors.Join(c.run(ctx, cancel, out), c.rec.close())
}

// client is a client process at work.
type client struct {
	o      *Spec
	clock  runclock.Clock
	rec    *recorder
	locker *redlock.Locker
	grants atomic.Int64

	mu   sync.Mutex
	open map[string]*holding // the newest of each name, for renewals
	last map[string]grant    // the newest of each name, to tell a lease that was handed over
}

// grant is the token of a lease and how many leases had it before.
type grant struct {
	token string
	n     int
}

func (c *client) run(ctx context.Context, cancel context.CancelCauseFunc, out io.Writer) (err error) {
	opts := []redlock.Option{redlock.WithWait(2 * c.o.validity()), redlock.WithHooks(redlock.Hooks{Renewed: c.renewed})}
	if c.o.Long {
		opts = append(opts, redlock.WithoutRenewal())
	}
	c.locker, err = c.o.locker(opts...)
	if err != nil {
		return err
	}

	var working, reporting sync.WaitGroup
	for i := range c.o.Workers {
		w := &worker{client: c, name: fmt.Sprintf("%s/w%d", c.o.Client, i+1)}
		working.Go(func() {
			act := w.lockOnce
			if c.o.Elections {
				act = w.campaign
			}
			for ctx.Err() == nil {
				if err := act(ctx); err != nil {
					cancel(err)
				}
			}
		})
	}

	// The first count tells the parent that this client has started.
	quit := make(chan struct{})
	reporting.Go(func() {
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for {
			fmt.Fprintln(out, c.grants.Load())
			select {
			case <-tick.C:
			case <-quit:
				fmt.Fprintln(out, c.grants.Load())
				return
			}
		}
	})

	working.Wait()
	close(quit)
	reporting.Wait()

	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return errors.Join(err, c.locker.Close())
	}
	return c.locker.Close()
}

// holding is a held lease, with those of its expiries that are recorded already.
type holding struct {
	lease    *redlock.Lease
	op       judge.Op      // the template for its operations: client, name and token
	acquired time.Duration // the expiry that the acquire returned
	mu       sync.Mutex
	noted    map[time.Duration]bool
	released bool
}

// renewed records a renewal. The event names the lock, but not the lease. It counts for the newest lease of that lock
// if that lease is valid at least as long, since the record is then true whichever lease was renewed.
func (c *client) renewed(e redlock.RenewEvent) {
	if e.Err != nil {
		return
	}

	for _, name := range e.Names {
		c.mu.Lock()
		h := c.open[name]
		c.mu.Unlock()
		if h != nil && !e.Until.After(h.lease.Until()) {
			c.recordExtend(h, e.Until)
		}
	}
}

// recordExtend records a later expiry of a lease, once.
func (c *client) recordExtend(h *holding, until time.Time) {
	o := h.op
	o.Kind = judge.Extend
	o.Outcome = judge.OK
	o.Until = c.clock.Of(until)

	h.mu.Lock()
	needless := h.released || h.noted[o.Until] || o.Until <= h.acquired
	h.noted[o.Until] = true
	h.mu.Unlock()
	if needless {
		return
	}

	// The renewal began one validity, less the drift margin, before its expiry. That start is exact, whereas the time
	// of this call depends on how late the hook runs.
	drift := time.Duration(math.Ceil(float64(c.o.validity())*0.01)) + 2*time.Millisecond
	o.Start = max(0, o.Until-c.o.validity()+drift-runclock.AnchorSlack)
	o.End = c.clock.Now()
	c.rec.done(o)
}

// worker is one goroutine of a client: it does one thing at a time.
type worker struct {
	*client

	name string
}

// lockOnce acquires a random lock, holds it and releases it. It returns only errors that no fault explains.
func (w *worker) lockOnce(ctx context.Context) error {
	i := rand.IntN(w.o.Names)
	var opts []redlock.LockOption
	if fenced(i) {
		opts = append(opts, redlock.WithFencing())
	}

	o := judge.Op{Client: w.name, Kind: judge.Acquire, Name: LockName(i), Start: w.clock.Now()}
	w.rec.begin(o)
	lease, err := w.locker.Acquire(ctx, o.Name, opts...)
	o.End = w.clock.Now()
	if err != nil {
		o.Outcome = judge.Failed
		w.rec.done(o)
		if errors.Is(err, redlock.ErrConfig) {
			return err
		}

		// An acquire may fail at once, and the worker would then spin.
		_ = runclock.Sleep(ctx, time.Duration(rand.IntN(20))*time.Millisecond)
		return nil
	}

	h := w.recordGrant(&o, lease)
	w.hold(ctx, h)
	w.release(h)
	return nil
}

// recordGrant completes and records a successful acquire, and makes its lease the newest of that lock.
func (w *worker) recordGrant(o *judge.Op, lease *redlock.Lease) *holding {
	o.Outcome = judge.OK
	o.Token = w.historyToken(o.Name, lease.Token())
	o.Until = w.clock.Of(lease.Until())
	o.Fence = uint64(lease.Fence())
	w.rec.done(*o)
	w.grants.Add(1)

	h := &holding{lease: lease, op: *o, acquired: o.Until, noted: make(map[time.Duration]bool)}
	h.op.Until = 0
	h.op.Fence = 0

	w.mu.Lock()
	w.open[o.Name] = h
	w.mu.Unlock()
	return h
}

// historyToken returns the token by which the history knows a new lease. A lease that is handed over inside a process
// keeps the token of the one before, so it gets a number that tells the two apart.
func (c *client) historyToken(name, token string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if was := c.last[name]; was.token == token {
		c.last[name] = grant{token, was.n + 1}
		return judge.HandedOver(token, was.n+1)
	}

	c.last[name] = grant{token: token}
	return token
}

// holdLength is mostly short, so that there are many holds, and sometimes longer than the TTL, so that the lease has to
// be renewed.
func (w *worker) holdLength() time.Duration {
	if w.o.Long {
		return w.o.validity()/2 + time.Duration(rand.Int64N(int64(w.o.validity())))
	}
	if rand.IntN(25) == 0 {
		return w.o.validity() * 3 / 2
	}

	// The length is between 1 and 300 ms, evenly on a logarithmic scale.
	return time.Duration(math.Exp(rand.Float64()*math.Log(300)) * float64(time.Millisecond))
}

// hold relies on a lease, and checks at random moments whether it is still valid.
func (w *worker) hold(ctx context.Context, h *holding) {
	end := time.NewTimer(w.holdLength())
	defer end.Stop()
	for w.checkLease(h) {
		next := time.NewTimer(time.Duration(rand.Int64N(int64(w.o.validity() / 4))))
		select {
		case <-next.C:
			continue
		case <-h.lease.Context().Done():
			o := h.op
			o.Kind = judge.Lost
			o.Outcome = judge.OK
			o.Start = w.clock.Now()
			o.End = o.Start
			w.rec.done(o)
		case <-end.C:
			_ = w.checkLease(h)
		case <-ctx.Done():
		}
		next.Stop()
		return
	}
}

// checkLease reports whether the lease is valid, and records that check.
func (w *worker) checkLease(h *holding) bool {
	o := h.op
	o.Kind = judge.Check
	o.Outcome = judge.OK
	o.Start = w.clock.Now()
	if h.lease.Err() != nil {
		o.Outcome = judge.Failed
	}
	o.End = w.clock.Now()

	// The renewal is recorded before the check that relied on it, since the client may be killed between the two.
	w.recordExtend(h, h.lease.Until())
	w.rec.done(o)
	return o.Outcome == judge.OK
}

// beginRelease returns the operation of a release, from whose start the worker no longer relies on the lease.
func (w *worker) beginRelease(h *holding) judge.Op {
	w.recordExtend(h, h.lease.Until())

	// The Locker renews the lease until Release is called. The judge would take such a renewal for reliance on the
	// lease, so no later one is recorded.
	h.mu.Lock()
	h.released = true
	h.mu.Unlock()

	o := h.op
	o.Kind = judge.Release
	o.Start = w.clock.Now()
	return o
}

// release ends a hold. The start is noted first, whatever becomes of the call.
func (w *worker) release(h *holding) {
	o := w.beginRelease(h)
	w.rec.begin(o)
	err := h.lease.Release(context.Background())
	o.End = w.clock.Now()

	switch {
	case err == nil:
		o.Outcome = judge.OK
	case errors.Is(err, redlock.ErrNoQuorum):
		o.Outcome = judge.Unknown
	default:
		o.Outcome = judge.Failed
	}
	w.rec.done(o)
}
