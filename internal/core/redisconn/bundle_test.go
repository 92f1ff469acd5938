package redisconn

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func freeCall(key, token string) backend.Call {
	return backend.Call{
		Op: backend.Release, Key: key, Token: token,
		Queue: backend.Queue{QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key},
	}
}

// bundles returns the indexes of the calls in each bundle of a batch.
func bundles(calls []backend.Call) (all [][]int) {
	g := bundling{}
	g.plan(calls)
	at := map[int]int{}
	for i, lead := range g.leads {
		if g.sizes[lead] == 1 {
			continue
		}
		if lead == i {
			at[lead] = len(all)
			all = append(all, nil)
		}
		all[at[lead]] = append(all[at[lead]], i)
	}
	return all
}

func TestABatchBundlesItsReleases(t *testing.T) {
	many := make([]backend.Call, 0, 100)
	for i := range 40 {
		many = append(many, freeCall(fmt.Sprint(i), "t"))
	}
	far := []backend.Call{freeCall("a", "t")}
	for range maxGap + 1 {
		far = append(far, redistest.Acquire("x", "t"))
	}

	kept := freeCall("k", "t")
	labelled := freeCall("k", "t")
	plain := freeCall("k", "t")
	kept.KeepFor = time.Second
	labelled.LabelKey = "l"
	plain.Queue = backend.Queue{}
	several := freeCall("k", "t")
	several.Also = []backend.Names{{Key: "b"}}

	first := bundles(many)[0]
	second := bundles(many)[1]
	require.Len(t, first, maxBundle)
	require.Len(t, second, 8)

	for name, c := range map[string]struct {
		calls []backend.Call
		want  [][]int
	}{
		"one":                       {[]backend.Call{freeCall("a", "t")}, nil},
		"over acquires of others":   {[]backend.Call{redistest.Acquire("x", "1"), freeCall("a", "t"), redistest.Acquire("y", "2"), freeCall("b", "t"), freeCall("c", "t")}, [][]int{{1, 3, 4}}},
		"not over one of its own":   {[]backend.Call{freeCall("a", "t"), redistest.Acquire("b", "u"), freeCall("b", "u"), freeCall("c", "t")}, [][]int{{2, 3}}},
		"each name once":            {[]backend.Call{freeCall("a", "t"), freeCall("a", "u"), redistest.Acquire("a", "v"), freeCall("b", "t")}, [][]int{{1, 3}}},
		"not over a look":           {[]backend.Call{freeCall("a", "t"), {Op: backend.ReadType, Key: "b"}, freeCall("b", "t")}, nil},
		"not over the check":        {[]backend.Call{freeCall("a", "t"), {Op: backend.Check}, freeCall("b", "t")}, nil},
		"not over several names":    {[]backend.Call{freeCall("a", "t"), several, freeCall("b", "t")}, nil},
		"not too far":               {append(far, freeCall("b", "t")), nil},
		"not those that are unlike": {[]backend.Call{freeCall("a", "t"), kept, labelled, plain, freeCall("b", "t")}, [][]int{{0, 4}}},
	} {
		require.Equal(t, c.want, bundles(c.calls), name)
	}
}

func TestABatchBundlesCallsWithLabels(t *testing.T) {
	free := func(key string) backend.Call {
		c := freeCall(key, "t")
		c.LabelKey = "l:" + key
		return c
	}

	a := labelledOf("a", "t")
	b := labelledOf("b", "u")
	require.Equal(t, [][]int{{0, 4}, {1, 5}, {2, 6}},
		bundles([]backend.Call{a, free("c"), freeCall("d", "t"), redistest.Acquire("x", "t"), b, free("e"), freeCall("f", "t"), redistest.Acquire("y", "t")}))
	require.Empty(t, bundles([]backend.Call{a, free("b"), b}), "no acquire passes the release of its lock")
	require.Empty(t, bundles([]backend.Call{free("c"), a, free("a")}), "no release passes the acquire of its lock")

	for name, change := range map[string]func(*backend.Call){
		"fenced":     func(c *backend.Call) { c.FenceKey = "f" },
		"in turn":    func(c *backend.Call) { c.InTurn = true },
		"a reader":   func(c *backend.Call) { c.Shared = true },
		"a ticket":   func(c *backend.Call) { c.From = "t" },
		"several":    func(c *backend.Call) { c.Also = []backend.Names{{Key: "c"}} },
		"cache mode": func(c *backend.Call) { c.LedgerKey = "d" },
		"resumed":    func(c *backend.Call) { c.Resumed = true },
		"an extend":  func(c *backend.Call) { c.Op = backend.Extend },
	} {
		unlike := b
		change(&unlike)
		require.Empty(t, bundles([]backend.Call{a, unlike}), name)
	}
}

// NOSCRIPT leaves every release of a bundle unfinished. They are resumed one by one, and the first brings the source.
func TestBundle_ResendsTheScriptAfterNOSCRIPT(t *testing.T) {
	c, nc := scripted("*2\r\n:0\r\n:0\r\n", noScript, ":1\r\n", ":0\r\n")
	calls := []backend.Call{freeCall("a", "t"), freeCall("b", "t")}
	r := make([]backend.Reply, 2)
	redistest.Do(t, c, calls...)
	require.NoError(t, backend.Do(c, calls, r))
	require.True(t, r[0].NoScript)
	require.True(t, r[1].NoScript)
	calls[1].Resumed = true // it need not be the first of its batch
	require.Equal(t, []backend.Reply{{Code: backend.Deleted}, {Code: backend.Gone}}, redistest.Do(t, c, calls...))
	require.Equal(t, []string{"eval", "evalsha", "eval", "evalsha"}, nc.sent)
}

func TestBundle_GrantsOnlyOnTheReplyOne(t *testing.T) {
	for answer, want := range map[string]struct {
		codes  []backend.Code
		denied bool
	}{
		"*2\r\n:0\r\n:1\r\n":      {codes: []backend.Code{backend.Held, backend.OK}},
		"*2\r\n:2\r\n$-1\r\n":     {codes: []backend.Code{backend.Error, backend.Error}},
		"*2\r\n+OK\r\n:1\r\n":     {codes: []backend.Code{backend.Error, backend.OK}},
		"*1\r\n:1\r\n":            {codes: []backend.Code{backend.None, backend.None}},
		"-OOM not allowed\r\n":    {codes: []backend.Code{backend.Error, backend.Error}},
		"-NOPERM for one key\r\n": {codes: []backend.Code{backend.Error, backend.Error}, denied: true},
	} {
		c, _ := scripted(answer)
		r := make([]backend.Reply, 2)
		_ = backend.Do(c, []backend.Call{labelledOf("a", "t"), labelledOf("b", "u")}, r)
		require.Equal(t, want.codes, redistest.Codes(r), answer)
		require.Equal(t, []bool{want.denied, want.denied}, []bool{r[0].BundleDenied, r[1].BundleDenied}, answer)
	}
}
