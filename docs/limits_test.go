package docs

import (
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

const day = 24 * time.Hour

// limitUnits are the units of docs/limits.md, in bytes or nanoseconds.
var limitUnits = map[string]int64{
	"": 1, "bytes": 1, "MiB": 1 << 20, "ms": int64(time.Millisecond), "s": int64(time.Second), "minute": int64(time.Minute),
	"minutes": int64(time.Minute), "hours": int64(time.Hour), "days": int64(day), "years": int64(365 * day),
}

// limitOf returns the value in a row of docs/limits.md.
func limitOf(t *testing.T, row string) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(row) + ` \| (.*?) \|`).FindStringSubmatch(page(t, "docs/limits.md"))
	require.NotNil(t, m, "docs/limits.md lacks the row %q", row)
	return m[1]
}

// amount reads a text such as "10 000" or "24 hours". step is the smallest change of it that the library must notice.
func amount(t *testing.T, text string) (n, step int64) {
	t.Helper()
	m := regexp.MustCompile(`^([\d ]*\d) ?([A-Za-z]*)$`).FindStringSubmatch(text)
	require.NotNil(t, m, "%q is no amount", text)
	require.Contains(t, limitUnits, m[2])
	n, err := strconv.ParseInt(strings.ReplaceAll(m[1], " ", ""), 10, 64)
	require.NoError(t, err)
	n *= limitUnits[m[2]]
	if limitUnits[m[2]] < int64(time.Millisecond) || m[2] == "MiB" {
		return n, 1
	}
	return n, min(int64(time.Millisecond), n/2) // not down to zero, which selects a default
}

func texts(n int64, suffix string) (all []string) {
	for i := range n {
		all = append(all, "host"+strconv.FormatInt(i, 10)+suffix)
	}
	return all
}

func text(n int64) string { return strings.Repeat("x", int(n)) }

func errOf[T any](_ T, err error) error { return err }

// tryNew creates a Locker, which connects to nothing.
func tryNew(nodes []redlock.Node, opts ...redlock.Option) error {
	l, err := redlock.New(nodes, opts...)
	if err != nil {
		return err
	}
	return l.Close()
}

func tryOption(option redlock.Option) error { return tryNew(redlocktest.NewNodes(1).Nodes(), option) }

// refusals use the value n for a row of docs/limits.md.
var refusals = map[string]func(t *testing.T, l *redlock.Locker, n int64) error{
	"name of a lock": func(t *testing.T, l *redlock.Locker, n int64) error { return errOf(l.Acquire(t.Context(), text(n))) },
	"name of a semaphore": func(t *testing.T, l *redlock.Locker, n int64) error {
		permits, _ := amount(t, strings.TrimPrefix(limitOf(t, "permits of a semaphore"), "1 to "))
		return errOf(redlock.NewSemaphore(l, text(n), int(permits)).Acquire(t.Context()))
	},
	"key prefix":                 byOption(func(n int64) redlock.Option { return redlock.WithKeyPrefix(text(n)) }),
	"label (`WithLabel`)":        byOption(func(n int64) redlock.Option { return redlock.WithLabel(text(n)) }),
	"bucket name (`WithBucket`)": byOption(func(n int64) redlock.Option { return redlock.WithBucket(text(n)) }),
	"names in a multi-lock": func(t *testing.T, l *redlock.Locker, n int64) error {
		return errOf(l.AcquireAll(t.Context(), texts(n, "")))
	},
	"permits of a semaphore": func(t *testing.T, l *redlock.Locker, n int64) error {
		return errOf(redlock.NewSemaphore(l, "s", int(n)).Acquire(t.Context()))
	},
	"TTL":                    byOption(func(n int64) redlock.Option { return redlock.WithTTL(time.Duration(n)) }),
	"max TTL":                byOption(func(n int64) redlock.Option { return redlock.WithMaxTTL(time.Duration(n)) }),
	"node timeout":           byOption(func(n int64) redlock.Option { return redlock.WithNodeTimeout(time.Duration(n)) }),
	"crash pause":            byOption(func(n int64) redlock.Option { return redlock.WithCrashPause(time.Duration(n)) }),
	"period (`WithOncePer`)": byOption(func(n int64) redlock.Option { return redlock.WithOncePer(time.Duration(n)) }),
	"list version":           byOption(func(n int64) redlock.Option { return redlock.WithListVersion(int(n)) }),
	"validity of a ticket": func(t *testing.T, l *redlock.Locker, n int64) error {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		return errOf(lease.Ticket(t.Context(), time.Duration(n)))
	},
	"time by which a tick is ahead of the servers' clocks": func(t *testing.T, l *redlock.Locker, n int64) error {
		return errOf(l.Acquire(t.Context(), "x", redlock.WithTick(time.Now().Add(time.Duration(n)))))
	},
	"age of a tick": func(t *testing.T, l *redlock.Locker, n int64) error {
		return errOf(l.Acquire(t.Context(), "x", redlock.WithTick(time.Now().Add(-time.Duration(n)))))
	},
	"nodes": func(_ *testing.T, _ *redlock.Locker, n int64) error {
		return tryNew(redlocktest.NewNodes(1).Nodes()[:n])
	},
	"sentinel addresses of one group": func(_ *testing.T, _ *redlock.Locker, n int64) error {
		return tryNew([]redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: texts(n, ".invalid:26379")})})
	},
	"seed addresses of one Cluster": func(_ *testing.T, _ *redlock.Locker, n int64) error {
		return tryNew(redlock.Cluster(&redis.ClusterOptions{Addrs: texts(n, ".invalid:6379")}, 3))
	},
	"votes on one Cluster": func(_ *testing.T, _ *redlock.Locker, n int64) error {
		return tryNew(redlock.Cluster(&redis.ClusterOptions{Addrs: texts(1, ".invalid:6379")}, int(n)))
	},
	"expiry of a mutex": func(_ *testing.T, l *redlock.Locker, n int64) error {
		return redsync.Over(l).NewMutex("x", redsync.WithExpiry(time.Duration(n))).TryLock()
	},
	"value of a mutex (`WithGenValueFunc`)": func(_ *testing.T, l *redlock.Locker, n int64) error {
		return redsync.Over(l).NewMutex("x", redsync.WithGenValueFunc(func() (string, error) { return text(n), nil })).TryLock()
	},
}

