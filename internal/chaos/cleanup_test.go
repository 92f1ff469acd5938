package chaos

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestKeysAreRemovedOrReported(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	var notices []string
	c := Config{URLs: []string{server.Addr()}, CacheMode: true, Notice: func(text string) { notices = append(notices, text) }}.withDefaults()

	f, err := newTestbed(t.Context(), c.testbedSpec())
	require.NoError(t, err)
	require.EqualValues(t, 1, admin.Exists(t.Context(), backend.LedgerPrefix+f.prefix).Val())
	f.close()
	require.Zero(t, admin.DBSize(t.Context()).Val())
	require.Empty(t, notices)

	f, err = newTestbed(t.Context(), c.testbedSpec())
	require.NoError(t, err)
	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	f.removeKeys(late, f.members[0])
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-del").Err())
	f.close()
	require.Len(t, notices, 2)
	for i, why := range []string{"took more than 30s", "NOPERM"} {
		require.Contains(t, notices[i], "keys with the prefix "+f.prefix+" may be left on "+server.Addr())
		require.Contains(t, notices[i], why)
	}

	c.URLs = []string{"redis://nobody:wrong@" + server.Addr()}
	_, err = newTestbed(t.Context(), c.testbedSpec())
	require.Error(t, err)
	require.Len(t, notices, 2, "a run that could not log in has written nothing")
}
