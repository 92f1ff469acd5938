package chaos

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestOnlyAGrantWithinACertainLeaseIsAViolation(t *testing.T) {
	for name, c := range map[string]struct {
		expires, struck, asked, granted float64 // after the first line of a lease of 10 s; 0 is never
		mayHaveReleased                 bool
		want                            string
	}{
		"granted at once":              {9.9, 0.5, 0.6, 0.7, false, "broken"},
		"granted late in the lease":    {9.9, 0.5, 0.6, 7.4, false, "broken"},
		"refused":                      {9.9, 0.5, 0.6, 0, false, "pass"},
		"granted after the expiry":     {9.9, 0.5, 0.6, 10, false, "pass"},
		"the holder may have released": {9.9, 0.5, 0.6, 0.7, true, "repeat"},
		"a short TTL has expired":      {3, 0.5, 0.6, 3.1, false, "pass"},
		"a short TTL has not expired":  {3, 0.5, 0.6, 0.7, false, "repeat"},
		"a short TTL, and asked later": {3, 0.5, 3.1, 3.1, false, "repeat"},
		"no key was found":             {0, 0.5, 0.6, 0.7, false, "nothing"},
		"nobody asked":                 {9.9, 0.5, 0, 0, false, "nothing"},
		"asked at the last moment":     {9.9, 0.5, 7.3, 0, false, "repeat"},
		"the fault took too long":      {9.9, 8, 8.1, 8.2, false, "repeat"},
		"it took too long to be asked": {9.9, 7, 0, 0, false, "repeat"},
	} {
		const from = 20 * time.Second
		at := func(s float64) time.Duration {
			if s == 0 {
				return 0
			}
			return from + inSeconds(s)
		}
		l := lease{from: from, validity: 10 * time.Second, expires: at(c.expires), isIntact: !c.mayHaveReleased, struck: at(c.struck), asked: at(c.asked)}
		got := endingOf(l.checkRefusal(at(c.granted)))
		if c.granted != 0 && l.isBrokenAt(at(c.granted)) {
			got = "broken"
		}
		require.Equal(t, c.want, got, name)
	}
}

// runOn returns a run on one real server, and a client of that.
func runOn(t *testing.T) (*run, *redis.Client) {
	t.Helper()
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	origin, err := Monotonic()
	require.NoError(t, err)
	r := &run{field: &testbed{members: []*member{{opt: &redis.Options{Addr: server.Addr()}}}}}
	r.clock, err = newClock(origin)
	require.NoError(t, err)
	return r, redistest.Admin(t, server)
}

func TestAReleaseShowsInTheKeysOfTheLease(t *testing.T) {
	r, admin := runOn(t)
	ctx := t.Context()
	for key, ttl := range map[string]time.Duration{"p:job": time.Hour, "p:job:counter": 0, "session": time.Minute, "redlock:q:p:job": time.Minute} {
		require.NoError(t, admin.Set(ctx, key, "a", ttl).Err())
	}
	keys := r.scanKeys(ctx, "job").ofTheLease()
	require.Equal(t, []string{"p:job"}, keys.names())
	require.Greater(t, keys.firstExpiry(), 59*time.Minute)

	require.NoError(t, admin.Expire(ctx, "p:job", 2*time.Hour).Err())
	require.True(t, r.areUnchanged(ctx, keys), "a renewal is no release")
	require.NoError(t, admin.Set(ctx, "p:job", "b", time.Hour).Err())
	require.False(t, r.areUnchanged(ctx, keys), "another client holds it")
	require.NoError(t, admin.Del(ctx, "p:job").Err())
	require.False(t, r.areUnchanged(ctx, keys))
}

func TestAHealthCheckIsNoRequestForTheLock(t *testing.T) {
	r, admin := runOn(t)
	for command, asks := range map[string]bool{"ping": false, "info": false, "get job": true, "set job a nx": true, "eval return 1 job": true} {
		before := r.field.countRequests(t.Context())
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		_ = admin.Do(t.Context(), args...)
		require.Equal(t, asks, r.field.countRequests(t.Context()).exceeds(before), command)
	}
	require.False(t, requestCounts{7}.exceeds(requestCounts{-1}), "the server did not answer before")
}
