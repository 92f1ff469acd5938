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
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// This file is the client process of the load tests. startClients starts the test binary again with clientEnv set, and
// TestMain then calls clientMain.

// clientEnv is the environment variable that passes a clientConfig, as JSON, to a client process.
const clientEnv = "REDLOCK_CHAOS_CLIENT"

// clientConfig configures a client process.
type clientConfig struct {
	Client       string
	File         string // where the history goes
	Addrs        []string
	URLs         []string // replaces Addrs, for Sentinel groups or a Cluster
	Locks        int
	Goroutines   int
	End          time.Duration // when the run ends, on the clock of runclock.Monotonic
	TTL          time.Duration
	StopsAtEOF   bool // the client also stops when its standard input is closed
	CancelsWaits bool // that stop cancels the waiting acquires, as End does
}

// readiness tracks which locks a client has acquired. Once it has acquired each of them, the client creates a file
// beside its history. startClients waits for that file, so that no fault comes before the load.
type readiness struct {
	mu    sync.Mutex
	names map[string]bool
}

// readySuffix is appended to the history's path to name that file.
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

// settings returns the options that all Lockers of a test share.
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

// recorder collects the operations of a client's workers.
type recorder struct {
	lastToken atomic.Int64
	mu        sync.Mutex
	ops       judge.History
}

func (r *recorder) add(ops ...judge.Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ops = append(r.ops, ops...)
}

// clientMain runs a client process. It acquires and releases locks until the end of the run, and then writes its
// history. It fails if the closed Locker has left a goroutine behind.
func clientMain(text string) error {
	var o clientConfig
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return err
	}
	now, err := runclock.Monotonic()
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

	// The history is written after an error too, since the test reads it in any case.
	f, createErr := os.Create(o.File)
	if createErr != nil {
		return errors.Join(err, createErr)
	}
	return errors.Join(err, history.ops.Write(f), f.Close())
}

// awaitGoroutines waits up to a second for the number of goroutines to fall to base, and returns that number. A
// goroutine that has returned may still be counted for a moment.
func awaitGoroutines(base int) int {
	for range 100 {
		if runtime.NumGoroutine() <= base {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return runtime.NumGoroutine()
}

// runWorkers runs the client's workers on one Locker. Once stop is set, each worker finishes its current acquire and
// release, and returns.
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

// lockOnce acquires a random lock, works under it, releases it, and records the operations.
func lockOnce(ctx context.Context, o *clientConfig, l *redlock.Locker, history *recorder, ready *readiness) error {
	op := judge.Op{Client: o.Client, Kind: judge.Acquire, Name: fmt.Sprintf("chaos-%d", rand.IntN(o.Locks))}
	var err error
	op.Start, err = runclock.Monotonic()
	if err != nil {
		return err
	}
	lease, lockErr := l.Acquire(ctx, op.Name)
	op.End, err = runclock.Monotonic()
	if err != nil {
		return err
	}

	if lockErr != nil {
		op.Outcome = judge.Failed
		history.add(op)
		return nil //nolint:nilerr // the failure is in the history, for the judge
	}

	// The judge needs a distinct token for each lease. Lease.Token would repeat after a hand-over within the process.
	op.Outcome = judge.OK
	op.Token = fmt.Sprintf("%s-%d", o.Client, history.lastToken.Add(1))
	if err := ready.noteAcquired(op.Name, o); err != nil {
		return err
	}

	work(lease, o.TTL)
	return releaseAndRecord(lease, op, history)
}

// work holds the lock for some milliseconds, and now and then for longer than the TTL, so that renewals meet the faults
// too.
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

// releaseAndRecord releases a lease, and records its acquire op and the release. It sets op.Until to the last moment at
// which the holder was entitled to rely on the lease.
func releaseAndRecord(lease *redlock.Lease, op judge.Op, history *recorder) (err error) {
	// The clock is read before the lease is checked, so a lease that is still valid was valid at that time. A lost
	// lease counts only to the end of its validity.
	op.Until, err = runclock.Monotonic()
	if err != nil {
		return err
	}
	lost := lease.Err() != nil
	if lost {
		now, err := runclock.Monotonic()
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

	// A lost lease gets no release in the history: to the judge it has expired at op.Until.
	history.add(op)
	if !lost {
		history.add(end)
	}
	return nil
}
