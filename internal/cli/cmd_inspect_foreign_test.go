package cli

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestCommandsShowAForeignHolder(t *testing.T) {
	f := longFleet(t)
	const holder = "a foreign client (a hash)"
	for ttl, c := range map[time.Duration]struct{ inspect, advice string }{
		time.Hour: {`, (59m|1h).* left`, "stop that client, and the key expires"},
		0:         {"; the key has no TTL", "delete it on every node (DEL)"},
	} {
		for _, s := range f.servers {
			redistest.PutType(t, redistest.Admin(t, s), "lock:job", "hash", ttl)
		}
		says := func(code int, text string, args ...string) string {
			t.Helper()
			r := call(t, f.env, args...)
			require.Equal(t, code, r.code, "%v: %s", args, r.err)
			require.Contains(t, r.out+r.err, text)
			require.NotRegexp(t, "prefix|other name|WRONGTYPE", r.out+r.err)
			return r.out
		}
		says(0, holder, "ls")
		says(0, holder, "ls", "job")
		says(0, " held=1 ", "top", "--count=1")
		says(0, `"foreign":"hash"`, "top", "--count=1", "--json")
		says(exitHeld, "is a hash, held by a foreign client", "run", "--wait=0s", "job", "--", "true")
		says(exitHeld, "a foreign client", "run", "--wait=0s", "--once-per=1h", "job", "--", "true")
		says(exitHeld, c.advice, "break", "job", "--token=client:thread", "--yes")
		require.Regexp(t, `^job: held by a foreign client \(a hash\)`+c.inspect, says(0, holder, "inspect", "job"))

		var s statusJSON
		require.NoError(t, json.Unmarshal([]byte(says(0, "", "inspect", "job", "--json")), &s))
		require.Equal(t, []string{"held", "hash", "", "hash"}, []string{s.Verdict, s.Foreign, s.Token, s.Nodes[0].Type})
		require.Equal(t, ttl == 0, *s.LeftMS == -1)
	}
	require.Equal(t, ", held by "+holder, holderOf(redlock.Status{Known: true, Held: true, Foreign: "hash"}))
}

func TestInspectOfForeignKeysWithoutAQuorum(t *testing.T) {
	f := longFleet(t)
	f.setLockKeys(t, "hash", "", "")
	r := call(t, f.env, "inspect", "job")
	require.Regexp(t, `(?s)^job: free.*a foreign client \(a hash\)`, r.out)
	require.Contains(t, call(t, f.env, "ls").out, "no lock is held")

	f.setLockKeys(t, "hash", "a", "")
	require.Contains(t, call(t, f.env, "inspect", "job").out, "job: split")
	require.NoError(t, redistest.Admin(t, f.servers[1]).Persist(t.Context(), "lock:job").Err())
	r = call(t, f.env, "inspect", "job")
	require.Equal(t, exitNoQuorum, r.code)
	require.Contains(t, r.out, "job: "+noLocks)
}
