package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
)

func TestOnlyAGrantWithinACertainLeaseIsAViolation(t *testing.T) {
	for name, c := range map[string]struct {
		expires, faultEnded, asked, granted float64 // after the first line of a lease of 10 s; 0 is never
		mayHaveReleased                     bool
		want                                string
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

		l := lease{from: from, validity: 10 * time.Second, expires: at(c.expires), soonest: at(c.expires), isIntact: !c.mayHaveReleased, faultEnded: at(c.faultEnded), asked: at(c.asked)}
		got := endingOf(l.checkRefusal(at(c.granted)))
		if c.granted != 0 && l.isBrokenAt(at(c.granted)) {
			got = "broken"
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestAnUnrelatedKeyProvesNoViolation(t *testing.T) {
	l := lease{from: time.Second, validity: 10 * time.Second, expires: 11 * time.Second, soonest: 11 * time.Second, isIntact: true}
	require.True(t, l.isBrokenAt(5*time.Second))
	hidden, tooLong := l, l
	hidden.soonest = 4 * time.Second
	tooLong.expires = 0
	require.False(t, hidden.isBrokenAt(5*time.Second), "the lock may be the key that has expired")
	require.False(t, tooLong.isBrokenAt(5*time.Second), "no key has the TTL of a lease")
}

func TestCheckRefusal_NeedsNoRivalsRequestIfTheKeysAreUnharmed(t *testing.T) {
	l := lease{validity: 10 * time.Second, faultEnded: time.Second, isUnharmed: true}
	require.NoError(t, l.checkRefusal(0))
	l.faultEnded = 7 * time.Second
	require.Equal(t, "repeat", endingOf(l.checkRefusal(0)), "the first holder had no time to do harm")
}

func TestCheckRefusal_DoesNotTakeAnUnusedGrantForARefusal(t *testing.T) {
	r, admin := runOn(t)
	r.c = Config{TTL: 10 * time.Hour, MaxTTL: 10 * time.Hour}
	s := &scenarioPlay{attempt: attempt{ttl: r.c.TTL, paused: -5 * time.Hour}, r: r}
	require.NoError(t, admin.Set(t.Context(), "job", "holder", 8*time.Hour).Err())
	keys := r.keys.Scan(t.Context(), "job")
	require.False(t, s.hasUnusedGrant(t.Context(), keys))

	for left, isUnused := range map[time.Duration]bool{10 * time.Hour: false, 8 * time.Hour: true, time.Minute: false} {
		require.NoError(t, admin.Set(t.Context(), "job", "rival", left).Err())
		require.Equal(t, isUnused, s.hasUnusedGrant(t.Context(), keys), left)
	}

	refused := lease{validity: 10 * time.Second, asked: time.Second}
	require.NoError(t, refused.checkRefusal(0))
	refused.hasUnusedGrant = true
	require.Equal(t, "repeat", endingOf(refused.checkRefusal(0)))
}

func TestOnlyAReplyAboutTheLockIsLost(t *testing.T) {
	gate := loseReplies(lockkeys.Keys{{Name: "job"}}, 1)
	var passed []bool
	for _, request := range []string{"ping", "set job", "set job"} {
		_, loss := gate.Fail(t.Context(), []byte(request))
		passed = append(passed, loss == faultproxy.NoLoss)
	}
	require.Equal(t, []bool{true, false, true}, passed)
}

func TestKeysAreDeletedInAnyDatabase(t *testing.T) {
	r, admin := runOn(t)
	require.NoError(t, admin.Set(t.Context(), "job", 1, time.Hour).Err())
	require.NoError(t, admin.Move(t.Context(), "job", 3).Err())
	require.NoError(t, r.apply(t.Context(), &fault.Fault{Kind: fault.DeleteKeys}, 0))
	require.Empty(t, r.keys.Scan(t.Context(), "job"))
}

func TestAnAddedWaiterThatStartsTooLateGetsAnotherPlay(t *testing.T) {
	for hasAddedWaiter, want := range map[bool]string{true: "repeat", false: "nothing"} {
		s := &scenarioPlay{r: &run{c: Config{scenario: new(scenario)}}, hasAddedWaiter: hasAddedWaiter}
		require.Equal(t, want, endingOf(s.judgeLease(lease{validity: 10 * time.Second})))
	}
}
