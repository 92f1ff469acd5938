package redisconn_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// reader makes a call one of a reader.
func (w *twins) reader(c *backend.Call, key string) {
	c.Op = [...]backend.Op{backend.Acquire, backend.Extend, backend.Release}[w.rnd.IntN(3)]
	c.Shared = true
	c.LabelKey = ""
	c.Label = ""
	switch c.Op {
	case backend.Acquire:
		c.Queue = w.entry(key)
	case backend.Extend:
		if w.rnd.IntN(4) == 0 {
			c.NotAfter = 1
		}
	default:
		if w.rnd.IntN(3) == 0 {
			c.KeepFor = w.ttl() / 2
		}
		if w.rnd.IntN(2) == 0 {
			c.QueueKey = backend.QueuePrefix + key
			c.EndsKey = backend.EndsPrefix + key
		}
	}
}

// shareCalls are calls of readers of one lock, on both.
type shareCalls struct {
	w    *twins
	last backend.Reply
}

func (s *shareCalls) do(c backend.Call) backend.Code {
	t := s.w.t
	t.Helper()
	c.Key = "k"
	c.MarkKey = backend.MarkKey("k", c.Token)
	if c.TTL == 0 {
		c.TTL = time.Minute
	}
	if c.Shared && c.Op == backend.Acquire {
		c.QueueKey = "q"
		c.EndsKey = "e"
		c.InTurn = true
	}
	replies := s.w.ask([]backend.Call{c})
	a, b := replies[0][0], replies[1][0]
	require.Empty(t, difference(&a, &b, s.w.slack()), "%+v\n%+v", a, b)
	s.last = a
	return a.Code
}

// until repeats a call on each by itself, of which one may be a moment later.
func (s *shareCalls) until(c backend.Call, over func(r backend.Reply) bool) {
	repeat := func(conn backend.Conn) {
		require.Eventually(s.w.t, func() bool { return over(redistest.Do(s.w.t, conn, c)[0]) }, 5*time.Second, 5*time.Millisecond)
	}
	s.w.step(func() { repeat(s.w.conns[0]) }, func() { repeat(s.w.conns[1]) })
}

func (s *shareCalls) readers() []string {
	require.Equal(s.w.t, backend.OK, s.do(inspect.KeyCall("k")))
	return inspect.StateIn(&s.last).Readers
}

func readCall(token string) backend.Call {
	return backend.Call{Op: backend.Acquire, Token: token, Shared: true}
}

func holdCall(token string) backend.Call {
	return backend.Call{Op: backend.Extend, Token: token, Shared: true}
}

func partCall(token string) backend.Call {
	return backend.Call{Op: backend.Release, Token: token, Shared: true}
}

// The rules of readers, one by one, on both.
func TestDifferentialShared(t *testing.T) {
	w := newTwins(t, 1)
	s := &shareCalls{w: w}
	do := s.do
	readers := s.readers
	write := backend.Call{Op: backend.Acquire, Token: "w"}
	require.Equal(t, backend.OK, do(readCall("b")))
	require.Equal(t, backend.OK, do(readCall("a")))
	require.Equal(t, []string{"a", "b"}, readers())
	require.Equal(t, backend.Held, do(write))
	require.Equal(t, backend.Gone, do(backend.Call{Op: backend.Release, Token: "w"}), "a writer's delete leaves readers alone")
	require.Equal(t, backend.Other, do(backend.Call{Op: backend.Extend, Token: "w"}))
	require.Equal(t, backend.Other, do(backend.Call{Op: backend.Extend, Token: "a"}), "no writer, whatever its token")
	require.Equal(t, backend.Gone, do(partCall("c")))
	require.Equal(t, []string{"a", "b"}, readers())

	require.Equal(t, backend.Mine, do(holdCall("a")))
	require.Equal(t, backend.OK, do(readCall("c")))

	require.Equal(t, backend.Deleted, do(inspect.BreakCall("k", "", "c", time.Minute)))
	require.Equal(t, backend.Broken, do(holdCall("c")))
	require.Equal(t, backend.Gone, do(inspect.BreakCall("k", "", "c", time.Minute)))
	require.Equal(t, []string{"a", "b"}, readers())
	require.Equal(t, backend.Readded, do(holdCall("d")))
	stale := holdCall("a")
	stale.NotAfter = 1
	require.Equal(t, backend.Stale, do(stale))
	kept := partCall("d")
	kept.KeepFor = 30 * time.Second
	require.Equal(t, backend.Deleted, do(kept))
	require.Equal(t, []string{"a", "b", "d"}, readers())
	for _, token := range []string{"a", "b", "d"} {
		require.Equal(t, backend.Deleted, do(partCall(token)))
	}
	require.Equal(t, backend.OK, do(write), "the last one left")
	require.Equal(t, backend.Held, do(readCall("a")))
	require.Equal(t, backend.Other, do(holdCall("a")))
	require.Equal(t, backend.Gone, do(partCall("w")), "no reader, whatever its token")
	require.Equal(t, backend.Mine, do(backend.Call{Op: backend.Extend, Token: "w"}))
	require.Equal(t, backend.Deleted, do(backend.Call{Op: backend.Release, Token: "w"}))
	w.state(t.Context())
}

// An expired reader counts as absent, and a foreign set is left alone.
func TestDifferentialSharedEnds(t *testing.T) {
	w := newTwins(t, 1)
	s := &shareCalls{w: w}
	do := s.do
	write := backend.Call{Op: backend.Acquire, Token: "w"}
	// The next call removes an expired reader, and the key goes with the last reader.
	short := readCall("short")
	short.TTL = 50 * time.Millisecond
	require.Equal(t, backend.OK, do(readCall("a")))
	require.Equal(t, backend.OK, do(short))
	s.until(inspect.KeyCall("k"), func(r backend.Reply) bool { return len(inspect.StateIn(&r).Readers) == 1 })
	require.Equal(t, backend.Readded, do(holdCall("short")), "it is absent, whoever else reads")
	require.Equal(t, backend.Deleted, do(partCall("a")))
	require.Equal(t, backend.Deleted, do(partCall("short")))
	require.Equal(t, backend.OK, do(short))
	s.until(backend.Call{Op: backend.ReadType, Key: "k"}, func(r backend.Reply) bool { return r.Type == "none" })
	require.Equal(t, backend.OK, do(write))

	// Neither a reader with a long TTL that has left nor an expired one blocks the lock.
	for _, gone := range []func(){
		func() {
			s.until(inspect.KeyCall("k"), func(r backend.Reply) bool { return inspect.StateIn(&r).Type == "none" })
			require.Equal(t, backend.OK, do(write))
		},
		func() {
			all := backend.Call{Op: backend.Acquire, Key: "k", Token: "w", TTL: time.Minute, Also: []backend.Names{{Key: "another"}}}
			s.until(all, func(r backend.Reply) bool { return r.Code == backend.OK })
		},
	} {
		require.Equal(t, backend.Deleted, do(backend.Call{Op: backend.Release, Token: "w"}))
		require.Equal(t, backend.OK, do(readCall("a")))
		require.Equal(t, backend.OK, do(short))
		require.Equal(t, backend.Deleted, do(partCall("a")))
		gone()
	}

	// Somebody else's sorted set is left alone.
	require.NoError(t, w.admin.Del(t.Context(), "k").Err())
	w.mem.Delete("k")
	w.putMember("k", "x")
	require.Equal(t, backend.Held, do(readCall("a")))
	require.Equal(t, backend.Other, do(holdCall("a")))
	require.Equal(t, backend.Gone, do(partCall("a")))
	w.state(t.Context())
}
