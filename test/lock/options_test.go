package lock_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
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
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
)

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
		return c.l.Acquire(ctx, hot, opts...)
	case "TryAcquire":
		return c.l.TryAcquire(ctx, hot, opts...)
	case "AcquireAll":
		return c.l.AcquireAll(ctx, []string{hot, "t"}, opts...)
	case "AcquireShared":
		return c.l.AcquireShared(ctx, hot, opts...)
	case "Semaphore":
		return redlock.NewSemaphore(c.l, "s", 1).Acquire(ctx, opts...)
	}

	// What remains is a nested call or a Redeem, and both need a lease to begin with.
	if outer, ok := redlock.FromContext(ctx); ok {
		return c.l.Acquire(outer.Context(), hot, opts...)
	}
	first, err := c.l.Acquire(ctx, hot, c.origin...)
	require.NoError(c, err)
	if c.kind == "nested" {
		c.Cleanup(func() { _ = first.Release(ctx) })
		return c.l.Acquire(first.Context(), hot, append(opts, redlock.WithReentry())...)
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
	holder, err := c.other.Acquire(c.Context(), hot)
	require.NoError(c, err)
	meanwhile(holder)
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	_, err = c.call(ctx)
	require.ErrorIs(c, err, redlock.ErrHeld)
	_ = holder.Release(c.Context())
	return time.Since(began)
}

