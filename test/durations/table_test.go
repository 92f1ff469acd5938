package durations

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/plugs/gocronlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

var table = []row{
	{"redlock.WithMaxTTL", seal.MinTTL, clock.Longest, true, maxTTL},
	{"redlock.WithNodeTimeout", time.Millisecond, time.Minute, true, ofLocker(redlock.WithNodeTimeout)},
	{"redlock.Drift", 0, ttl / 2, false, ofLocker(func(d time.Duration) redlock.Option { return redlock.WithDrift(redlock.Drift{Rate: 0.01, Fixed: d}) })},
	{"redlock.WithTTL", seal.MinTTL, clock.Longest, false, ofCall(redlock.WithTTL)},
	{"redlock.WithMinHold", 0, ttl, false, ofCall(redlock.WithMinHold)},
	{"redlock.WithOncePer", time.Second, 366 * day, false, ofCall(redlock.WithOncePer)},
	{"redlock.WithCrashPause", 1, day, false, ofCall(redlock.WithCrashPause)},
	{"redlock.WithMaxHold", 1, most, false, maxHold},
	{"redlock.WithWait", 0, most, false, wait},
	{"redlock.WithHolderWait", 0, most, false, holderWait},
	{"redlock.WithQuorumWait", 0, most, false, quorumWait},
	{"redlock.Backoff", least, most, false, func(w world, d time.Duration) error { return backOff(w, func(int) time.Duration { return d }) }},
	{"redlock.FullJitter", 1, most, false, func(w world, d time.Duration) error { return backOff(w, redlock.FullJitter(d, d)) }},
	{"redlock.Lease.Extend", seal.MinTTL, clock.Longest, false, func(w world, d time.Duration) error { return w.acquire("x").Extend(w.Context(), d) }},
	{"redlock.Lease.Ticket", 1, day, false, func(w world, d time.Duration) error { return errorOf(w.acquire("x").Ticket(w.Context(), d)) }},
	{"redlock.Locker.Seal", least, most, false, sealWait},
	{"a tick", -366 * day, 5 * time.Minute, false, ofCall(func(d time.Duration) redlock.LockOption { return redlock.WithTick(time.Now().Add(d)) })},
	{"a schedule", least, most, false, ofCall(func(d time.Duration) redlock.LockOption { return redlock.WithSchedule(twoTicks{time.Now(), d}) })},
	{"a leader's term", 1, most, false, term},

	{"REDLOCK_TTL", seal.MinTTL, clock.Longest, false, ofVariable("REDLOCK_TTL")},
	{"REDLOCK_MAX_TTL", seal.MinTTL, clock.Longest, true, ofVariable("REDLOCK_MAX_TTL")},
	{"REDLOCK_NODE_TIMEOUT", time.Millisecond, time.Minute, true, ofVariable("REDLOCK_NODE_TIMEOUT")},

	{"a ticket", least, most, false, inTicket},
	{"a run record", least, most, false, inRecord},
	{"a seal", least, most, false, inSeal},

	{"redsync.WithExpiry", seal.MinTTL, most, false, expiry},
	{"redsync.WithRetryDelay redsync.DelayFunc", least, most, false, retryDelay},
	{"the factors of redsync", least, most, false, factors},

	{"redlocktest.Node.Put", least, most, false, foreignKey},
	{"redlocktest.Node.Delay", least, most, false, func(w world, d time.Duration) error {
		w.nodes.At(0).Delay(d)
		return w.l.Do(w.aMinute(), "x", nothing)
	}},
	{"redlocktest.Node.SkewClock", least, most, false, skew},

	{"httplock.NewMemory httplock.NewMemoryWithLimits", least, most, false, memory},
	{"cronlock.Job", 1, ttl, false, cronSpread},
	{"gocronlock.NewLocker", 1, ttl, false, func(w world, d time.Duration) error {
		return errorOf(gocronlock.NewLocker(w.l, d).Lock(w.Context(), "x"))
	}},
}

// onAServer are the declarations that TestExtremeDurationsOnAServer covers.
const onAServer = "redisanswers.New redisanswers.NewWithLimits"

