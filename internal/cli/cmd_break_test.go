package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// setLockKeys gives each server a key of the lock "job": a token, "r:" and the tokens of readers, "hash", or "" for none.
func (f *fleet) setLockKeys(t *testing.T, keys ...string) {
	t.Helper()
	for i, key := range keys {
		admin, ctx := redistest.Admin(t, f.servers[i]), t.Context()
		require.NoError(t, admin.Del(ctx, "lock:job", "redlock:l:lock:job").Err())
		switch readers, shared := strings.CutPrefix(key, "r:"); {
		case shared:
			for _, token := range readers {
				require.NoError(t, admin.ZAdd(ctx, "lock:job", redis.Z{Score: 1e15, Member: "shared:" + string(token)}).Err())
			}
		case key == "hash":
			require.NoError(t, admin.HSet(ctx, "lock:job", "a", "b").Err())
		case key != "":
			require.NoError(t, admin.Set(ctx, "lock:job", key, time.Hour).Err())
			require.NoError(t, admin.Set(ctx, "redlock:l:lock:job", "host "+key, time.Hour).Err())
		}
	}
}

func TestBreakSaysWhatItDid(t *testing.T) {
	f := longFleet(t)
	const notHeld = `nothing was released: "job" is not held`
	for what, c := range map[string]struct {
		keys       []string
		code       int
		text, json string
	}{
		"the holder":        {[]string{"a", "a", "a"}, 0, `released "job", held by host a` + "\n", `{"name":"job","released":true,"label":"host a","removed":3}`},
		"a bare quorum":     {[]string{"a", "b", "a"}, 0, `released "job", held by host a` + "\n", `{"name":"job","released":true,"label":"host a","removed":2}`},
		"a free lock":       {[]string{"", "", ""}, 1, notHeld, `{"name":"job","released":false,"removed":0}`},
		"another's remains": {[]string{"b", "", ""}, 1, notHeld, `{"name":"job","released":false,"removed":0}`},
		"a minority":        {[]string{"", "a", ""}, 0, `removed that token from 1 of 3 nodes, too few to hold "job"`, `{"name":"job","released":false,"removed":1}`},
		"a wrong token":     {[]string{"b", "b", "b"}, 75, `nothing was released: "job" is held with another token, by host b;`, ""},
		"a loser's token":   {[]string{"b", "b", "a"}, 75, `removed that token from 1 of 3 nodes: "job" is held with another token`, ""},
		"a split vote":      {[]string{"b", "c", ""}, 75, `"job" is taken by other tokens`, ""},
		"a reservation":     {[]string{"reserved:p.1", "reserved:p.1", "reserved:p.1"}, 75, `"job" is reserved for its next waiter`, ""},
		"a reader":          {[]string{"r:ab", "r:ab", "r:ab"}, 0, `held by a reader; readers that still hold it: 1`, `{"name":"job","released":true,"shared":true,"removed":3}`},
		"other readers":     {[]string{"r:b", "r:b", "r:b"}, 75, `"job" is held with another token, by a reader;`, ""},
		"another type":      {[]string{"hash", "hash", "hash"}, 75, `nothing was released: "job" is held by a foreign client (a hash), and break deletes only a key that has the token; the key has no TTL`, ""},
		"one other type":    {[]string{"a", "hash", "a"}, 0, `released "job", held by host a` + "\n", `{"name":"job","released":true,"label":"host a","removed":2}`},
	} {
		t.Run(what, func(t *testing.T) {
			f.setLockKeys(t, c.keys...)
			r := call(t, f.env, "break", "job", "--token=a", "--yes")
			require.Equal(t, c.code, r.code, r.err)
			require.Contains(t, r.out+r.err, c.text)
			require.NotZero(t, call(t, f.env, "break", "job", "--token=a", "--yes").code, "a second time there is nothing to do")

			f.setLockKeys(t, c.keys...)
			r = call(t, f.env, "break", "job", "--token=a", "--yes", "--json")
			require.Equal(t, c.code, r.code, r.err)
			if c.json != "" {
				require.JSONEq(t, c.json, r.out)
				return
			}
			var failed failureJSON
			require.NoError(t, json.Unmarshal([]byte(r.out), &failed))
			require.Equal(t, "held", failed.Error.Kind)
			require.Contains(t, failed.Error.Text, c.text)
		})
	}
}

