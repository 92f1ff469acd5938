package frozen

import (
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

func client() *redis.Client { return redis.NewClient(&redis.Options{Addr: os.Getenv("A")}) }

func TestStoreJobs(t *testing.T) {
	l := connect()
	require.NoError(t, l.Do(ctx, "done", succeed, hourly, redlock.WithLabel("host 1")))
	require.ErrorIs(t, l.Do(ctx, "failed", fail, hourly, redlock.WithRerun()), errWork)
	must(l.Acquire(ctx, "crashed", redlock.WithCrashPause(time.Hour)))
	must(l.Acquire(ctx, "paused", redlock.WithCrashPause(time.Hour)))
}

func TestOpenJobs(t *testing.T) {
	l := must(redlock.FromEnv())
	require.ErrorIs(t, l.Do(ctx, "done", succeed, hourly), redlock.ErrDone)
	run := must(l.LastRun(ctx, "done"))
	require.Equal(t, "host 1", run.Label)
	require.WithinDuration(t, time.Now(), run.Since, 5*time.Minute)
	require.InDelta(t, 60, run.Left.Minutes(), 5)
	require.NoError(t, l.Do(ctx, "failed", succeed, hourly, redlock.WithRerun()))
	for _, name := range []string{"crashed", "paused"} {
		require.ErrorIs(t, errOf(l.TryAcquire(ctx, name, redlock.WithCrashPause(time.Hour))), redlock.ErrHeld)
	}
}

func TestStoreTickets(t *testing.T) {
	l := connect()
	for _, name := range []string{"open", "used"} {
		save(t, name, must(must(l.Acquire(ctx, name)).Ticket(ctx, time.Hour)))
	}
	require.NoError(t, must(l.Redeem(ctx, saved("used"))).Release(ctx))
	settle()
}

func TestOpenTickets(t *testing.T) {
	l := connect()
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "open")), redlock.ErrHeld)
	require.Equal(t, []string{"open"}, must(l.Redeem(ctx, saved("open"))).Names())
	var refusal *redlock.TicketError
	require.ErrorAs(t, errOf(l.Redeem(ctx, saved("used"))), &refusal)
	require.True(t, refusal.Used)
}

func TestStoreMutex(t *testing.T) {
	mutex := redsync.New(goredis.NewPool(client())).NewMutex("order", redsync.WithExpiry(time.Hour))
	require.NoError(t, mutex.Lock())
	save(t, "value", mutex.Value())
}

func TestOpenMutex(t *testing.T) {
	t.Setenv("PREFIX", "")
	locks := redsync.Over(connect())
	require.Error(t, locks.NewMutex("order").TryLock())
	require.True(t, must(locks.NewMutex("order", redsync.WithValue(saved("value"))).Unlock()))
	require.NoError(t, locks.NewMutex("order").Lock())
}

func areWaiting(l *redlock.Locker) bool {
	return len(must(l.Inspect(ctx, "plain")).Waiting) == 1 && len(must(l.Inspect(ctx, "fair")).Queue) == 1
}

func TestStoreWaiters(t *testing.T) {
	l := connect()
	for _, name := range []string{"plain", "fair", "asked"} {
		must(l.Acquire(ctx, name))
	}
	require.NoError(t, connect().AskFor(ctx, "asked"))
	go connect().Acquire(ctx, "plain")
	go connect().Acquire(ctx, "fair", redlock.WithFair())
	require.Eventually(t, func() bool { return areWaiting(l) }, time.Minute, 10*time.Millisecond)
}

func TestOpenWaiters(t *testing.T) {
	l, server := connect(), client()
	require.True(t, areWaiting(l))
	must(server.Del(ctx, "lock:fair").Result())
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "fair", redlock.WithFair())), redlock.ErrHeld, "it is the stored waiter's turn")

	// The asked holder is gone. It would have noticed a request that reads like the stored one.
	request := must(server.Get(ctx, "redlock:a:lock:asked").Result())
	must(server.Del(ctx, "redlock:a:lock:asked").Result())
	require.NoError(t, l.AskFor(ctx, "asked"))
	require.Equal(t, request, server.Get(ctx, "redlock:a:lock:asked").Val())
}

func TestStoreAnswers(t *testing.T) {
	service := httplock.Idempotent(connect(), redisanswers.New(client(), time.Hour), basicUser)(orders("old"))
	require.Equal(t, 201, post(service, "ann", "key", "a book").Code)
}

func TestOpenAnswers(t *testing.T) {
	service := httplock.Idempotent(connect(), redisanswers.New(client(), time.Hour), basicUser)(orders("new"))
	requireReplay(t, post(service, "ann", "key", "a book"), "old 1")
	require.Equal(t, 422, post(service, "ann", "key", "a pen").Code)
	require.Equal(t, "new 1", post(service, "bob", "key", "a book").Body.String())
}
