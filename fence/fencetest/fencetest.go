// Package fencetest tests that your resource checks fencing tokens correctly: with stale tokens, equal tokens, and
// concurrent writers, including the first writers of a key.
//
//	func TestOrders(t *testing.T) {
//		fencetest.Run(t, func(t *testing.T) fencetest.Resource { return newOrders(t) })
//	}
//
// If holders read the resource before they write it, implement [Updater] to test that a dead holder's write cannot land
// between the two. If the resource outlives its process, implement [Reopener] to test that tokens survive a restart.
// If it restricts writers, implement [Refuser] to test that an unauthorised request cannot raise the token.
//
// Test an in-memory resource with go test -race too. The race detector finds a gap of nanoseconds between the comparison
// and the write, which the test alone may miss.
package fencetest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock-go/redlock/fence"
)

// Resource is the key-value store that [Run] tests.
type Resource interface {
	// Write stores value under key with the fencing token n. Its error must match [fence.ErrStale] if a higher token was
	// seen, and [fence.ErrNumber] if n is invalid. In both cases nothing may change.
	Write(ctx context.Context, key string, n uint64, value string) error
	// Read returns the value of key, or "" if it has none. It needs no token.
	Read(ctx context.Context, key string) (string, error)
}

// Updater is a resource whose holders read, decide and write.
type Updater interface {
	Resource
	// Update reads the value of key, or "" if it has none, calls decide once, and stores the result, all as your holder of
	// the token n does. If decide fails, Update writes nothing and returns that error. Its other errors are those of Write.
	Update(ctx context.Context, key string, n uint64, decide func(old string) (string, error)) error
}

// Reopener is a resource that outlives its process.
type Reopener interface {
	Resource
	// Reopen opens the same resource again, as another process would.
	Reopen(ctx context.Context) (Resource, error)
}

// Refuser is a resource that rejects some writes regardless of their token, such as those without credentials.
type Refuser interface {
	Resource
	// Refused sends such a write, and returns the non-nil error with which it was rejected. The resource must not record
	// its token, or an unauthorised client could lock out all authorised ones.
	Refused(ctx context.Context, key string, n uint64) error
}

// Run tests a resource. Each subtest calls open for a new, empty one, which open should clean up through its t. Up to 17
// goroutines read and write the resource concurrently.
func Run(t *testing.T, open func(t *testing.T) Resource) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := open(t)
			if _, ok := r.(Updater); c.updates && !ok {
				t.Skip("the resource has no Update, so it is tested only for writes that depend on no read")
			}
			if _, ok := r.(Reopener); c.reopens && !ok {
				t.Skip("the resource has no Reopen")
			}
			if _, ok := r.(Refuser); c.refuses && !ok {
				t.Skip("the resource has no Refused")
			}

			if err := c.test(t.Context(), r); err != nil {
				t.Error(err)
			}
		})
	}
}

// conformance is one rule and its check.
type conformance struct {
	name                      string
	updates, reopens, refuses bool
	test                      func(ctx context.Context, r Resource) error
}

var cases = []conformance{
	{name: "a holder writes more than once", test: repeats},
	{name: "a later holder writes, whatever numbers were left out", test: rises},
	{name: "a late holder changes nothing", test: refuses},
	{name: "a late holder that comes back does not lower the number", test: keeps},
	{name: "keys have numbers of their own", test: separates},
	{name: "what is no number is refused", test: numbers},
	{name: "numbers up to 2^53-1 are told apart", test: wide},
	{name: "looking and writing are one step", test: oneStep},
	{name: "so they are for the first holders of a key", test: first},
	{name: "a dead holder's write does not land between a read and its write", updates: true, test: between},
	{name: "nor after a read that decides to write nothing", updates: true, test: declines},
	{name: "a holder that is overtaken after its read loses nobody's write", updates: true, test: overtaken},
	{name: "the number outlives the process", reopens: true, test: survives},
	{name: "a refused request does not raise the number", refuses: true, test: ignores},
}

// step is a write and its expected result.
type step struct {
	key   string
	n     uint64
	value string
	want  error // nil, fence.ErrStale or fence.ErrNumber
	then  string
}