func (c *cell) hasKey(prefix string) bool {
	return slices.Contains(c.mems[0].Keys(), prefix+"lock:"+hot)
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
	"WithBucket":     {fixed(redlock.WithBucket("b")), func(c *cell) bool { return locktest.BucketOf(c.lease()) == "b" }},
	"WithFencing":    {redlock.WithFencing, func(c *cell) bool { return c.lease().Fence() > 0 }},
	"WithMaxHold":    {fixed(redlock.WithMaxHold(time.Second)), func(c *cell) bool { return c.endsWithin(2 * time.Second) }},
	"WithMinHold": {fixed(redlock.WithMinHold(5 * time.Second)), func(c *cell) bool {
		require.NoError(c, c.lease().Release(c.Context()))
		_, err := c.other.TryAcquire(c.Context(), hot)
		return err != nil
	}},
	"WithWait": {fixed(redlock.WithWait(3 * time.Second)), func(c *cell) bool {
		return c.behindAHolder(func(*redlock.Lease) {}).Round(time.Second) == 3*time.Second
	}},
	"WithHolderWait": {fixed(redlock.WithHolderWait(3 * time.Second)), func(c *cell) bool {
		return c.behindAHolder(func(*redlock.Lease) {}).Round(time.Second) == 3*time.Second
	}},
	"WithBackoff": {fixed(redlock.WithBackoff(func(int) time.Duration { backoffCalls.Add(1); return time.Second })), func(c *cell) bool {
		before := backoffCalls.Load()
		c.behindAHolder(func(*redlock.Lease) {})
		return backoffCalls.Load() > before
	}},
	"WithQuorumWait": {fixed(redlock.WithQuorumWait(time.Minute)), func(c *cell) bool {
		lease := c.lease()
		memNodes(c.mems).Hang()
		defer c.log.Reset()   // it has the outage
		defer synctest.Wait() // the log tells of its end after the call has returned
		resume := time.AfterFunc(time.Second, memNodes(c.mems).Resume)
		defer resume.Stop()
		defer memNodes(c.mems).Resume()
		return lease.Extend(c.Context(), time.Second) == nil
	}},
	"WithFair": {redlock.WithFair, func(c *cell) bool {
		locktest.EnqueueDeadWaiterFor(c.T, c.other, hot, "dead.1w", 1)
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		lease, err := c.call(ctx)
		return err != nil || lease.Release(ctx) != nil // it does not pass the waiter, although the lock is free
	}},
	"WithAsking": {redlock.WithAsking, func(c *cell) bool {
		var wanted <-chan struct{}
		c.behindAHolder(func(holder *redlock.Lease) { wanted = holder.Wanted() })
		return isClosed(wanted)
	}},
	"WithStandby": {redlock.WithStandby, func(c *cell) bool {
		c.behindAHolder(func(*redlock.Lease) {})
		return len(c.l.Blocked()) == 0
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
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		c := &cell{T: t, mems: w.mems, kind: kind}
		opts := []redlock.LockOption{effects[option].option()}
		if option == "WithRerun" {
			opts = append(opts, redlock.WithOncePer(time.Hour))
		}
		defaults := []redlock.Option{logTo(&c.log)}
		if option == "WithStandby" {
			defaults = append(defaults, redlock.WithHooks(redlock.Hooks{}))
		}
		switch to {
		case "call":
			c.opts = opts
		case "Locker":
			for _, opt := range opts {
				defaults = append(defaults, opt)
			}
		}
		c.l, c.other = w.locker(defaults...), w.locker()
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
	case "skipped":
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

// manualsCalls are the kinds of call, by their names in the manual.
var manualsCalls = map[string]string{
	"`Acquire`": "Acquire", "`TryAcquire`": "TryAcquire", "a nested call": "nested", "`AcquireAll`": "AcquireAll",
	"`AcquireShared`": "AcquireShared", "a semaphore": "Semaphore", "`Redeem`": "Redeem",
}

// manualsUses are the cases of tryCell, by the words with which the manual describes them.
var manualsUses = map[string]string{
	"Error, even if the option is a default of the Locker.": "refused",
	"Error. A default of the Locker is ignored.":            "skipped",
	"Error, unless the":                      "carried",
	"Ignored, with a warning in the log.":    "warns",
	"Ignored, since the call does not wait.": "no wait",
}

// The manual lists the options that do not apply to a call. Every pair of a call and an option is tried.
func TestLockOptions_ApplyAsTheManualsTableSays(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Calls and options\n")
	section, _, _ = strings.Cut(section, "\n## ")

	// listed has the use of each pair of a call and an option that the table names.
	listed := make(map[[2]string]string)
	for _, row := range regexp.MustCompile("(?m)^\\| (.*) \\| (`With.*) \\| (.*) \\|$").FindAllStringSubmatch(section, -1) {
		require.Contains(t, manualsCalls, row[1])
		use := row[3]
		for words, known := range manualsUses {
			if strings.HasPrefix(row[3], words) {
				use = known
			}
		}
		for option := range strings.SplitSeq(strings.ReplaceAll(row[2], "`", ""), ", ") {
			require.Contains(t, effects, option)
			listed[[2]string{manualsCalls[row[1]], option}] = use
		}
	}

	options := []string{"WithRenewal"} // which is treated as WithoutRenewal is
	for option := range effects {
		options = append(options, option)
		for _, kind := range manualsCalls {
			t.Run(option+"/"+kind, func(t *testing.T) { tryCell(t, kind, option, cmp.Or(listed[[2]string{kind, option}], "applies")) })
		}
	}

	require.ElementsMatch(t, exportedLockOptions(t), options)
}

func TestP02_Acquire_RefusesBadNamesBeforeAnyIO(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, before := w.spy(), time.Now()

		for rule, names := range map[string][]string{
			"must not be empty":  {""},
			"at most 4096 bytes": {strings.Repeat("x", 4097)},
			"shorten it":         {strings.Repeat("y", 64<<10)},
			"control characters": {"a\nb", "a\x00b", "a\u0085b", "a\x7fb"},
			"UTF-8":              {"\xff", "a\xffb", "a\xe2\x82"},
		} {
			for _, name := range names {
				ctx := t.Context()
				errs := []error{
					errOf(l.Acquire(ctx, name)), errOf(l.TryAcquire(ctx, name)), l.Do(ctx, name, nil),
					errOf(l.AcquireShared(ctx, name)), errOf(l.AcquireAll(ctx, []string{"a", name})),
				}
				if diag.IsText(name) { // package redsync can lock the others
					errs = append(errs, errOf(l.Inspect(ctx, name)), l.Break(ctx, name, "token"))
				}

				for _, err := range errs {
					require.Equal(t, "name", requireConfig(t, err, "name", rule).What)
					require.Less(t, len(err.Error()), 300, "the error does not repeat what is too long")
				}
			}
		}

		require.Empty(t, l.sent)
		require.Equal(t, before, time.Now())

		for _, name := range []string{"a", strings.Repeat("x", 4096), "x{b}y", "{}", "{{q}}", "é", "日本語", "a b", "*", "%s", `"`, ":"} {
			require.NoError(t, acquire(t, l, name).Release(t.Context()), "%q", name)
		}
	})
}

// New refuses them too.
func TestP02_Acquire_RefusesBadOptionsBeforeAnyIO(t *testing.T) {
	type options = []redlock.Option
	const ms = time.Millisecond
	for _, c := range []struct {
		what, says string // what is ConfigError.What of a call
		bad        options
	}{
		{"TTL", "at least 10ms", options{redlock.WithTTL(9 * ms), redlock.WithTTL(999 * time.Microsecond), redlock.WithTTL(0), redlock.WithTTL(-1), redlock.WithTTL(-time.Second)}},
		{"TTL", "at most ten years", options{redlock.WithTTL(87600*time.Hour + 1), redlock.WithTTL(math.MaxInt64)}},
		{"wait", "wait", options{redlock.WithWait(-1), redlock.WithWait(-2), redlock.WithWait(-time.Hour)}},
		{"holder wait", "not be negative", options{redlock.WithHolderWait(-1)}},
		{"backoff", "backoff", options{redlock.WithBackoff(nil), redlock.WithBackoff(redlock.FullJitter(0, -1)), redlock.WithBackoff(redlock.FullJitter(-1, 1)), redlock.WithBackoff(redlock.FullJitter(1, 0))}},
		{"max hold", "max hold", options{redlock.WithMaxHold(0)}},
		{"min hold", "min hold", options{redlock.WithMinHold(time.Minute)}},
		{"label", "label", options{redlock.WithLabel(strings.Repeat("x", 513)), redlock.WithLabel("a\nb"), redlock.WithLabel("a\x07")}},
		{"", "max TTL", options{redlock.WithMaxTTL(-1), redlock.WithMaxTTL(math.MaxInt64)}},
		{"", "node timeout", options{redlock.WithNodeTimeout(-1), redlock.WithNodeTimeout(time.Hour)}},
		{"", "drift", options{redlock.WithDrift(redlock.Drift{}), redlock.WithDrift(redlock.Drift{Rate: math.NaN()}), redlock.WithDrift(redlock.Drift{Rate: -1}), redlock.WithDrift(redlock.Drift{Rate: 1})}},
		{"", "allowance for clock drift", options{redlock.WithDrift(redlock.Drift{Fixed: time.Hour})}},
		{"", "key prefix", options{redlock.WithKeyPrefix("a\nb"), redlock.WithKeyPrefix(strings.Repeat("x", 200))}},
	} {
		for i, opt := range c.bad {
			inCase(t, fmt.Sprint(c.says, " ", i), setup{}, func(t *testing.T, w *world) {
				requireConfig(t, errOf(redlock.New(w.list(), opt)), c.says)
				if opt, ok := opt.(redlock.LockOption); ok {
					l, before := w.spy(), time.Now()
					require.Equal(t, c.what, requireConfig(t, errOf(l.Acquire(t.Context(), "x", opt)), c.says).What)
					require.Equal(t, before, time.Now())
					require.Empty(t, l.sent)
				}
			})
		}
	}

	// Each of these two is valid alone, but the drift would use up the whole TTL.
	requireConfig(t, errOf(redlock.New(redlocktest.NewNodes(1).Nodes(), redlock.WithTTL(10*ms), redlock.WithDrift(redlock.Drift{Fixed: 10 * ms}))))
}

// A lock key among the lock's own keys could be overwritten by another lock's
// label, and then two would hold it.
func TestTryAcquire_RefusesNamesAmongInternalKeys(t *testing.T) {
	for prefix, name := range map[string]string{"": "redlock:l:x", "red": "lock:b:x", "redlock:": "x"} {
		l := locktest.OverMem(t, locktest.MemNodes(1), redlock.WithKeyPrefix(prefix))
		requireError(t, errOf(l.TryAcquire(t.Context(), name)), redlock.ErrConfig, "redlock:")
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
			requireConfig(t, errOf(redlock.New(nodes)))
		})
	}

	for _, url := range []string{
		"", " ", "http://h", "redis://", "redis://h:0", "redis://h:99999", "redis://h:x", "redis://h/x", "redis://h/-1", "h:6379:1",
		"redis://h:6379?what=1", "redis://h\n:6379",
	} {
		require.ErrorIs(t, errOf(redlock.ParseNodes(url)), redlock.ErrConfig, "%q", url)
	}
	require.ErrorIs(t, errOf(redlock.ParseNodes()), redlock.ErrConfig)
}
