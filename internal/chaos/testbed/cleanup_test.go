package testbed

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// Close removes the testbed's keys from a user's server. If the removal times out or is denied, a notice says which keys may be
// left, and why.
func TestKeysAreRemovedOrReported(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	var notices []string
	spec := Spec{
		URLs: []string{server.Addr()}, Settings: Settings{TTL: time.Second, MaxTTL: time.Second, CacheMode: true},
		Notice: func(text string) { notices = append(notices, text) },
	}

	tb, err := New(t.Context(), spec)
	require.NoError(t, err)
	require.EqualValues(t, 1, admin.Exists(t.Context(), backend.LedgerPrefix+tb.Prefix).Val())
	tb.Close()
	require.Zero(t, admin.DBSize(t.Context()).Val())
	require.Empty(t, notices)

	tb, err = New(t.Context(), spec)
	require.NoError(t, err)
	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	tb.removeKeys(late, tb.Members[0])
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-del").Err())
	tb.Close()
	require.Len(t, notices, 2)
	for i, why := range []string{"took more than 30s", "NOPERM"} {
		require.Contains(t, notices[i], "keys with the prefix "+tb.Prefix+" may be left on "+server.Addr())
		require.Contains(t, notices[i], why)
	}

	spec.URLs = []string{"redis://nobody:wrong@" + server.Addr()}
	_, err = New(t.Context(), spec)
	require.ErrorContains(t, err, "WRONGPASS")
	require.Len(t, notices, 2, "a run that could not log in has written nothing")
}
