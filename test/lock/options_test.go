package lock_test

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// cellLock is the lock that every kind of call wants: the one permit of the semaphore "s".
const cellLock = "s#0"

// cell is one kind of call with one option, on nodes of its own.
type cell struct {
	*testing.T
	mems     []*memnode.Node
	l, other *redlock.Locker
	log      bytes.Buffer
	kind     string
	opts     []redlock.LockOption
	origin   []redlock.LockOption // of the outer lease, or of the ticket's
}

// call makes the call under ctx.
func (c *cell) call(ctx context.Context, more ...redlock.LockOption) (*redlock.Lease, error) {
	opts := slices.Concat(c.opts, more)
	switch c.kind {
	case "Acquire":
		return c.l.Acquire(ctx, cellLock, opts...)
	case "TryAcquire":
		return c.l.TryAcquire(ctx, cellLock, opts...)
	case "AcquireAll":
		return c.l.AcquireAll(ctx, []string{cellLock, "t"}, opts...)
	case "AcquireShared":
		return c.l.AcquireShared(ctx, cellLock, opts...)
	case "Semaphore":
		return redlock.NewSemaphore(c.l, "s", 1).Acquire(ctx, opts...)
	}
	if outer, ok := redlock.FromContext(ctx); ok {
		return c.l.Acquire(outer.Context(), cellLock, opts...)
	}
	first, err := c.l.Acquire(ctx, cellLock, c.origin...)
	require.NoError(c, err)
	if c.kind == "nested" {
		c.Cleanup(func() { _ = first.Release(ctx) })
		return c.l.Acquire(first.Context(), cellLock, append(opts, redlock.WithReentry())...)
	}
	ticket, err := first.Ticket(ctx, time.Minute)
	require.NoError(c, err)
	return c.l.Redeem(ctx, ticket, opts...)
}

// lease makes the call, which has to succeed.
func (c *cell) lease() *redlock.Lease {
	lease, err := c.call(c.Context())
	require.NoError(c, err)
	c.Cleanup(func() { _ = lease.Release(c.Context()) })
	synctest.Wait()
	return lease
}

// behindAHolder makes the call while another process holds the lock, and gives up after a minute.
func (c *cell) behindAHolder(meanwhile func(holder *redlock.Lease)) (waited time.Duration) {
	holder, err := c.other.Acquire(c.Context(), cellLock)
	require.NoError(c, err)
	meanwhile(holder)
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	_, err = c.call(ctx)
	require.Error(c, err)
	_ = holder.Release(c.Context())
	return time.Since(began)
}

func (c *cell) hasKey(prefix string) bool {
	return slices.Contains(c.mems[0].Keys(), prefix+"lock:"+cellLock)
}

func (c *cell) endsWithin(d time.Duration) bool {
	lease := c.lease()
	time.Sleep(d)
	return lease.Err() != nil
}

func (c *cell) isRecorded() bool { c.lease(); return c.hasKey(backend.HistoryPrefix) }

// effect is an option, and how to see that it has applied.
type effect struct {
	option func() redlock.LockOption
	shows  func(c *cell) bool
}

func fixed(option redlock.LockOption) func() redlock.LockOption {
	return func() redlock.LockOption { return option }
}

var backoffCalls atomic.Int32

var effects = map[string]effect{
	"WithTTL":        {fixed(redlock.WithTTL(time.Second)), func(c *cell) bool { return time.Until(c.lease().Until()) < time.Second }},
	"WithoutRenewal": {redlock.WithoutRenewal, func(c *cell) bool { return c.endsWithin(time.Minute) }},
	"WithLabel":      {fixed(redlock.WithLabel("host 1")), func(c *cell) bool { c.lease(); return c.hasKey(backend.LabelKey("")) }},
	"WithBucket":     {fixed(redlock.WithBucket("b")), func(c *cell) bool { return locktest.RoutingKeyOf(c.lease()) == "b" }},
	"WithFencing":    {redlock.WithFencing, func(c *cell) bool { return c.lease().Fence() > 0 }},
	"WithMaxHold":    {fixed(redlock.WithMaxHold(time.Second)), func(c *cell) bool { return c.endsWithin(2 * time.Second) }},
	"WithMinHold": {fixed(redlock.WithMinHold(5 * time.Second)), func(c *cell) bool {
		require.NoError(c, c.lease().Release(c.Context()))
		_, err := c.other.TryAcquire(c.Context(), cellLock)
		return err != nil
	}},
	"WithWait": {fixed(redlock.WithWait(3 * time.Second)), func(c *cell) bool {
		return c.behindAHolder(func(*redlock.Lease) {}).Round(time.Second) == 3*time.Second
	}},
	"WithBackoff": {fixed(redlock.WithBackoff(func(int) time.Duration { backoffCalls.Add(1); return time.Second })), func(c *cell) bool {
		before := backoffCalls.Load()
		c.behindAHolder(func(*redlock.Lease) {})
		return backoffCalls.Load() > before
	}},
	"WithFair": {redlock.WithFair, func(c *cell) bool {
		locktest.EnqueueDeadWaiterFor(c.T, c.other, cellLock, "dead.1w", 1)
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		lease, err := c.call(ctx)
		return err != nil || lease.Release(ctx) != nil // it does not pass the waiter, although the lock is free
	}},
	"WithAsking": {redlock.WithAsking, func(c *cell) bool {
		var wanted <-chan struct{}
		c.behindAHolder(func(holder *redlock.Lease) { wanted = holder.Wanted() })
		select {
		case <-wanted:
			return true
		default:
			return false
		}
	}},
	"WithReentry": {redlock.WithReentry, func(c *cell) bool {
		outer := c.lease()
		inner, err := c.call(outer.Context())
		return err == nil && inner.Release(c.Context()) == nil
	}},
	"WithCrashPause": {fixed(redlock.WithCrashPause(time.Minute)), func(c *cell) bool { c.lease(); return c.hasKey(backend.CrashPrefix) }},
	"WithOncePer":    {fixed(redlock.WithOncePer(time.Hour)), (*cell).isRecorded},
	"WithTick":       {func() redlock.LockOption { return redlock.WithTick(time.Now()) }, (*cell).isRecorded},
	"WithSchedule":   {fixed(redlock.WithSchedule(every(time.Hour))), (*cell).isRecorded},
	"WithRerun":      {redlock.WithRerun, func(c *cell) bool { run, _ := c.lease().Record(); return run.Rerun }},
}

