package lock_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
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

// Every cell of the manual's table is tried, and every LockOption has a row there.
func TestLockOptions_ApplyAsTheManualsTableSays(t *testing.T) {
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

func TestP02_Acquire_RefusesBadNamesBeforeAnyIO(t *testing.T) {
	for what, c := range map[string]struct{ name, rule string }{
		"empty":             {"", "must not be empty"},
		"over-long":         {strings.Repeat("x", 513), "at most 512 bytes"},
		"a newline":         {"a\nb", "control characters"},
		"a null byte":       {"a\x00b", "control characters"},
		"a C1 control":      {"a\u0085b", "control characters"},
		"delete":            {"a\x7fb", "control characters"},
		"bytes, not UTF-8":  {"a\xffb", "UTF-8"},
		"half a character":  {"a\xe2\x82", "UTF-8"},
		"64 KiB of letters": {strings.Repeat("y", 64<<10), "shorten it"},
	} {
		t.Run(what, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				c2 := w.client()
				_, err := c2.Acquire(t.Context(), c.name)
				configError(t, err, "name", c.rule)
				require.Less(t, len(err.Error()), 300, "the error does not repeat what is too long")
				_, err = c2.TryAcquire(t.Context(), c.name)
				configError(t, err)
				configError(t, c2.Do(t.Context(), c.name, nil))
				_, err = c2.Inspect(t.Context(), c.name)
				configError(t, err)
				configError(t, c2.Break(t.Context(), c.name, "token"))
				require.Empty(t, c2.sent, "nothing was sent")
			})
		})
	}
	virtual(t, 3, func(t *testing.T, w *scene) {
		for _, name := range []string{"a", strings.Repeat("x", 512), "x{b}y", "{}", "{{q}}", "é", "日本語", "a b", "*", "%s", `"`, ":"} {
			require.NoError(t, w.client().held(name).Release(t.Context()), "%q", name)
		}
	})
}

func TestP02_Acquire_RefusesBadOptionsBeforeAnyIO(t *testing.T) {
	many := func(n int) []redlock.Node { return redlocktest.NewNodes(n).Nodes() }
	for what, c := range map[string]struct {
		opt  redlock.Option
		rule string
	}{
		"a TTL below the minimum":   {redlock.WithTTL(9 * time.Millisecond), "at least 10ms"},
		"a TTL of zero":             {redlock.WithTTL(0), "at least 10ms"},
		"a TTL below zero":          {redlock.WithTTL(-time.Second), "at least 10ms"},
		"a TTL above the max":       {redlock.WithTTL(10*time.Second + 1), "at most the max TTL"},
		"a TTL beyond all":          {redlock.WithTTL(math.MaxInt64), "at most the max TTL"},
		"a max TTL below zero":      {redlock.WithMaxTTL(-1), "max TTL"},
		"a max TTL beyond all":      {redlock.WithMaxTTL(math.MaxInt64), "max TTL"},
		"a node timeout below zero": {redlock.WithNodeTimeout(-1), "node timeout"},
		"a node timeout too long":   {redlock.WithNodeTimeout(time.Hour), "node timeout"},
		"no drift at all":           {redlock.WithDrift(redlock.Drift{}), "drift"},
		"a drift of NaN":            {redlock.WithDrift(redlock.Drift{Rate: math.NaN()}), "drift"},
		"a drift that eats all":     {redlock.WithDrift(redlock.Drift{Fixed: time.Hour}), "allowance for clock drift"},
		"a drift below zero":        {redlock.WithDrift(redlock.Drift{Rate: -1}), "drift"},
		"a wait below zero":         {redlock.WithWait(-1), "wait"},
		"no back-off":               {redlock.WithBackoff(nil), "backoff"},
		"a max hold of zero":        {redlock.WithMaxHold(0), "max hold"},
		"a min hold above the TTL":  {redlock.WithMinHold(time.Minute), "min hold"},
		"a label too long":          {redlock.WithLabel(strings.Repeat("x", 513)), "label"},
		"a label with a newline":    {redlock.WithLabel("a\nb"), "label"},
		"a prefix with a newline":   {redlock.WithKeyPrefix("a\nb"), "key prefix"},
		"a prefix too long":         {redlock.WithKeyPrefix(strings.Repeat("x", 200)), "key prefix"},
	} {
		t.Run(what, func(t *testing.T) {
			_, err := redlock.New(many(3), c.opt)
			configError(t, err, c.rule)
			lo, ok := c.opt.(redlock.LockOption)
			if !ok {
				return
			}
			virtual(t, 3, func(t *testing.T, w *scene) { // the same, of a single call
				if what == "a max TTL below the TTL" {
					return
				}
				cl := w.client()
				_, err := cl.Acquire(t.Context(), "x", lo)
				configError(t, err, c.rule)
				require.Empty(t, cl.sent)
			})
		})
	}
}

