package redisconn

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// olderConn leads to a server that does not know DELIFEQ, and lets it seem to.
type olderConn struct{ net.Conn }

func (c olderConn) Write(p []byte) (int, error) {
	const script = `return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0`
	eval := fmt.Sprintf("*5\r\n$4\r\neval\r\n%s$1\r\n1\r\n", bulk(script))
	if _, err := c.Conn.Write(bytes.ReplaceAll(p, []byte("*3\r\n$7\r\ndelifeq\r\n"), []byte(eval))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// deletesOf is the server's command that compares and deletes, "" where it has none.
func deletesOf(t *testing.T, s *redisproc.Server) string {
	t.Helper()
	command, err := redistest.Admin(t, s).Eval(t.Context(), deletesSource, []string{"k"}).Text()
	require.NoError(t, err)
	return command
}

// plainDialer leads to a server that compares and deletes by that command, or seems to.
func plainDialer(t *testing.T, s *redisproc.Server) (*Dialer, string) {
	t.Helper()
	if command := deletesOf(t, s); command != "" {
		return New(&redis.Options{Addr: s.Addr()}), command
	}
	return New(&redis.Options{Addr: s.Addr(), Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		return olderConn{nc}, err
	}}), delIfEq
}

// freeBy makes the connection release by a command, or by script for "".
func (c *Conn) freeBy(command string) {
	if c.deletes.Store(nil); command != "" {
		c.deletes.Store(&command)
	}
}

// freesBy returns the connection's command for releases, "" if it has none.
func (c *Conn) freesBy() string {
	if command := c.deletes.Load(); command != nil {
		return *command
	}
	return ""
}

// take lets the real server free locks with and without scripts, by chance.
func (w *twins) take() {
	c := w.conns[0].(*Conn)
	c.scriptReleases.Store(0)
	c.freeBy([...]string{w.frees, ""}[w.rnd.IntN(2)])
}

// The script finishes a release that plain commands have left unfinished, and wakes the waiter.
func TestTheScriptFinishesPlainReleases(t *testing.T) {
	const refused = "-ERR unknown command\r\n"
	for name, c := range map[string]struct {
		says []string
		sent []string
		want backend.Reply
	}{
		"freed":                   {[]string{":1\r\n", ":0\r\n"}, nil, backend.Reply{Code: backend.Deleted}},
		"another's":               {[]string{":0\r\n", ":0\r\n"}, nil, backend.Reply{Code: backend.Gone}},
		"somebody waits":          {[]string{":1\r\n", ":1\r\n", ":2\r\n"}, []string{"eval"}, backend.Reply{Code: backend.Deleted, Woken: true}},
		"somebody waits for it":   {[]string{":0\r\n", ":2\r\n", ":2\r\n"}, []string{"eval"}, backend.Reply{Code: backend.Gone, Woken: true}},
		"an older server":         {[]string{refused, ":0\r\n", ":1\r\n"}, []string{"eval"}, backend.Reply{Code: backend.Deleted}},
		"who may not look":        {[]string{":1\r\n", "-NOPERM\r\n", ":0\r\n"}, []string{"eval"}, backend.Reply{Code: backend.Deleted}},
		"refused, then freed too": {[]string{refused, ":1\r\n", ":3\r\n"}, []string{"eval"}, backend.Reply{Code: backend.Deleted, Woken: true}},
	} {
		for _, command := range []string{delIfEq, delEx} {
			conn, nc := scripted(c.says...)
			conn.freeBy(command)
			r := redistest.Do(t, conn, freeCall("a", "t"))
			require.Equal(t, c.want, r[0], name)
			require.Equal(t, append([]string{command, "exists"}, c.sent...), nc.sent, name)
		}
	}
}

// Where somebody waits the script is sooner, so it frees the next ones, until nobody does.
func TestPlainReleasesAreForQuietTimes(t *testing.T) {
	conn, nc := scripted(":1\r\n", ":1\r\n", ":2\r\n")
	conn.freeBy(delIfEq)
	redistest.Do(t, conn, freeCall("a", "t"))
	for i := range 50 + quietReleases {
		nc.says, nc.sent = []string{":1\r\n"}, nil
		if i == 49 {
			nc.says[0] = ":3\r\n" // another one
		}
		redistest.Do(t, conn, freeCall("a", "t"))
		require.Equal(t, []string{"evalsha"}, nc.sent)
	}
	nc.says, nc.sent = []string{":1\r\n", ":0\r\n"}, nil
	redistest.Do(t, conn, freeCall("a", "t"))
	require.Equal(t, []string{delIfEq, "exists"}, nc.sent)
}

// A release without a script leaves what stands behind it in its place: a name that is asked for in
// the same batch is freed by the script, for who waits.
func TestWhichReleasesArePlain(t *testing.T) {
	labelled, kept, shared, several := freeCall("l", "t"), freeCall("k", "t"), freeCall("s", "t"), freeCall("m", "t")
	labelled.LabelKey, kept.KeepFor, shared.Shared, several.Also = "label", time.Second, true, []backend.Names{{Key: "n"}}
	for name, c := range map[string]struct {
		calls []backend.Call
		want  []bool
	}{
		"alone":               {[]backend.Call{freeCall("a", "t"), {Op: backend.Check}}, []bool{true, false}},
		"an undoing":          {[]backend.Call{releaseOf("a", "t")}, []bool{true}},
		"asked for before":    {[]backend.Call{redistest.Acquire("a", "t"), freeCall("a", "t"), freeCall("b", "t")}, []bool{false, true, true}},
		"asked for behind it": {[]backend.Call{freeCall("a", "t"), freeCall("b", "t"), redistest.Acquire("a", "u")}, []bool{false, true, false}},
		"more than a lock":    {[]backend.Call{labelled, kept, shared, freeCall("a", "t")}, []bool{false, false, false, true}},
		"before several":      {[]backend.Call{freeCall("a", "t"), several}, []bool{false, false}},
	} {
		conn := new(Conn)
		require.NotContains(t, conn.planPlain(c.calls, nil), true, name)
		conn.freeBy(delIfEq)
		require.Equal(t, c.want, conn.planPlain(c.calls, nil), name)
	}
}

// A connection may lead to an older server from one moment to the next, and a user may lack the
// command. Locks are freed all the same, and the ACL log stays empty.
func TestReleasesWithoutTheCommand(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin, has := redistest.Admin(t, s), deletesOf(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	require.Equal(t, has, c.freesBy())
	if c.freeBy(delIfEq); has == delIfEq {
		c.freeBy(delEx)
	}
	r := redistest.Do(t, c, redistest.Acquire("a", "t"), redistest.Acquire("b", "t"), freeCall("a", "t"), freeCall("b", "u"), releaseOf("b", "t"))
	require.Equal(t, []backend.Code{backend.OK, backend.OK, backend.Deleted, backend.Gone, backend.Deleted}, redistest.Codes(r))

	rules := []any{"acl", "setuser", "app", "reset", "on", ">hunter2", "~*", "&*", "+@all"}
	if has != "" {
		rules = append(rules, "-"+has)
	}
	require.NoError(t, admin.Do(t.Context(), rules...).Err())
	c = connTo(t, &redis.Options{Addr: s.Addr(), Username: "app", Password: "hunter2"}, 5*time.Second)
	require.Empty(t, c.freesBy())
	r = redistest.Do(t, c, redistest.Acquire("a", "t"), freeCall("a", "t"))
	require.Equal(t, []backend.Code{backend.OK, backend.Deleted}, redistest.Codes(r))
	log, err := admin.ACLLog(t.Context(), 10).Result()
	require.NoError(t, err)
	require.Empty(t, log)
}