// play runs steps one after the other.
func play(ctx context.Context, r Resource, steps ...step) error {
	for _, s := range steps {
		err := r.Write(ctx, s.key, s.n, s.value)
		if !errors.Is(err, s.want) {
			return fmt.Errorf("write of %q to %q with %d: got error %v, want %v", s.value, s.key, s.n, err, s.want) //nolint:errorlint // either may be nil
		}

		got, err := r.Read(ctx, s.key)
		if err != nil {
			return fmt.Errorf("read of %q: %w", s.key, err)
		}
		if got != s.then {
			return fmt.Errorf("after the write of %q to %q with %d the value is %q, want %q", s.value, s.key, s.n, got, s.then)
		}
	}
	return nil
}

func repeats(ctx context.Context, r Resource) error {
	return play(ctx, r, step{"a", 34, "one", nil, "one"}, step{"a", 34, "two", nil, "two"}, step{"a", 34, "two", nil, "two"})
}

func rises(ctx context.Context, r Resource) error {
	return play(ctx, r, step{"a", 1, "one", nil, "one"}, step{"a", 2, "two", nil, "two"}, step{"a", 1_000_000_007, "three", nil, "three"})
}

func refuses(ctx context.Context, r Resource) error {
	return play(ctx, r, step{"a", 35, "new", nil, "new"}, step{"a", 34, "late", fence.ErrStale, "new"}, step{"a", 35, "newer", nil, "newer"})
}

func keeps(ctx context.Context, r Resource) error {
	return play(ctx, r, step{"a", 35, "new", nil, "new"}, step{"a", 7, "late", fence.ErrStale, "new"},
		step{"a", 7, "late", fence.ErrStale, "new"}, step{"a", 34, "late", fence.ErrStale, "new"})
}

func separates(ctx context.Context, r Resource) error {
	return play(ctx, r, step{"a", 35, "a", nil, "a"}, step{"b", 3, "b", nil, "b"}, step{"a", 34, "late", fence.ErrStale, "a"})
}

func numbers(ctx context.Context, r Resource) error {
	return play(ctx, r, step{"a", 0, "none", fence.ErrNumber, ""}, step{"a", fence.Most + 1, "much", fence.ErrNumber, ""},
		step{"a", 1, "one", nil, "one"}, step{"a", 0, "none", fence.ErrNumber, "one"}, step{"a", fence.Most + 1, "much", fence.ErrNumber, "one"},
		step{"a", 1, "again", nil, "again"})
}

func wide(ctx context.Context, r Resource) error {
	return play(ctx, r, step{"a", 1<<32 - 1, "low", nil, "low"}, step{"a", 1 << 32, "high", nil, "high"},
		step{"a", fence.Most - 1, "one", nil, "one"}, step{"a", fence.Most, "two", nil, "two"},
		step{"a", fence.Most - 1, "late", fence.ErrStale, "two"})
}

// survives reopens the resource twice, since it might persist the first token of a key but not later ones.
func survives(ctx context.Context, r Resource) error {
	if err := play(ctx, r, step{"a", 35, "new", nil, "new"}, step{"b", 35, "b", nil, "b"}, step{"b", 36, "c", nil, "c"}); err != nil {
		return err
	}

	for _, steps := range [][]step{
		{{"a", 34, "late", fence.ErrStale, "new"}, {"b", 35, "late", fence.ErrStale, "c"}, {"a", 35, "newer", nil, "newer"}, {"a", 37, "newest", nil, "newest"}},
		{{"a", 36, "late", fence.ErrStale, "newest"}, {"b", 35, "late", fence.ErrStale, "c"}, {"a", 37, "again", nil, "again"}},
	} {
		again, err := r.(Reopener).Reopen(ctx)
		if err != nil {
			return fmt.Errorf("reopen: %w", err)
		}

		if err := play(ctx, again, steps...); err != nil {
			return fmt.Errorf("after the resource was opened again: %w", err)
		}
		if _, ok := again.(Reopener); ok {
			r = again
		}
	}
	return nil
}

func ignores(ctx context.Context, r Resource) error {
	// The refused write goes first to a new key, and then to one that has a token.
	for _, before := range [][]step{nil, {{"a", 35, "new", nil, "new"}}} {
		if err := play(ctx, r, before...); err != nil {
			return err
		}

		if r.(Refuser).Refused(ctx, "a", fence.Most) == nil {
			return errors.New("Refused returned nil: it has to send a write that is refused")
		}

		if err := play(ctx, r, step{"a", 35, "newer", nil, "newer"}); err != nil {
			return fmt.Errorf("after a request with %d that was refused: %w", uint64(fence.Most), err)
		}
	}
	return nil
}

