package frozen

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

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
