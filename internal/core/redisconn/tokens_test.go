package redisconn_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Tokens are compared byte by byte, whatever is in them, by SET's holder and in every
// script: one that differs in a byte, or in how it would read, is another.
func TestTokensAreComparedByteByByte_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	conn, err := redisconn.New(&redis.Options{Addr: s.Addr()}).Dial(t.Context(), 5*time.Second)
	require.NoError(t, err)
	defer conn.Close()

	const key = "lock:x"
	for _, c := range []struct{ token, other string }{
		{"a\x00b", "a\x00c"}, {"a\x00b", "a"}, {"%s%d%", "%s%d"}, {"é", "e\u0301"}, {"\xff\xfe", "\ufffd\ufffd"}, {"1", "1.0"}, {"0x10", "16"}, {"nil", ""}, {" a", "a "},
		{"a\r\nb", "a\nb"}, {`"a"`, "a"}, {strings.Repeat("x", 1<<16), strings.Repeat("x", 1<<16-1) + "y"},
	} {
		extend := func(token string) backend.Call {
			return backend.Call{Op: backend.Extend, Key: key, Token: token, TTL: time.Minute, MarkKey: backend.MarkKey(key, token)}
		}
		release := func(token string) backend.Call { return backend.Call{Op: backend.Release, Key: key, Token: token} }

		r := redistest.Do(t, conn, redistest.Acquire(key, c.token), redistest.Acquire(key, c.other),
			inspect.Call(key, ""),
			extend(c.other), extend(c.token), release(c.other), extend(c.token),
			inspect.BreakCall(key, "", c.other, time.Millisecond),
			release(c.token), release(c.token))
		require.Equal(t, []backend.Code{
			backend.OK, backend.Held, backend.OK, backend.Other, backend.Mine, backend.Gone, backend.Mine, backend.Other, backend.Deleted, backend.Gone,
		}, redistest.Codes(r), "%.20q beside %.20q", c.token, c.other)
		require.Equal(t, c.token, inspect.StateIn(&r[2]).Value)
	}
}