func TestP02_BadArgumentsBeforeAnyIO(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		for i := range 3 {
			nodes.At(i).Hang() // I/O would not come back
		}
		for _, c := range []struct {
			what string
			name string
			opt  redlock.LockOption
		}{
			{"name", "", redlock.WithTTL(time.Second)},
			{"name", strings.Repeat("x", 513), redlock.WithTTL(time.Second)},
			{"name", "a\x00b", redlock.WithTTL(time.Second)},
			{"name", "a\nb", redlock.WithTTL(time.Second)},
			{"name", "\xff", redlock.WithTTL(time.Second)},
			{"TTL", "x", redlock.WithTTL(0)},
			{"TTL", "x", redlock.WithTTL(-time.Second)},
			{"TTL", "x", redlock.WithTTL(999 * time.Microsecond)},
			{"TTL", "x", redlock.WithTTL(9 * time.Millisecond)},
			{"TTL", "x", redlock.WithTTL(11 * time.Second)},
			{"TTL", "x", redlock.WithTTL(1<<63 - 1)},
			{"wait", "x", redlock.WithWait(-2)},
			{"max hold", "x", redlock.WithMaxHold(0)},
			{"min hold", "x", redlock.WithMinHold(time.Minute)},
			{"label", "x", redlock.WithLabel("a\x07")},
			{"backoff", "x", redlock.WithBackoff(nil)},
		} {
			before := time.Now()
			_, err := l.Acquire(t.Context(), c.name, c.opt)
			conf, ok := errors.AsType[*redlock.ConfigError](err)
			require.True(t, ok, "%s: %v", c.what, err)
			require.Equal(t, c.what, conf.What)
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.Equal(t, before, time.Now(), "took time")
		}
	})
}

func TestFullJitterWantsBothTimes(t *testing.T) {
	for _, b := range []redlock.Backoff{redlock.FullJitter(0, -1), redlock.FullJitter(-1, 1), redlock.FullJitter(1, 0)} {
		_, err := redlock.New([]redlock.Node{redlock.NodeOver(locktest.MemNodes(1)[0].Dialer())}, redlock.WithBackoff(b))
		require.ErrorIs(t, err, redlock.ErrConfig)
	}
}

// A lock key among the lock's own keys could be overwritten by another lock's
// label, and then two would hold it.
func TestTryAcquire_RefusesNamesAmongInternalKeys(t *testing.T) {
	for prefix, name := range map[string]string{"": "redlock:l:x", "red": "lock:b:x", "redlock:": "x"} {
		l := locktest.OverMem(t, locktest.MemNodes(1), redlock.WithKeyPrefix(prefix))
		_, err := l.TryAcquire(t.Context(), name)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "redlock:")
	}
}

func TestNew_RefusesBadNodes(t *testing.T) {
	master := func(addr string) redlock.Node { return redlock.Master(&redis.Options{Addr: addr}) }
	for what, nodes := range map[string][]redlock.Node{
		"none":            nil,
		"a zero value":    {{}},
		"the same twice":  {master("127.0.0.1:1"), master("127.0.0.1:2"), master("127.0.0.1:1")},
		"nil options":     {redlock.Master(nil)},
		"a nil client":    {redlock.Client(nil)},
		"two in Database": {redlock.Master(&redis.Options{Addr: "127.0.0.1:1", DB: 1}), redlock.Master(&redis.Options{Addr: "127.0.0.1:1", DB: 2})},
	} {
		t.Run(what, func(t *testing.T) {
			_, err := redlock.New(nodes)
			configError(t, err)
		})
	}
	for _, url := range []string{
		"", " ", "http://h", "redis://", "redis://h:0", "redis://h:99999", "redis://h:x", "redis://h/x", "redis://h/-1", "h:6379:1",
		"redis://h:6379?what=1", "redis://h\n:6379",
	} {
		_, err := redlock.ParseNodes(url)
		require.ErrorIs(t, err, redlock.ErrConfig, "%q", url)
	}
	_, err := redlock.ParseNodes()
	require.ErrorIs(t, err, redlock.ErrConfig)
}