// inCell runs a test in a new cell. The option is given to the call, to the Locker, or to nobody.
func inCell(t *testing.T, kind, option, to string, test func(c *cell)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cell{T: t, mems: locktest.InitialisedNodes(t, 3), kind: kind}
		opts := []redlock.LockOption{effects[option].option()}
		if option == "WithRerun" {
			opts = append(opts, redlock.WithOncePer(time.Hour))
		}
		defaults := []redlock.Option{redlock.WithLogger(slog.New(slog.NewTextHandler(&c.log, nil)))}
		switch to {
		case "call":
			c.opts = opts
		case "Locker":
			for _, opt := range opts {
				defaults = append(defaults, opt)
			}
		}
		c.l, c.other = locktest.OverMem(t, c.mems, defaults...), locktest.OverMem(t, c.mems)
		test(c)
	})
}

func tryCell(t *testing.T, kind, option, use string) {
	shows := effects[option].shows
	succeeds := func(c *cell) { c.lease(); require.Empty(c, c.log.String()) }
	isRefused := func(c *cell) { _, err := c.call(c.Context()); require.ErrorIs(c, err, redlock.ErrConfig) }
	switch use {
	case "applies":
		inCell(t, kind, option, "call", func(c *cell) { require.True(c, shows(c)); require.Empty(c, c.log.String()) })
		inCell(t, kind, option, "nobody", func(c *cell) { require.False(c, shows(c), "without the option") })
	case "refused":
		inCell(t, kind, option, "call", isRefused)
		inCell(t, kind, option, "Locker", isRefused)
	case "not own":
		inCell(t, kind, option, "call", isRefused)
		if kind != "Redeem" { // whose giver would have the default, too
			inCell(t, kind, option, "Locker", succeeds)
		}
	case "carried":
		inCell(t, kind, option, "call", isRefused)
		inCell(t, kind, option, "call", func(c *cell) { c.origin = c.opts; succeeds(c) })
	case "warns":
		inCell(t, kind, option, "call", func(c *cell) { c.lease(); require.Contains(c, c.log.String(), option) })
		inCell(t, kind, option, "Locker", succeeds)
	case "no wait":
		inCell(t, kind, option, "call", succeeds)
	default:
		t.Fatalf("%q is no use of an option", use)
	}
}

// Every cell of the manual's table is tried, and every LockOption has a row there.
func TestEveryCellOfTheTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Calls and options\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var rows [][]string
	for line := range strings.Lines(section) {
		if strings.HasPrefix(line, "| ") {
			rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
		}
	}
	options := []string{"WithRenewal"} // which shares the row of WithoutRenewal
	for _, row := range rows[1:] {
		option := strings.Trim(row[0], "`")
		options = append(options, option)
		for i, kind := range rows[0][1:] {
			t.Run(option+"/"+kind, func(t *testing.T) { tryCell(t, kind, option, row[i+1]) })
		}
	}
	require.ElementsMatch(t, exportedLockOptions(t), options)
}

func exportedLockOptions(t *testing.T) (names []string) {
	files, err := filepath.Glob("../../*.go")
	require.NoError(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range regexp.MustCompile(`(?m)^func (With\w+)\(.*\) LockOption`).FindAllSubmatch(source, -1) {
			names = append(names, string(m[1]))
		}
	}
	return names
}

// A caller that wants one permit asks one holder.
func TestAskingASemaphoreAsksOneHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var asked atomic.Int32
		holders := redlock.NewSemaphore(locktest.OverMem(t, mems), "imports", 8)
		for range 8 {
			go func() {
				_ = holders.Do(t.Context(), func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					select {
					case <-lease.Wanted():
						asked.Add(1)
					case <-ctx.Done():
					}
					return nil
				})
			}()
		}
		time.Sleep(time.Second)
		require.NoError(t, redlock.NewSemaphore(locktest.OverMem(t, mems), "imports", 8).Do(t.Context(), func(context.Context) error { return nil }, redlock.WithAsking()))
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, asked.Load())
	})
}

// The asking ends with the call, also if the caller recovers from a panic of its Backoff.
func TestAskingEndsWithAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		holder, err := locktest.OverMem(t, mems).Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Panics(t, func() {
			_, _ = locktest.OverMem(t, mems).Acquire(t.Context(), "x", redlock.WithAsking(), redlock.WithBackoff(func(int) time.Duration { panic("!") }))
		})
		time.Sleep(time.Minute)
		require.NotContains(t, mems[0].Keys(), backend.AskPrefix+"lock:x")
		require.NoError(t, holder.Release(t.Context()))
	})
}
