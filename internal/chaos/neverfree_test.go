package chaos

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
)

func TestNoKeyThatMayExpireIsStuck(t *testing.T) {
	bare := lockkeys.Keys{{Name: "job"}}
	soon := lockkeys.Keys{{Name: "job", Expires: time.Second}}
	late := lockkeys.Keys{{Name: "job", Expires: time.Hour}}
	for name, c := range map[string]struct {
		left     remainingKeys
		soloKeys lockkeys.Keys
		isStuck  bool
	}{
		"no TTL":                          {remainingKeys{persistent: bare}, nil, true},
		"the waiters renew it":            {remainingKeys{renewed: soon, expiring: late}, nil, true},
		"a long TTL":                      {remainingKeys{expiring: late}, nil, false},
		"an expiry in the value":          {remainingKeys{persistent: bare, hasTime: true}, bare, false},
		"an expiry in another key":        {remainingKeys{persistent: bare, expiring: late}, nil, false},
		"it has lost its TTL":             {remainingKeys{persistent: bare, expiring: late, hasTime: true}, soon, true},
		"a heartbeat beside such a value": {remainingKeys{renewed: soon, persistent: bare, hasTime: true}, nil, false},
	} {
		require.Equal(t, c.isStuck, len(c.left.stuck(c.soloKeys)) > 0, name)
	}
}

func TestNoKeyIsDeletedAroundAnExpiry(t *testing.T) {
	watched := lockkeys.Keys{{Name: "counter"}, {Name: "job", Expires: time.Minute}}
	left := remainingKeys{persistent: watched[:1], expiring: watched[1:]}
	require.True(t, left.isSettled(watched, time.Second))
	require.False(t, left.isSettled(watched, time.Hour))
	require.False(t, remainingKeys{persistent: watched[:1]}.isSettled(watched, time.Second), "the rival may not have asked since")
}

func TestAnExpiryIsSeenInAnyValue(t *testing.T) {
	r, admin := runOn(t)
	soon := time.Now().Add(time.Hour)
	for _, c := range []struct {
		write   []any
		hasTime bool
	}{
		{[]any{"SET", "job", "5f3a0123456789012"}, false},
		{[]any{"HSET", "job", "owner", 1}, false},
		{[]any{"SET", "job", soon.Unix()}, true},
		{[]any{"SET", "job", fmt.Sprint("5f3a99", soon.UnixMilli())}, true},
		{[]any{"SET", "job", "\x00\x00\x01\xa2"}, true},
		{[]any{"HSET", "job", "until", soon.Format(time.RFC3339)}, true},
		{[]any{"ZADD", "job", soon.Unix() / 100 * 100, "owner"}, true},
		{[]any{"XADD", "job", "*", "owner", 1}, true},
	} {
		require.NoError(t, admin.Del(t.Context(), "job").Err())
		require.NoError(t, admin.Do(t.Context(), c.write...).Err())
		require.Equal(t, c.hasTime, r.mayStoreTime(t.Context(), lockkeys.Key{Name: "job"}), c.write)
	}
}
