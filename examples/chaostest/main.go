// Command chaostest is a program for redlock chaos to test. It locks again and again, and logs each step of its work.
// To test your own lock, copy this file and change main. The rest needs only the standard library.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/redlock-go/redlock"
)

func main() {
	locker := must(redlock.FromEnv())
	var lease *redlock.Lease
	loop(lock{
		acquire: func(ctx context.Context, h *hold) (ok bool, err error) {
			lease, err = locker.Acquire(ctx, "job", redlock.WithFencing())
			if err == nil {
				h.ctx, h.fence = lease.Context(), uint64(lease.Fence())
			}
			return err == nil, err
		},
		renew:   func(ctx context.Context, h *hold) (bool, error) { return true, nil }, // a lease renews itself
		release: func(ctx context.Context, h *hold) error { return lease.Release(ctx) },
	})
}

// lock is the lock under test.
type lock struct {
	acquire func(context.Context, *hold) (bool, error) // reports whether the lock was granted; may block
	renew   func(context.Context, *hold) (bool, error) // reports whether the lock has a full TTL again; nil if there is no renewal
	release func(context.Context, *hold) error
}

// hold is one attempt to acquire the lock and to work under it.
type hold struct {
	key string        // the key to lock
	id  string        // unique, so it can be the key's value
	ttl time.Duration // the TTL to ask for

	ctx   context.Context // acquire sets ctx if the library tells of a lost lock
	fence uint64          // acquire sets fence if there is a fencing token

	// asked is when the TTL began. The loop takes the time before each request, because a reply can be late, and so
	// hides a library's wrong validity. To test that validity, acquire and renew set asked to its end minus ttl.
	asked time.Time

	lock   lock
	length time.Duration // how long the work takes
	steps  io.Writer     // the log that redlock chaos judges
}

var (
	errLate = errors.New("the acquire took too much of the TTL; acquiring again")
	errLost = errors.New("the renewal was refused")
)

// loop acquires, works and releases until the process is killed.
func loop(l lock) {
	ttl := must(time.ParseDuration(env("CHAOS_TTL") + "s"))
	length := must(time.ParseDuration(env("CHAOS_HOLD") + "s"))
	steps := must(os.OpenFile(env("CHAOS_LOG"), os.O_WRONLY|os.O_APPEND, 0))
	key := os.Getenv("REDLOCK_PREFIX") + "job"

	for {
		h := hold{key: key, id: env("CHAOS_CLIENT") + "." + rand.Text(), ttl: ttl, lock: l, length: length, steps: steps}
		rest, err := h.attempt(context.Background())
		if err != nil {
			log.Print(err)
		}
		time.Sleep(rest)
	}
}

// attempt acquires, works and releases once. It returns how long to rest before the next attempt.
func (h *hold) attempt(ctx context.Context) (time.Duration, error) {
	h.ctx = ctx
	h.asked = time.Now()
	if ok, err := h.lock.acquire(ctx, h); !ok || err != nil {
		return 100 * time.Millisecond, err
	}

	// A lost lock is released too, as by a defer: that is when a wrong release does its harm.
	err := h.work(h.ctx)
	err = errors.Join(err, h.lock.release(ctx, h))
	if errors.Is(err, errLate) {
		return 0, err // the lock is free now, so the next acquire is quick
	}
	return 300 * time.Millisecond, err // few locks have a queue: give the other copies a turn
}

// work logs steps until the work is done, or the lock can no longer be relied on.
func (h *hold) work(ctx context.Context) error {
	trusted := h.ttl / 3
	if h.lock.renew == nil {
		trusted = h.ttl * 4 / 5
		// An acquire that has blocked does not say when the TTL began, and a verdict needs half a TTL of work.
		if time.Since(h.asked) > h.ttl/5 {
			return errLate
		}
	}

	// A lease's ctx.Err reads the clock, so it is right just after a pause, when ctx.Done may be late.
	for end := time.Now().Add(h.length); time.Now().Before(end) && ctx.Err() == nil; {
		switch {
		case time.Since(h.asked) < trusted:
			fmt.Fprintln(h.steps, "job", h.id, h.fence)
			time.Sleep(20 * time.Millisecond)
		case h.lock.renew == nil:
			return nil
		default:
			h.asked = time.Now()
			if ok, err := h.lock.renew(ctx, h); !ok || err != nil {
				return cmp.Or(err, errLost)
			}
		}
	}
	return context.Cause(ctx)
}

// env returns a variable that redlock chaos sets.
func env(name string) string {
	value := os.Getenv(name)
	if value == "" {
		log.Fatalf("%s is not set; start this program with redlock chaos -- PROGRAM", name)
	}
	return value
}

// must ends the program if its setup fails.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