// These need a real server, and so real time.
func TestExtremeDurationsOnAServer(t *testing.T) {
	servers := redistest.Start(t, 1, redisproc.Options{})
	admin, l := redistest.Admin(t, servers[0]), locktest.OverServers(t, servers)
	require.NoError(t, l.InitForce(t.Context()))
	for _, d := range extremes {
		if d > 0 && d < time.Minute {
			continue // the keys might expire before they are read
		}
		answers := redisanswers.New(admin, d)
		require.NoError(t, answers.Put(t.Context(), d.String(), &httplock.Answer{Status: http.StatusOK}), d)
		kept, err := answers.Get(t.Context(), d.String())
		require.NoError(t, err, d)
		require.NotNil(t, kept, d)

		if ms := int64(d / 2); ms > 0 { // Redis takes far more than a Duration holds
			require.NoError(t, admin.Do(t.Context(), "set", "lock:x", "other", "px", ms).Err())
			var held *redlock.QuorumError
			require.ErrorAs(t, errorOf(l.TryAcquire(t.Context(), "x")), &held)
			require.Equal(t, clock.Horizon, held.RetryAfter)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func ofCall(option func(time.Duration) redlock.LockOption) func(world, time.Duration) error {
	return func(w world, d time.Duration) error { return w.l.Do(w.aMinute(), "x", nothing, option(d)) }
}

func ofLocker(option func(time.Duration) redlock.Option) func(world, time.Duration) error {
	return func(w world, d time.Duration) error {
		l, err := redlock.New(w.nodes.Nodes(), option(d))
		if err != nil {
			return err
		}
		defer l.Close()
		return l.Do(w.aMinute(), "x", nothing)
	}
}

func ofVariable(name string) func(world, time.Duration) error {
	return func(w world, d time.Duration) error {
		w.Setenv("REDLOCK_NODES", "unix://"+w.TempDir()+"/unused")
		w.Setenv(name, d.String())
		l, err := redlock.FromEnv()
		if err != nil {
			return err
		}
		return l.Close()
	}
}

// maxTTL also interrupts a change to another max TTL. The closed seals have to keep the quarantine of the old one.
func maxTTL(w world, d time.Duration) error {
	mems := locktest.MemNodes(3)
	l, err := redlock.New(w.nodes.Nodes(), redlock.WithMaxTTL(d))
	if err != nil {
		return err
	}
	require.NoError(w, l.Close())
	l = locktest.OverMem(w.T, mems, redlock.WithMaxTTL(d))
	require.NoError(w, l.InitForce(w.Context()))
	require.NoError(w, l.Do(w.aMinute(), "x", nothing, redlock.WithTTL(max(d, time.Second)), redlock.WithFencing()))

	for _, n := range mems {
		n.Delay(10 * time.Millisecond)
	}
	next := locktest.OverMem(w.T, mems, redlock.WithMaxTTL(time.Minute))
	for patience := 5 * time.Millisecond; patience < time.Second; patience += 10 * time.Millisecond {
		ctx, cancel := context.WithTimeout(w.Context(), patience)
		err = next.Reseal(ctx)
		cancel()
		if err == nil {
			break
		}
		pass(100 * time.Millisecond)
	}
	_, left, _ := mems[0].Get(backend.QuarantinePrefix + "lock:")
	require.Greater(w, left, d)
	return err
}

func maxHold(w world, d time.Duration) error {
	began, limit := time.Now(), redlock.WithMaxHold(d)
	if err := w.l.Do(w.acquire("unlimited").Context(), "unlimited", nothing, redlock.WithReentry(), limit); d == redlock.Forever {
		require.NoError(w, err, "Forever is the same as no limit")
	}
	err := w.l.Do(w.aMinute(), "x", func(ctx context.Context) error { <-ctx.Done(); return nil }, limit)
	w.requireTook(began, d)
	if errors.Is(err, redlock.ErrLost) {
		return nil
	}
	return err
}

func term(w world, d time.Duration) error {
	err := election.New(w.l, "x", redlock.WithMaxHold(d)).Run(w.aMinute(), func(context.Context, election.Term) error { return election.ErrDone })
	if d == 1 && errors.Is(err, redlock.ErrLost) {
		return nil
	}
	return err
}

func wait(w world, d time.Duration) error { return waitBehindHolder(w, d, redlock.WithWait(d)) }

func holderWait(w world, d time.Duration) error {
	return waitBehindHolder(w, d, redlock.WithHolderWait(d))
}

func waitBehindHolder(w world, d time.Duration, limit redlock.LockOption) error {
	w.onAll(func(n *redlocktest.Node) { n.Put("lock:x", "other", time.Hour) })
	began := time.Now()
	err := w.l.Do(w.aMinute(), "x", nothing, limit)
	w.requireTook(began, d)
	if errors.Is(err, redlock.ErrHeld) {
		return nil
	}
	return err
}

func quorumWait(w world, d time.Duration) error {
	w = w.apart()
	lease, err := w.l.Acquire(w.Context(), "held", redlock.WithQuorumWait(d))
	if err != nil {
		return err
	}
	w.onAll((*redlocktest.Node).Kill)
	began := time.Now()
	require.ErrorIs(w, lease.Release(w.Context()), redlock.ErrNoQuorum)
	w.requireTook(began, min(d, ttl))
	began = time.Now()
	require.ErrorIs(w, errorOf(w.l.TryAcquire(w.aMinute(), "x", redlock.WithQuorumWait(d))), redlock.ErrNoQuorum)
	w.requireTook(began, d)
	return nil
}

// backOff checks that the calls which pause without a quorum keep their own time limits.
func backOff(w world, b redlock.Backoff) error {
	w = w.apart()
	job, err := w.l.Acquire(w.Context(), "job", redlock.WithBackoff(b), redlock.WithTTL(time.Second), redlock.WithOncePer(day), redlock.WithRerun())
	if err != nil {
		return err
	}
	w.onAll((*redlocktest.Node).Kill)
	defer time.AfterFunc(time.Minute, func() { _ = w.l.Close() }).Stop() // MarkDone ignores its context
	began := time.Now()
	require.Error(w, job.MarkDone(w.Context()))
	require.ErrorIs(w, w.l.Do(w.Context(), "x", nothing, redlock.WithBackoff(b), redlock.WithWait(time.Second)), redlock.ErrNoQuorum)
	w.requireTook(began, 2*time.Second)
	return nil
}

func sealWait(w world, d time.Duration) error {
	w.nodes.At(0).Kill()
	began := time.Now()
	require.Error(w, errorOf(w.l.Seal(w.aMinute(), d)))
	w.requireTook(began, d)
	return nil
}

// twoTicks is a schedule with a tick at first, and one a gap later.
type twoTicks struct {
	first time.Time
	gap   time.Duration
}

func (s twoTicks) Next(t time.Time) time.Time {
	if t.Before(s.first) {
		return s.first
	}
	return s.first.Add(s.gap)
}

// inTicket, like inRecord, takes d for a number of milliseconds.
func inTicket(w world, d time.Duration) error {
	text, err := w.acquire("x", redlock.WithOncePer(day)).Ticket(w.Context(), time.Minute)
	require.NoError(w, err)
	ticket, err := token.ReadTicket(text)
	require.NoError(w, err)
	ticket.MinHold, ticket.Period = int64(d), int64(d)
	lease, err := w.l.Redeem(w.Context(), ticket.Text())
	require.NoError(w, err)
	require.NoError(w, lease.Release(w.Context()))
	pass(time.Second)
	status, err := w.l.Inspect(w.Context(), "x")
	require.Equal(w, d > 1, status.Held)
	return err
}

func inRecord(w world, d time.Duration) error {
	record := fmt.Sprintf(`stamp {"runs":[{"id":"old","order":1,"at":%d,"period":%d,"outcome":"succeeded"}]}`, time.Now().Add(-day).UnixMilli(), d)
	w.onAll(func(n *redlocktest.Node) { n.Put(backend.HistoryPrefix+"lock:x", record, 0) })
	job, err := w.l.Job(w.Context(), "x")
	require.NoError(w, err)
	require.Equal(w, d > 0, job.Runs[0].Period > 0)
	return w.l.Do(w.aMinute(), "x", nothing, redlock.WithOncePer(time.Hour))
}

// inSeal gives one node d as the max TTL and the time of its seal, and as its quarantine.
func inSeal(w world, d time.Duration) error {
	w = w.apart()
	n, key, ms := w.nodes.At(0), backend.SealPrefix+"lock:", strconv.FormatInt(d.Milliseconds(), 10)
	text, _, _ := n.Get(key)
	fields := strings.Split(text, "|")
	fields[3], fields[5] = ms, ms
	text = strings.Join(fields, "|")
	n.Put(key, text, 0)
	n.Put(backend.QuarantinePrefix+"lock:", "1", d)
	got, _ := seal.Parse(text)
	require.Positive(w, got.At+seal.Quarantine(got.MaxTTL))
	require.NotEmpty(w, w.l.Check(w.aMinute())[0].Findings)
	return nil
}

func expiry(w world, d time.Duration) error {
	m := redsync.Over(w.l).NewMutex("x", redsync.WithExpiry(d))
	if err := m.LockContext(w.aMinute()); err != nil {
		return err
	}
	require.InEpsilon(w, min(d, clock.Longest), time.Until(m.Until()), 0.02)
	return errors.Join(errorOf(m.Extend()), errorOf(m.Unlock()))
}

// retryDelay locks on new nodes, whose quarantine is added to the wait.
func retryDelay(w world, d time.Duration) error {
	l := redlocktest.NewNodes(1).NewLocker(w, redlock.WithMaxTTL(time.Second))
	return redsync.Over(l).NewMutex("x", redsync.WithRetryDelay(d)).LockContext(w.aMinute())
}

// pool lets a Redsync make its own Locker, whose node timeout it derives from the factor.
type pool struct{ *redlocktest.Nodes }

func (p pool) Voters(bool) ([]redlock.Node, error) { return p.Nodes.Nodes(), nil }

func factors(w world, d time.Duration) error {
	rs := redsync.New(pool{redlocktest.NewNodes(1)})
	defer rs.Close()
	m := rs.NewMutex("x", redsync.WithDriftFactor(float64(d)), redsync.WithTimeoutFactor(float64(d)))
	require.NoError(w, m.LockContext(w.aMinute()))
	require.WithinRange(w, m.Until(), time.Now().Add(-clock.Horizon), m.Lease().Until())
	return errorOf(m.Unlock())
}

func foreignKey(w world, d time.Duration) error {
	w.onAll(func(n *redlocktest.Node) { n.Put("lock:x", "other", d) })
	err := w.l.Do(w.aMinute(), "x", nothing, redlock.WithWait(2*time.Second))
	if d > 0 && d <= time.Second {
		return err
	}
	var held *redlock.QuorumError
	require.ErrorAs(w, err, &held)
	require.InDelta(w, max(0, min(d, clock.Horizon)), held.RetryAfter, float64(3*time.Second))
	return nil
}

func skew(w world, d time.Duration) error {
	n := w.nodes.At(0)
	for _, rate := range []float64{1, max(1, float64(d))} {
		n.SkewClock(d, rate)
		n.Put("key", "value", time.Millisecond)
		pass(time.Second)
		require.NotContains(w, n.Keys(), "key", "the clock runs forward")
	}
	return w.l.Do(w.aMinute(), "x", nothing, redlock.WithFencing())
}

func memory(w world, d time.Duration) error {
	m := httplock.NewMemory(d)
	err := m.Put(w.Context(), "key", &httplock.Answer{Status: http.StatusOK})
	if d > 0 && d < time.Second { // a gap, which the row's range cannot say
		require.ErrorIs(w, err, redlock.ErrConfig)
		return nil
	}
	require.NoError(w, err)

	pass(2 * time.Second)
	kept, err := m.Get(w.Context(), "key")
	require.Equal(w, d <= 0 || d > time.Second, kept != nil) // 0 or less keeps responses for ever
	return err
}

// cronLog keeps the errors of jobs.
type cronLog struct {
	cron.Logger
	err error
}

func (l *cronLog) Error(err error, _ string, _ ...any) { l.err = errors.Join(l.err, err) }

func cronSpread(w world, d time.Duration) error {
	log := &cronLog{Logger: cron.DiscardLogger}
	cronlock.Job(w.l, "alone", d, log, nothing).Run()
	return log.err
}
