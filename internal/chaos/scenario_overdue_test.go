package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// The tests' standstills begin at 0, and have a TTL and a watch of 10 s.
const progressTTL = 10 * time.Second

// keyUntil returns a key that expires at a time, or never if that is 0.
func keyUntil(name string, expires time.Duration) lockkeys.Key {
	return lockkeys.Key{Name: name, Expires: expires}
}

// unchanged returns a standstill whose keys have stayed as they were.
func unchanged(acquired acquiredTTLs, keys ...lockkeys.Key) standstill {
	return standstill{ttl: progressTTL, watched: progressTTL, acquired: acquired, before: keys, after: keys}
}

// withRenewed adds a key whose TTL was set again during the watch.
func (st standstill) withRenewed(name string) standstill {
	st.before = append(lockkeys.Keys{keyUntil(name, progressTTL)}, st.before...)
	st.after = append(lockkeys.Keys{keyUntil(name, 2*progressTTL)}, st.after...)
	return st
}

func (st standstill) withStoredTime() standstill {
	st.hasTime = true
	return st
}

func (st standstill) withRefusedRelease() standstill {
	st.isReleaseRefused = true
	return st
}

func (st standstill) afterRestart() standstill {
	st.mayQuarantine = true
	return st
}

func TestProgress_OnlyAKeyThatCannotExpireInTimeIsOverdue(t *testing.T) {
	usual := acquiredTTLs{"job": progressTTL}
	bare, soon, late := keyUntil("job", 0), keyUntil("job", progressTTL), keyUntil("job", time.Hour)
	cached, counter := keyUntil("cached", time.Hour), keyUntil("counter", 0)

	for name, c := range map[string]struct {
		standstill standstill
		overdue    []string
	}{
		"no TTL":                              {unchanged(nil, bare), []string{"job"}},
		"it has lost its TTL":                 {unchanged(usual, bare, cached).withStoredTime(), []string{"job"}},
		"the waiters renew it":                {unchanged(nil, cached).withRenewed("job"), []string{"job"}},
		"a renewal gave it an hour":           {unchanged(usual, late, counter), []string{"job"}},
		"a refused release":                   {unchanged(usual, soon).withRefusedRelease(), []string{"job"}},
		"a renewal after a failed release":    {unchanged(usual).withRenewed("job"), []string{"job"}},
		"an expiry after a failed release":    {unchanged(usual, soon), nil},
		"a counter beside a quarantine":       {unchanged(nil, counter).afterRestart(), nil},
		"a renewal after a restart":           {unchanged(nil, counter).withRenewed("job").afterRestart(), []string{"job"}},
		"a fixed long TTL":                    {unchanged(acquiredTTLs{"job": time.Hour}, late), nil},
		"a long TTL of an unseen acquire":     {unchanged(nil, late), nil},
		"a few TTLs":                          {unchanged(acquiredTTLs{"job": time.Minute}, keyUntil("job", fewTTLs*time.Minute)), nil},
		"a fixed TTL in the renewal":          {unchanged(usual, keyUntil("job", fixedTTL)), nil},
		"a short TTL until the first renewal": {standstill{ttl: time.Hour, acquired: usual, before: lockkeys.Keys{late}, after: lockkeys.Keys{late}}, nil},
		"an expiry in the value":              {unchanged(nil, bare).withStoredTime(), nil},
		"an expiry in another key":            {unchanged(nil, bare, cached), nil},
		"a heartbeat beside such a value":     {unchanged(nil, bare).withRenewed("heartbeat").withStoredTime(), nil},
	} {
		require.Equal(t, c.overdue, c.standstill.overdue().Names(), name)
	}
}

func TestProgress_NoKeyIsDeletedAroundAnExpiry(t *testing.T) {
	st := unchanged(nil, keyUntil("counter", 0), keyUntil("job", time.Minute))
	require.True(t, st.isSettled(time.Second))
	require.False(t, st.isSettled(time.Hour))

	st.after = st.before[:1]
	require.False(t, st.isSettled(time.Second), "the rival may not have asked since")
}

func TestProgress_DoesNotWaitForTheExpiryOfAnOverdueKey(t *testing.T) {
	st := unchanged(acquiredTTLs{"job": progressTTL}, keyUntil("job", 2*fixedTTL))

	require.True(t, st.isSettled(3*fixedTTL))
}

func TestProgress_TheAcquiresTTLCountsFromTheFirstLine(t *testing.T) {
	keys := lockkeys.Keys{keyUntil("job", 12*time.Second), keyUntil("job", 13*time.Second), keyUntil("counter", 0)}

	ttls := ttlsOf(keys, worklog.Hold{First: 3 * time.Second})

	require.Equal(t, acquiredTTLs{"job": 10 * time.Second}, ttls)
}

func TestProgress_OldCopiesAreEndedOnlyIfTheKeysExplainNothing(t *testing.T) {
	usual := acquiredTTLs{"job": progressTTL}

	require.True(t, unchanged(nil).mayBeKeptByACopy(), "no key lasts")
	require.True(t, unchanged(usual).withRenewed("job").mayBeKeptByACopy(), "somebody renews it")
	require.False(t, unchanged(nil).afterRestart().mayBeKeptByACopy(), "a quarantine may end")
	require.False(t, unchanged(nil, keyUntil("job", time.Hour)).mayBeKeptByACopy(), "a long lease may end")
	require.False(t, unchanged(nil, keyUntil("job", 0)).withStoredTime().mayBeKeptByACopy(), "the time in its value may come")
	require.False(t, unchanged(usual, keyUntil("job", 0)).mayBeKeptByACopy(), "it stays by itself")
}
