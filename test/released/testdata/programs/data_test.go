// Package programs has the programs with which the scenes of data.txt store data and open it.
package programs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

var (
	ctx     = context.Background()
	errWork = errors.New("the work failed")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errOf[T any](_ T, err error) error { return err }

func succeed(context.Context) error { return nil }

func fail(context.Context) error { return errWork }

// settle lets the requests arrive for which a call did not wait.
func settle() { time.Sleep(100 * time.Millisecond) }

var hourly = redlock.WithOncePer(time.Hour)

// orders returns a handler that numbers its answers.
func orders(text string) http.HandlerFunc {
	n := 0
	return func(w http.ResponseWriter, _ *http.Request) {
		n++
		w.Header().Set("Location", "/order")
		w.WriteHeader(201)
		fmt.Fprint(w, text, " ", n)
	}
}

func basicUser(r *http.Request) string { user, _, _ := r.BasicAuth(); return user }

func post(service http.Handler, user, key, body string) *httptest.ResponseRecorder {
	r, answer := httptest.NewRequest("POST", "/orders", strings.NewReader(body)), httptest.NewRecorder()
	if user != "" {
		r.SetBasicAuth(user, "password")
	}
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	service.ServeHTTP(answer, r)
	return answer
}

func requireReplay(t *testing.T, answer *httptest.ResponseRecorder, body string) {
	t.Helper()
	require.Equal(t, 201, answer.Code)
	require.Equal(t, body, answer.Body.String())
	require.Equal(t, "/order", answer.Header().Get("Location"))
	require.Equal(t, "true", answer.Header().Get("Idempotent-Replayed"))
}

// connect returns a Locker on the scene's servers. Nobody closes it, so its leases outlast the process.
func connect() *redlock.Locker {
	opts := []redlock.Option{redlock.WithNodeTimeout(2 * time.Second)}
	if prefix, ok := os.LookupEnv("PREFIX"); ok {
		opts = append(opts, redlock.WithKeyPrefix(prefix))
	}
	urls := []string{os.Getenv("REDLOCK_NODES")}
	if !strings.Contains(urls[0], "://") {
		urls = strings.Split(urls[0], ",")
	}
	return must(redlock.New(must(redlock.ParseNodes(urls...)), opts...))
}

func save(t *testing.T, file, text string) {
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
}

func saved(file string) string { return string(must(os.ReadFile(file))) }

func TestStoreLeases(t *testing.T) {
	l := connect()
	counted := must(l.Acquire(ctx, "counted", redlock.WithFencing()))
	save(t, "fence", strconv.FormatUint(uint64(counted.Fence()), 10))
	require.NoError(t, counted.Release(ctx))
	save(t, "token", must(l.Acquire(ctx, "plain", redlock.WithLabel("worker 7"))).Token())
	must(l.AcquireShared(ctx, "shared"))
	must(l.AcquireAll(ctx, []string{"a", "b"}, redlock.WithBucket("pair")))
	must(redlock.NewSemaphore(l, "pool", 1).Acquire(ctx))
	settle()
}

func TestOpenLeases(t *testing.T) {
	l := connect()
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "plain")), redlock.ErrHeld)
	status := must(l.Inspect(ctx, "plain"))
	require.Equal(t, saved("token"), status.Token)
	require.Equal(t, "worker 7", status.Label)
	must(l.AcquireShared(ctx, "shared", redlock.WithWait(0))).Release(ctx)
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "shared")), redlock.ErrHeld)
	require.ErrorIs(t, errOf(l.TryAcquire(ctx, "b", redlock.WithBucket("pair"))), redlock.ErrHeld)
	require.ErrorIs(t, errOf(redlock.NewSemaphore(l, "pool", 1).TryAcquire(ctx)), redlock.ErrHeld)
	counted := must(l.TryAcquire(ctx, "counted", redlock.WithFencing()))
	require.Greater(t, uint64(counted.Fence()), must(strconv.ParseUint(saved("fence"), 10, 64)))
	require.NoError(t, l.Break(ctx, "plain", status.Token))
	must(l.Acquire(ctx, "plain", redlock.WithWait(10*time.Second)))
}

func TestStoreFile(t *testing.T) {
	require.NoError(t, fence.WriteFile("report", 7, []byte("seven"), 0o600))
}

func TestOpenFile(t *testing.T) {
	require.ErrorIs(t, fence.WriteFile("report", 6, nil, 0o600), fence.ErrStale)
	require.Equal(t, "seven", saved("report"))
	require.NoError(t, fence.WriteFile("report", 8, nil, 0o600))
}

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

func TestStorePlainKey(t *testing.T) {
	mutex := redsync.Over(connect()).NewMutex("order", redsync.WithExpiry(time.Hour))
	require.NoError(t, mutex.Lock())
	save(t, "value", mutex.Value())
}

func TestOpenPlainKey(t *testing.T) {
	locks := redsync.Over(connect())
	require.Error(t, locks.NewMutex("order").TryLock())
	require.True(t, must(locks.NewMutex("order", redsync.WithValue(saved("value"))).Unlock()))
	require.NoError(t, locks.NewMutex("order").Lock())
}

