package chaos_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// clientEnv holds the order of a client process, a clientOrder as JSON.
const clientEnv = "REDLOCK_CHAOS_CLIENT"

// clientConfig is what a client process is told.
type clientConfig struct {
	Client       string
	File         string // where the history goes
	Addrs        []string
	URLs         []string // nodes of other kinds than masters, instead
	Locks        int
	Goroutines   int
	End          time.Duration // of the run, by the clock of the histories
	TTL          time.Duration
	StopsAtEOF   bool // the run may end before End: when standard input does
	CancelsWaits bool // an early end cancels the waits, as End does
}

// readiness counts the names that a client has locked. When it has had each of them it is at work on all
// nodes, and says so by a file beside its history.
type readiness struct {
	mu    sync.Mutex
	names map[string]bool
}

// readySuffix ends the name of that file.
const readySuffix = ".works"

func (r *readiness) noteAcquired(name string, o *clientConfig) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.names[name] {
		return nil
	}
	r.names[name] = true
	if len(r.names) < o.Locks {
		return nil
	}
	return os.WriteFile(o.File+readySuffix, nil, 0o600)
}

// settings are what every client of a run, and the test that prepares it, share.
func settings(ttl time.Duration) []redlock.Option {
	return []redlock.Option{redlock.WithTTL(ttl), redlock.WithMaxTTL(ttl), redlock.WithNodeTimeout(nodeTimeout(ttl))}
}

// nodeTimeout is longer than the default, since the TTLs of tests are short and their machines busy.
func nodeTimeout(ttl time.Duration) time.Duration { return ttl / 4 }

func masters(addrs []string) []redlock.Node {
	nodes := make([]redlock.Node, len(addrs))
	for i, a := range addrs {
		nodes[i] = redlock.Master(&redis.Options{Addr: a})
	}
	return nodes
}

// recorder are what the workers of a client saw.
type recorder struct {
	lastToken atomic.Int64 // token
	mu        sync.Mutex
	ops       judge.History
}

func (r *recorder) add(ops ...judge.Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ops = append(r.ops, ops...)
}

// clientMain is a client process: it locks and releases until the end of the
// run, writes what it saw, and leaves no goroutine behind.
func clientMain(text string) error {
	var o clientConfig
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return err
	}
	now, err := chaos.Monotonic()
	if err != nil {
		return err
	}
	base := runtime.NumGoroutine()
	ctx, cancel := context.WithTimeout(context.Background(), o.End-now)
	defer cancel()
	var stop atomic.Bool
	if o.StopsAtEOF {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			stop.Store(true)
			if o.CancelsWaits {
				cancel()
			}
		}()
	}
	var history recorder
	err = runWorkers(ctx, &o, &history, &stop)
	if left := awaitGoroutines(base); left > base {
		err = errors.Join(err, fmt.Errorf("%d goroutines after Close, %d before New", left, base))
	}
	f, createErr := os.Create(o.File)
	if createErr != nil {
		return errors.Join(err, createErr)
	}
	return errors.Join(err, history.ops.Write(f), f.Close())
}

// awaitGoroutines waits until the goroutines are back to base, and says how many there
// are: a goroutine that has returned may still be counted for a moment.
func awaitGoroutines(base int) int {
	for range 100 {
		if runtime.NumGoroutine() <= base {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return runtime.NumGoroutine()
}

// runWorkers is the run of one client. Stopped, it ends what it began, and begins
// nothing more.
func runWorkers(ctx context.Context, o *clientConfig, history *recorder, stop *atomic.Bool) error {
	nodes := masters(o.Addrs)
	if o.URLs != nil {
		var err error
		nodes, err = redlock.ParseNodes(o.URLs...)
		if err != nil {
			return err
		}
	}
	l, err := redlock.New(nodes, settings(o.TTL)...)
	if err != nil {
		return err
	}
	errs := make([]error, o.Goroutines)
	ready := readiness{names: make(map[string]bool)}
	var wg sync.WaitGroup
	for g := range o.Goroutines {
		wg.Go(func() {
			for errs[g] == nil && ctx.Err() == nil && !stop.Load() {
				errs[g] = lockOnce(ctx, o, l, history, &ready)
			}
		})
	}
	wg.Wait()
	return errors.Join(errors.Join(errs...), l.Close())
}

// lockOnce is one acquisition, and its end.
func lockOnce(ctx context.Context, o *clientConfig, l *redlock.Locker, history *recorder, ready *readiness) error {
	op := judge.Op{Client: o.Client, Kind: judge.Acquire, Name: fmt.Sprintf("chaos-%d", rand.IntN(o.Locks))}
	var err error
	op.Start, err = chaos.Monotonic()
	if err != nil {
		return err
	}
	lease, lockErr := l.Acquire(ctx, op.Name)
	op.End, err = chaos.Monotonic()
	if err != nil {
		return err
	}
	if lockErr != nil {
		op.Outcome = judge.Failed
		history.add(op)
		return nil //nolint:nilerr // the history has it
	}
	op.Outcome = judge.OK
	op.Token = fmt.Sprintf("%s-%d", o.Client, history.lastToken.Add(1))
	if err := ready.noteAcquired(op.Name, o); err != nil {
		return err
	}
	work(lease, o.TTL)
	return releaseAndRecord(lease, op, history)
}

// work holds for some milliseconds, and now and then for longer than the TTL,
// so that renewal has to carry the lease through the fault.
func work(lease *redlock.Lease, ttl time.Duration) {
	d := time.Duration(1+rand.IntN(5)) * time.Millisecond
	if rand.IntN(200) == 0 {
		d = ttl * 3 / 2
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-lease.Context().Done():
	}
}

// releaseAndRecord ends a lease. Its promise lasts to a moment at which the holder still relied on
// it for good reason: the clock is read first and the lease asked after,
// and a lost lease counts only to the end of its validity.
func releaseAndRecord(lease *redlock.Lease, op judge.Op, history *recorder) (err error) {
	op.Until, err = chaos.Monotonic()
	if err != nil {
		return err
	}
	lost := lease.Err() != nil
	if lost {
		now, err := chaos.Monotonic()
		if err != nil {
			return err
		}
		op.Until = min(op.Until, now+time.Until(lease.Until()))
	}
	end := judge.Op{Client: op.Client, Kind: judge.Release, Name: op.Name, Token: op.Token, Start: op.Until, End: op.Until, Outcome: judge.OK}
	if err := lease.Release(context.Background()); err != nil && !lost {
		lost = errors.Is(err, redlock.ErrLost)
		if !lost {
			end.Outcome = judge.Unknown
		}
	}
	history.add(op)
	if !lost {
		history.add(end)
	}
	return nil
}