func byOption(option func(n int64) redlock.Option) func(*testing.T, *redlock.Locker, int64) error {
	return func(_ *testing.T, _ *redlock.Locker, n int64) error { return tryOption(option(n)) }
}

func TestLimitsAreAcceptedAndNothingBeyond(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler)) // package redsync logs its refusals there

	for row, use := range refusals {
		t.Run(row, func(t *testing.T) {
			value := limitOf(t, row)
			try := func(n int64) (err error) {
				synctest.Test(t, func(t *testing.T) {
					l, _ := redlocktest.NewLocker(t, 1)
					err = use(t, l, n)
				})
				return err
			}
			check := func(bound string, outwards int64) {
				n, step := amount(t, bound)
				require.NoError(t, try(n), "at %s", bound)
				require.ErrorIs(t, try(n+outwards*step), redlock.ErrConfig, "beyond %s", bound)
			}

			least, most, hasMost := strings.Cut(strings.TrimPrefix(value, "at least "), " to ")
			if least != "up" {
				check(least, -1)
			}
			if hasMost {
				check(most, +1)
			}
		})
	}
}

// These limits take too much to reach here, or refuse nothing, so the page is compared with the constant.
func TestLimitsAreTheConstantsOfTheCode(t *testing.T) {
	for row, at := range map[string]struct{ folder, name string }{
		"places in the queue of one lock":                  {".", "defaultQueueCapacity"},
		"requests that one Locker queues for one node":     {"internal/core/node", "maxQueue"},
		"reason of a failed run (`MarkFailed`)":            {".", "maxReason"},
		"runs in a job's history":                          {"internal/core/marker", "keptRuns"},
		"body of a request with a key":                     {"plugs/httplock", "defaultMaxBody"},
		"one stored response":                              {"plugs/httplock", "defaultMaxBody"},
		"masters of a Cluster that a client asks":          {"internal/core/cluster", "MaxAddrs"},
		"file with a password, certificates or a key":      {"internal/core/config", "maxFileSize"},
		"buckets of a Cluster":                             {"internal/core/cluster", "Buckets"},
		"events that wait for a slow hook":                 {"internal/core/events", "maxEvents"},
		"classes of lock names in `promredlock`":           {"promredlock", "maxClasses"},
		"length of an `Idempotency-Key`":                   {"plugs/httplock", "longestKey"},
		"all responses in a store":                         {"plugs/httplock", "DefaultLimitBytes"},
		"keys in a store":                                  {"plugs/httplock", "DefaultLimitKeys"},
		"responses that a failing store has not saved yet": {"plugs/httplock", "mostUnsaved"},
	} {
		m := regexp.MustCompile(`(?m)^(?:const |\t)` + at.name + ` += ([\d_ <]+)`).FindStringSubmatch(sources(t, at.folder))
		require.NotNil(t, m, "%s has no constant %s", at.folder, at.name)
		value, err := types.Eval(token.NewFileSet(), nil, token.NoPos, m[1])
		require.NoError(t, err)
		want, _ := constant.Int64Val(value.Value)

		got, _ := amount(t, limitOf(t, row))
		require.Equal(t, want, got, row)
	}
}

func TestLimitsHaveTheWaitersThatTheScriptLists(t *testing.T) {
	listed, _ := amount(t, limitOf(t, "waiters that `Inspect` lists"))
	require.Contains(t, page(t, "internal/core/scripts/inspect.lua"), fmt.Sprintf("'ZRANGE', KEYS[3], 0, %d,", listed-1))
}

func TestLimitsHaveTheVersionsOfGoMod(t *testing.T) {
	for row, line := range map[string]string{
		"Go": "\ngo ", "go-redis": "\tgithub.com/redis/go-redis/v9 ", "client_golang": "\tgithub.com/prometheus/client_golang ",
	} {
		require.Contains(t, page(t, "go.mod"), line+strings.TrimSuffix(limitOf(t, row), " or later")+".")
	}
}