func waiters(l *redlock.Locker, name string) int { return len(must(l.Inspect(ctx, name)).Waiting) }

func TestStoreWaiters(t *testing.T) {
	l := connect()
	for _, name := range []string{"plain", "fair", "asked"} {
		must(l.Acquire(ctx, name))
	}
	require.NoError(t, connect().AskFor(ctx, "asked"))
	go connect().Acquire(ctx, "plain")
	go connect().Acquire(ctx, "fair", redlock.WithFair())
	require.Eventually(t, func() bool { return waiters(l, "plain") == 1 && waiters(l, "fair") == 1 }, time.Minute, 10*time.Millisecond)
}

func TestOpenWaiters(t *testing.T) {
	l, server := connect(), client()
	require.Equal(t, 1, waiters(l, "fair"))
	if must(server.Exists(ctx, "redlock:q:lock:plain").Result()) == 1 { // 0.2 queued only fair waiters
		require.Equal(t, 1, waiters(l, "plain"))
	}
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

func TestStoreHistory(t *testing.T) {
	l, tick := connect(), time.Now()
	save(t, "tick", strconv.FormatInt(tick.UnixMilli(), 10))
	require.NoError(t, l.Do(ctx, "report", succeed, redlock.WithTick(tick.Add(-time.Hour))))
	lease := must(l.Acquire(ctx, "report", redlock.WithTick(tick), redlock.WithLabel("host 1")))
	lease.MarkFailed("disk full")
	require.NoError(t, lease.Release(ctx))
	must(l.Acquire(ctx, "crashed", redlock.WithCrashPause(time.Hour)))
	must(l.Acquire(ctx, "paused", redlock.WithCrashPause(time.Hour)))
}

func TestOpenHistory(t *testing.T) {
	l, tick := connect(), time.UnixMilli(must(strconv.ParseInt(saved("tick"), 10, 64)))
	runs := must(l.Job(ctx, "report")).Runs
	require.Len(t, runs, 2)
	last := runs[0]
	require.Equal(t, []redlock.Outcome{redlock.RunFailed, redlock.RunSucceeded}, []redlock.Outcome{last.Outcome, runs[1].Outcome})
	require.Equal(t, []string{"host 1", "disk full"}, []string{last.Label, last.Reason})
	require.NotEmpty(t, last.Host)
	require.WithinDuration(t, tick, last.Tick, 0)
	require.WithinDuration(t, tick.Add(-time.Hour), last.Previous, 0)
	require.WithinDuration(t, tick, last.Start, time.Minute)
	require.WithinDuration(t, tick, last.End, time.Minute)
	require.ErrorIs(t, l.Do(ctx, "report", succeed, redlock.WithTick(tick)), redlock.ErrRunFailed)
	require.NoError(t, l.Do(ctx, "report", succeed, redlock.WithTick(tick.Add(time.Second))))
	require.Len(t, must(l.Job(ctx, "report")).Runs, 3)
}

var longText = strings.Repeat("x", 400)

// smallService has room for two keys and one answer.
func smallService() http.Handler {
	store := redisanswers.NewWithLimits(client(), time.Hour, httplock.Limits{Keys: 2, Bytes: 1200})
	return httplock.Idempotent(connect(), store, basicUser)(orders(longText))
}

func TestStoreReceipts(t *testing.T) {
	service := smallService()
	for _, key := range []string{"first", "second"} {
		require.Equal(t, 201, post(service, "ann", key, "").Code)
	}
}

func TestOpenReceipts(t *testing.T) {
	service := smallService()
	receipt := post(service, "ann", "first", "")
	require.Equal(t, 410, receipt.Code)
	require.Equal(t, "201", receipt.Header().Get("Idempotent-Status"))
	requireReplay(t, post(service, "ann", "second", ""), longText+" 2")
	require.Equal(t, 503, post(service, "ann", "third", "").Code)
	otherPassword := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.SetBasicAuth("ann", "other")
		service.ServeHTTP(w, r)
	})
	require.NotEqual(t, 201, post(otherPassword, "ann", "second", "").Code)
}

func upload(namespace, boundary string) *httptest.ResponseRecorder {
	store, options := redisanswers.New(client(), time.Hour), httplock.Options{Namespace: namespace}
	service := httplock.IdempotentWithOptions(connect(), store, basicUser, options)(orders(boundary))
	body := fmt.Sprintf("--%[1]s\r\nContent-Disposition: form-data; name=\"x\"\r\n\r\n1\r\n--%[1]s--\r\n", boundary)
	return post(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Content-Type", "multipart/form-data; boundary="+boundary)
		service.ServeHTTP(w, r)
	}), "ann", "key", body)
}

func TestStoreUploads(t *testing.T) { require.Equal(t, 201, upload("eu/staging", "first").Code) }

func TestOpenUploads(t *testing.T) {
	requireReplay(t, upload("eu/staging", "second"), "first 1")
	require.Equal(t, "third 1", upload("", "third").Body.String())
}
