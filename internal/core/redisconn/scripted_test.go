package redisconn

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// scriptedConn answers each command that is written, in order, with the next of says; then it ends.
type scriptedConn struct {
	net.Conn

	says []string
	sent []string // the first word of each command
	in   strings.Builder
	from int
}

func (c *scriptedConn) Write(p []byte) (int, error) {
	for rest := string(p); rest != ""; {
		var n int
		head, after, _ := strings.Cut(rest, "\r\n")
		_, _ = fmt.Sscanf(head, "*%d", &n)
		for i := range n {
			var size int
			head, after, _ = strings.Cut(after, "\r\n")
			_, _ = fmt.Sscanf(head, "$%d", &size)
			if i == 0 {
				c.sent = append(c.sent, after[:size])
			}
			after = after[size+2:]
		}
		rest = after
		if len(c.says) > 0 {
			c.in.WriteString(c.says[0])
			c.says = c.says[1:]
		}
	}
	return len(p), nil
}

func (c *scriptedConn) Read(p []byte) (int, error) {
	if c.from == c.in.Len() {
		return 0, io.EOF
	}
	n := copy(p, c.in.String()[c.from:])
	c.from += n
	return n, nil
}

func (*scriptedConn) SetReadDeadline(time.Time) error  { return nil }
func (*scriptedConn) SetWriteDeadline(time.Time) error { return nil }
func (*scriptedConn) Close() error                     { return nil }

func scripted(says ...string) (*Conn, *scriptedConn) {
	nc := &scriptedConn{says: says}
	return newConn(nc, nc, time.Second), nc
}

func bulk(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

const noScript = "-NOSCRIPT No matching script.\r\n"

// A batch whose connection breaks keeps the replies that came, and has no closing check.
func TestABrokenBatchHasNoClosingCheck(t *testing.T) {
	c, _ := scripted(":1\r\n", noScript, "*2\r\n$-1\r\n$-1\r\n")
	r := make([]backend.Reply, 3)
	require.Error(t, backend.Do(c, []backend.Call{labelledOf("x", "t"), labelledOf("x", "u"), checkOf()}, r))
	require.Equal(t, []backend.Code{backend.OK, backend.Error, backend.None}, redistest.Codes(r))
}

// After an error the bytes that follow may belong to any call, so no later batch gets them.
func TestAnErrorIsSticky(t *testing.T) {
	c, _ := scripted(":1\r\n", "+OK\r\n", "+OK\r\n")
	calls := []backend.Call{redistest.Acquire("a", "t")}
	c.Send(calls)
	c.Send(calls)
	c.Send(calls)
	for range 3 {
		r := make([]backend.Reply, 1)
		require.ErrorIs(t, c.Receive(calls, r), errProtocol)
		require.Equal(t, backend.None, r[0].Code)
	}
}

// Bytes behind a batch's replies are those of the next batch, if one is in flight.
func TestAReplyThatNobodyAskedForEndsTheConnection(t *testing.T) {
	c, _ := scripted("+OK\r\n", "$-1\r\n+OK\r\n")
	calls := []backend.Call{redistest.Acquire("a", "t")}
	r := make([]backend.Reply, 2)
	c.Send(calls)
	c.Send(calls)
	require.NoError(t, c.Receive(calls, r[:1]))
	require.ErrorIs(t, c.Receive(calls, r[1:]), errProtocol)
}

// An answer of a wrong kind may be another call's: the connection is of no more use.
func TestAWrongKindEndsTheConnection(t *testing.T) {
	for op, said := range map[backend.Op]string{
		backend.Release: "+OK\r\n", backend.Acquire: ":1\r\n", backend.Check: ":1\r\n$1\r\nx\r\n", backend.ReadType: ":1\r\n:1\r\n", backend.Extend: "$-1\r\n",
	} {
		c, _ := scripted(said)
		r := make([]backend.Reply, 1)
		require.ErrorIs(t, backend.Do(c, []backend.Call{{Op: op, Key: "a", Token: "t"}}, r), errProtocol, "%v", op)
		require.NotEqual(t, backend.OK, r[0].Code)
	}
}

// The length of a text is no number.
func TestAStringsLengthIsNotReadAsAnInteger(t *testing.T) {
	c, _ := scripted("*6\r\n" + bulk("0") + bulk("other") + ":0\r\n" + strings.Repeat(bulk(""), 3))
	require.Equal(t, backend.Other, redistest.Do(t, c, backend.Call{Op: backend.Seal})[0].Code, "nothing was written")
}

// OnConnect may say HELLO 3.
func TestOnConnectMaySayHello3(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	connTo(t, &redis.Options{Addr: s.Addr(), OnConnect: func(ctx context.Context, cn *redis.Conn) error {
		return cn.Hello(ctx, 3, "", "", "").Err()
	}}, 5*time.Second)
}

// A server caches no script for a call that its ACL refuses. The calls behind that one must not meet NOSCRIPT forever.
func TestAResumedCallBringsTheSourceItselfAfterARefusal(t *testing.T) {
	const denied = "-NOPERM no access to the key\r\n"
	c, nc := scripted(denied, noScript, denied, ":1\r\n")
	calls := []backend.Call{{Op: backend.Release, Key: "forbidden"}, {Op: backend.Release, Key: "allowed", Resumed: true}}
	for range 2 {
		require.NoError(t, backend.Do(c, calls, make([]backend.Reply, 2)))
	}
	require.Equal(t, []string{"eval", "evalsha", "eval", "eval"}, nc.sent)
}