// With one of three nodes down, break succeeds and names the node where the key may stay. It exits with 69 if a majority is
// down, does not vote, or takes no writes.
func TestBreakInAnOutage(t *testing.T) {
	f := longFleet(t)
	breaks := func(code int, text string) {
		t.Helper()
		r := call(t, f.env, "break", "job", "--token=a", "--yes")
		require.Equal(t, code, r.code, r.err)
		require.Contains(t, r.out+r.err, text)
	}
	f.setLockKeys(t, "a", "a", "a")
	f.servers[2].Kill()
	breaks(0, "held by host a; the key may stay until it expires on "+f.servers[2].Addr()+"\n")
	f.servers[1].Kill()
	breaks(69, "no quorum")
	for _, s := range f.servers[1:] {
		require.NoError(t, s.Restart(t.Context(), true))
	}
	breaks(69, `nothing was released: too few nodes vote to tell whether "job" is held`)

	f.setLockKeys(t, "a", "a", "a")
	for _, s := range f.servers[1:] { // they answer, and take no writes
		require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
	}
	breaks(69, `"job" may still be held`)
}

// One key shows no holder, but the third node may have had the key too.
func TestBreak_TellsOfALockInDoubt(t *testing.T) {
	f := longFleet(t)
	breaks := func(code int, flags []string, keys ...string) said {
		t.Helper()
		f.setLockKeys(t, keys...)
		r := call(t, f.env, append([]string{"break", "job", "--token=a", "--yes"}, flags...)...)
		require.Equal(t, code, r.code, r.err)
		return r
	}
	asJSON := []string{"--json"}
	const doubt = `"job" may be held: that depends on nodes that are silent or in quarantine`

	f.servers[2].Kill()
	require.Contains(t, breaks(75, nil, "b", "").err, "nothing was released: another token has a key, so "+doubt)
	require.Contains(t, breaks(0, nil, "a", "").out, `removed that token from 1 of 3 nodes; it may have held "job", and does not now`)
	require.JSONEq(t, `{"name":"job","released":false,"removed":1,"in_doubt":true}`, breaks(0, asJSON, "a", "").out)
	require.Contains(t, breaks(1, nil, "", "").out, `"job" is not held`)

	// A node in quarantine confirms that the token is gone, but may have lost the key of another.
	require.NoError(t, f.servers[2].Restart(t.Context(), true))
	require.Contains(t, breaks(69, nil, "b", "").err, "nothing was released: "+doubt)
	require.Contains(t, breaks(0, nil, "a", "b").err, "notice: "+doubt)

	var failed failureJSON
	require.NoError(t, json.Unmarshal([]byte(breaks(69, asJSON, "b", "").out), &failed))
	require.Equal(t, "no_quorum", failed.Error.Kind)
	require.Contains(t, failed.Error.Text, doubt)
}

// The holder may release its lock, and another acquire it, after break has read it.
func TestBreak_ReportsNoReleaseIfTheHolderChanged(t *testing.T) {
	a := &app{flags: &grammar{}}
	held := func(token string) redlock.Status {
		return redlock.Status{Known: true, Held: true, Token: token, Label: "host " + token, Nodes: []redlock.NodeStatus{{Token: token}}}
	}
	err := (&breakCmd{Name: "job", Token: "a"}).report(a, held("a"), held("b"), false, false)
	require.Equal(t, exitError(exitHeld), err)
	require.Contains(t, a.finalError.String(), "by host b")
}