const (
	writers = 16
	rounds  = 24

	crowd    = 2 // holders that write at once
	leastOf  = 24
	leastFor = 200 * time.Millisecond

	quick   = 1000 // rounds within leastFor are those of a resource in memory, whose gap is short
	mostFor = time.Second
)

// repeat runs a race often enough to catch a gap between comparing and writing: a minimum number of times, and also
// for a minimum time if the resource is fast and its gap therefore short.
func repeat(race func(i uint64) error) error {
	start := time.Now()
	for i := uint64(0); ; i++ {
		took := time.Since(start)
		minimumDone := i >= leastOf && took > leastFor
		needsLonger := i >= quick && took <= mostFor
		if minimumDone && !needsLonger {
			return nil
		}

		if err := race(i); err != nil {
			return err
		}
	}
}

// first lets the first holders of a key write concurrently. A resource that compares only against an existing token lets
// the older holder win.
func first(ctx context.Context, r Resource) error {
	return repeat(func(i uint64) error { return contest(ctx, r, fmt.Sprint("new-", i), 0) })
}

// contest lets holders with tokens greater than above write concurrently. The highest one's value and token must remain.
func contest(ctx context.Context, r Resource, key string, above uint64) error {
	var wg sync.WaitGroup
	var errs [crowd]error
	var ready atomic.Int32
	for w := range uint64(crowd) {
		wg.Go(func() {
			// Spin: a channel would wake the writers too far apart to hit a gap of nanoseconds.
			for ready.Add(1); ready.Load() < crowd; runtime.Gosched() {
			}
			errs[w] = r.Write(ctx, key, above+1+w, fmt.Sprintf("%012d", above+1+w))
		})
	}
	wg.Wait()

	// A lower token may have come too late, but the highest must pass.
	for w, err := range errs {
		tooLate := w != crowd-1 && errors.Is(err, fence.ErrStale)
		if err != nil && !tooLate {
			return fmt.Errorf("write to %q with %d beside lower numbers: %w", key, above+1+uint64(w), err)
		}
	}

	highest := fmt.Sprintf("%012d", above+crowd)
	switch got, err := r.Read(ctx, key); {
	case err != nil:
		return fmt.Errorf("read of %q: %w", key, err)
	case got != highest:
		return fmt.Errorf("of %d writes to %q at once that of %s is left, not the highest, %s", crowd, key, got, highest)
	}

	return play(ctx, r, step{key, above + crowd - 1, "late", fence.ErrStale, highest})
}

// oneStep lets holders write at the same time, each with a number of its own, while
// one reads: the value may only ever become that of a higher number.
func oneStep(ctx context.Context, r Resource) error {
	const key = "contended"
	var wg sync.WaitGroup
	errs := make(chan error, writers+1)
	start, stop := make(chan struct{}), make(chan struct{})

	for w := range writers {
		wg.Go(func() {
			<-start
			for i := range rounds {
				// 7 and writers have no common divisor, so each round deals out its tokens once, in a shuffled order.
				n := uint64(1 + i*writers + (w*7+i*5)%writers)
				err := r.Write(ctx, key, n, fmt.Sprintf("%012d", n))
				if err != nil && !errors.Is(err, fence.ErrStale) {
					errs <- fmt.Errorf("write with %d beside others: %w", n, err)
					return
				}
			}
		})
	}

	read := make(chan error, 1)
	go func() { read <- watch(ctx, r, key, stop) }()
	close(start)
	wg.Wait()
	close(stop)

	if err := <-read; err != nil {
		return err
	}
	select {
	case err := <-errs:
		return err
	default:
	}

	if err := play(ctx, r, step{key, 1, "late", fence.ErrStale, fmt.Sprintf("%012d", writers*rounds)}); err != nil {
		return err
	}
	return repeat(func(i uint64) error { return contest(ctx, r, key, writers*rounds+i*crowd) })
}

// watch reads until it is stopped, and reports a value that went back.
func watch(ctx context.Context, r Resource, key string, stop <-chan struct{}) error {
	last := ""
	for {
		got, err := r.Read(ctx, key)
		switch {
		case err != nil:
			return fmt.Errorf("read beside writers: %w", err)
		case got < last: // the values are padded with zeros, so they compare as their tokens do
			return fmt.Errorf("a late write came through: the value went from %s back to %s", last, got)
		}
		last = got

		select {
		case <-stop:
			return nil
		default:
		}
	}
}
