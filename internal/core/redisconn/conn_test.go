package redisconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// connTo dials a server and runs the connection check.
func connTo(tb testing.TB, opt *redis.Options, timeout time.Duration) *Conn {
	tb.Helper()
	conn, err := New(opt).Dial(tb.Context(), timeout)
	require.NoError(tb, err)
	tb.Cleanup(conn.Close)
	r := redistest.Do(tb, conn, backend.Call{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}})
	require.Equal(tb, backend.OK, r[0].Code, "%v", r[0].Err)
	return conn.(*Conn)
}

func labelledOf(key, token string) backend.Call {
	c := redistest.Acquire(key, token)
	c.Label = "me"
	c.LabelKey = "l:" + key
	return c
}

func extendOf(key, token string) backend.Call {
	return backend.Call{Op: backend.Extend, Key: key, Token: token, MarkKey: "m:" + key, TTL: time.Minute}
}

func releaseOf(key, token string) backend.Call {
	return backend.Call{Op: backend.Release, Key: key, Token: token}
}

var breakScript = scripts.Load("break")

func breakOf(key, token string) backend.Call {
	outcome := func(v backend.Value) backend.Code { return v.Pick(backend.Gone, backend.Deleted, backend.Other) }
	return backend.Evaluation{Script: breakScript, Keys: []string{key, "m:" + key, "l:" + key}, Args: []string{token, "60000"}, Outcome: outcome}.Call("")
}

func checkOf() backend.Call {
	return backend.Call{Op: backend.Check, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}}
}

func sealOf(expect, value string) backend.Call {
	return backend.Call{
		Op: backend.Seal, Value: value,
		SealKeys:  backend.SealKeys{SealKey: "s", QuarantineKey: "q"},
		SealWrite: backend.SealWrite{Expect: expect},
	}
}

// Each operation gets the expected reply code from a real server, and the reads show what the operations have left.
func TestConnOps(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	require.NoError(t, redistest.Admin(t, s).LPush(t.Context(), "list", "x").Err())

	stale := extendOf("a", "t1")
	stale.NotAfter = 1
	keep := releaseOf("a", "t1")
	keep.KeepFor = 40 * time.Second
	for _, step := range []struct {
		call backend.Call
		want backend.Code
	}{
		{redistest.Acquire("a", "t1"), backend.OK},
		{redistest.Acquire("a", "t2"), backend.Held},
		{labelledOf("a", "t2"), backend.Held},
		{labelledOf("b", "t2"), backend.OK},
		{redistest.Acquire("list", "t"), backend.Held},
		{extendOf("a", "t1"), backend.Mine},
		{extendOf("a", "t2"), backend.Other},
		{stale, backend.Stale},
		{extendOf("c", "t3"), backend.Readded},
		{releaseOf("c", "other"), backend.Gone},
		{releaseOf("c", "t3"), backend.Deleted},
		{releaseOf("c", "t3"), backend.Gone},
		{releaseOf("list", "t"), backend.Gone},
		{keep, backend.Deleted},
		{breakOf("b", "wrong"), backend.Other},
		{breakOf("b", "t2"), backend.Deleted},
		{breakOf("b", "t2"), backend.Gone},
		{extendOf("b", "t2"), backend.Broken},
		{sealOf("", "one"), backend.OK},
		{sealOf("", "two"), backend.Other},
		{sealOf("one", "two"), backend.OK},
		{checkOf(), backend.OK},
	} {
		r := redistest.Do(t, c, step.call)[0]
		require.Equal(t, step.want, r.Code, "%v of %q by %q: %v", step.call.Op, step.call.Key, step.call.Token, r.Err)
	}

	r := redistest.Do(t, c, checkOf(), backend.Call{Op: backend.ReadType, Key: "a"}, backend.Call{Op: backend.ReadType, Key: "none"},
		backend.Call{Op: backend.ReadType, Key: "list"}, labelledOf("d", "t4"), backend.Call{Op: backend.Read, Key: "d", LabelKey: "l:d"})
	require.Equal(t, "two", r[0].Seal)
	require.True(t, r[0].Master)
	require.Len(t, r[0].Replid, 40)
	require.Equal(t, "string", r[1].Type)
	require.InDelta(t, 40*time.Second, r[1].TTL, float64(10*time.Second), "shortened by KeepFor")
	require.Equal(t, backend.Reply{Code: backend.OK, Type: "none", TTL: -2}, r[2])
	require.Equal(t, backend.Reply{Code: backend.OK, Type: "list", TTL: -1}, r[3])
	require.Equal(t, "t4", r[5].Seen[0].Token)
	require.Equal(t, "me", r[5].Seen[0].Label)
}

// Calls that are resumed on a server that has lost all or some of the scripts get the usual answers.
func TestConnScriptFlush(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)

	for _, row := range []struct {
		name   string
		loaded []*scripts.Script // what the server knows again by the time of the batch
		held   string            // token at key k
		calls  []backend.Call
		want   []backend.Code
		left   string // what stands at k afterwards
	}{
		{"all", nil, "t", []backend.Call{extendOf("k", "t"), labelledOf("k", "u"), releaseOf("k", "t"), sealOf("", ""), breakOf("x", "y"), checkOf()},
			[]backend.Code{backend.Mine, backend.Held, backend.Deleted, backend.Other, backend.Gone, backend.OK}, ""},
		{"plain acquire between", nil, "", []backend.Call{releaseOf("j", "t"), redistest.Acquire("k", "t"), extendOf("k", "t")},
			[]backend.Code{backend.Gone, backend.OK, backend.Mine}, "t"},
		{"the break ran, the extend comes late", []*scripts.Script{breakScript}, "v", []backend.Call{extendOf("k", "v"), breakOf("k", "v")},
			[]backend.Code{backend.Broken, backend.Deleted}, ""},
		{"the acquire ran", []*scripts.Script{acquireScript}, "", []backend.Call{extendOf("j", "t"), labelledOf("k", "w"), releaseOf("j", "t")},
			[]backend.Code{backend.Readded, backend.OK, backend.Deleted}, "w"},
		{"the re-adding extend ran", []*scripts.Script{extendScript}, "", []backend.Call{releaseOf("j", "t"), extendOf("k", "t")},
			[]backend.Code{backend.Gone, backend.Readded}, "t"},
		{"the seal ran", []*scripts.Script{sealScript}, "", []backend.Call{releaseOf("j", "t"), sealOf("", "new")}, []backend.Code{backend.Gone, backend.OK}, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			require.NoError(t, admin.FlushDB(t.Context()).Err())
			require.NoError(t, admin.ScriptFlush(t.Context()).Err())
			for _, sc := range scripts.All() {
				c.known[sc.SHA] = true
			}
			for _, sc := range row.loaded {
				require.Equal(t, sc.SHA, admin.ScriptLoad(t.Context(), sc.Source).Val())
			}
			if row.held != "" {
				require.NoError(t, admin.Set(t.Context(), "k", row.held, time.Minute).Err())
			}

			for range 2 { // the second time it has the scripts again
				require.Equal(t, row.want, redistest.Codes(redistest.Do(t, c, row.calls...)))
				require.Equal(t, row.left, admin.Get(t.Context(), "k").Val())
				require.NoError(t, admin.FlushDB(t.Context()).Err())
				if row.held != "" {
					require.NoError(t, admin.Set(t.Context(), "k", row.held, time.Minute).Err())
				}
				if row.loaded != nil {
					break // with all scripts there, the answers are others
				}
			}
		})
	}
}

// A batch to a stopped server fails after the timeout, without replies, and the connection stays unusable. A new dial
// fails in bounded time, too.
func TestConnTimeout(t *testing.T) {
	const timeout = 400 * time.Millisecond // in which a server on a busy machine answers
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	c := connTo(t, &redis.Options{Addr: s.Addr()}, timeout)
	s.Stop()
	defer s.Cont()
	replies := make([]backend.Reply, 2)
	start := time.Now()
	require.ErrorContains(t, backend.Do(c, []backend.Call{redistest.Acquire("a", "t"), checkOf()}, replies), "timeout")
	require.GreaterOrEqual(t, time.Since(start), timeout)
	require.Less(t, time.Since(start), 5*time.Second)
	require.Equal(t, []backend.Code{backend.None, backend.None}, redistest.Codes(replies))
	require.Error(t, backend.Do(c, []backend.Call{redistest.Acquire("a", "t")}, replies[:1]), "it is of no more use")
	require.Equal(t, backend.None, replies[0].Code)

	_, err := New(&redis.Options{Addr: s.Addr()}).Dial(t.Context(), timeout/4)
	require.Error(t, err)
	require.Less(t, time.Since(start), 5*time.Second)
}

// On a server that has become a replica, an acquire and an extend fail with READONLY, and the check shows that it is no
// master.
func TestConnReadOnly(t *testing.T) {
	s := redistest.Start(t, 2, redisproc.Options{})
	c := connTo(t, &redis.Options{Addr: s[0].Addr()}, 5*time.Second)
	host, port, _ := strings.Cut(s[1].Addr(), ":")
	require.NoError(t, redistest.Admin(t, s[0]).Do(t.Context(), "replicaof", host, port).Err())
	r := redistest.Do(t, c, redistest.Acquire("a", "t"), extendOf("a", "t"), checkOf())
	require.Equal(t, []backend.Code{backend.Error, backend.Error, backend.OK}, redistest.Codes(r))
	require.ErrorContains(t, r[0].Err, "READONLY")
	require.ErrorContains(t, r[1].Err, "READONLY")
	require.False(t, r[2].Master)
}

// On a server that is out of memory, calls that would set a key fail with OOM, while a release, a check and a hello still
// work.
func TestConnOutOfMemory(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	redistest.Do(t, c, redistest.Acquire("a", "t"))
	require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "maxmemory", "1").Err())
	r := redistest.Do(t, c, redistest.Acquire("b", "t"), labelledOf("b", "t"), extendOf("b", "t"), releaseOf("a", "t"), checkOf(),
		backend.Call{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}})
	require.Equal(t, []backend.Code{backend.Error, backend.Error, backend.Error, backend.Deleted, backend.OK, backend.OK}, redistest.Codes(r))
	for _, r := range r[:3] {
		require.ErrorContains(t, r.Err, "OOM")
	}
	require.EqualValues(t, 1, r[5].Facts.MaxMemory)
}

// A server checks its memory only until a script has written, so no delete may precede the first SET.
func TestAFullServerGrantsNoLocksOverExpiredReaders(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	require.NoError(t, admin.ZAdd(t.Context(), "a", redis.Z{Score: 1, Member: "shared:r"}).Err())
	both := redistest.Acquire("a", "t")
	both.Also = []backend.Names{{Key: "b"}}
	require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.ErrorContains(t, redistest.Do(t, c, both)[0].Err, "OOM")
	require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory", "0").Err())
	require.Equal(t, backend.OK, redistest.Do(t, c, both)[0].Code)
}

// The connection check fails, with the reason, for a user without EVAL, EVALSHA or TIME. It passes without the other
// commands of the table, and records if INFO or the killing of connections is not possible.
func TestConnRights(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)

	for _, row := range []struct {
		minus string
		want  []string // in the error of the connection check; nil: it passes
		kill  string   // in KillRefused
	}{
		{"-ping", nil, ""},
		{"-script", nil, ""},
		{"-client|info", nil, "NOPERM"},
		{"-client|id", nil, "NOPERM"},
		{"-eval", []string{"NOPERM", "EVALSHA are needed"}, ""},
		{"-evalsha", []string{"NOPERM", "EVALSHA are needed"}, ""},
		{"-time", []string{"NOPERM", "time"}, ""},
		{"-info", nil, ""},
	} {
		t.Run(row.minus, func(t *testing.T) {
			require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "reset", "on", ">hunter2", "~*", "&*", "+@all", row.minus).Err())
			conn, err := New(&redis.Options{Addr: s.Addr(), Username: "app", Password: "hunter2"}).Dial(t.Context(), 5*time.Second)
			require.NoError(t, err)
			defer conn.Close()

			r := redistest.Do(t, conn, backend.Call{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}})[0]
			if row.want != nil {
				require.Equal(t, backend.Error, r.Code)
				for _, want := range row.want {
					require.ErrorContains(t, r.Err, want)
				}
				return
			}

			require.Equal(t, backend.OK, r.Code, "%v", r.Err)
			require.Equal(t, row.minus == "-info", r.InfoRefused != nil)
			if row.kill == "" {
				require.NoError(t, r.Facts.KillRefused)
			} else {
				require.ErrorContains(t, r.Facts.KillRefused, row.kill)
			}
			require.Equal(t, backend.Gone, redistest.Do(t, conn, releaseOf("a", "t"))[0].Code)
		})
	}
}

// Kill ends another connection only if both its ID and its address match, and also succeeds if that connection is gone.
func TestConnKill(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	a := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	b := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	facts := redistest.Do(t, b, backend.Call{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}})[0].Facts
	require.Equal(t, "standalone", facts.Mode)
	require.NotZero(t, facts.Time)
	require.Len(t, facts.RunID, 40)
	kill := backend.Call{Op: backend.Kill, Client: backend.Client{ClientID: facts.ClientID, Addr: "127.0.0.1:1"}}
	require.Equal(t, backend.OK, redistest.Do(t, a, kill)[0].Code)
	redistest.Do(t, b, checkOf()) // another's address: still there
	kill.Addr = facts.Addr
	for range 2 { // the second time it is gone, which is as good
		require.Equal(t, backend.OK, redistest.Do(t, a, kill)[0].Code)
	}
	require.Error(t, backend.Do(b, []backend.Call{checkOf()}, make([]backend.Reply, 1)))
}

// tellWrites tells of every write on a connection.
type tellWrites struct {
	net.Conn

	wrote chan struct{}
}

func (w *tellWrites) Write(p []byte) (int, error) {
	n, err := w.Conn.Write(p)
	select {
	case w.wrote <- struct{}{}:
	default:
	}
	return n, err
}

// Close makes a batch that waits for a stopped server fail. A second Close is harmless, and later batches fail.
func TestConnCloseInFlight(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	wrote := make(chan struct{}, 1)
	c := connTo(t, &redis.Options{Addr: s.Addr(), Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		return &tellWrites{nc, wrote}, err
	}}, time.Minute)
	s.Stop()
	defer s.Cont()
	<-wrote // the connection check's
	done := make(chan error)
	go func() {
		done <- backend.Do(c, []backend.Call{redistest.Acquire("a", "t"), checkOf()}, make([]backend.Reply, 2))
	}()
	<-wrote
	c.Close()
	select {
	case err := <-done:
		require.Error(t, err)
	case <-time.After(20 * time.Second):
		t.Fatal("Close left a batch waiting")
	}
	c.Close()
	require.Error(t, backend.Do(c, []backend.Call{checkOf()}, make([]backend.Reply, 1)))
}

// This test limits the allocations of an acquire and its release on one node.
func TestConnAllocations(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	replies := make([]backend.Reply, 2)
	acquire := []backend.Call{redistest.Acquire("a", "t"), checkOf()}
	release := []backend.Call{releaseOf("a", "t")}
	var failed error
	got := testing.AllocsPerRun(50, func() {
		clear(replies)
		failed = errors.Join(failed, backend.Do(c, acquire, replies))
		clear(replies)
		failed = errors.Join(failed, backend.Do(c, release, replies[:1]))
	})
	require.NoError(t, failed)
	require.Zero(t, got)
}

// Each batch is read by its own plan, although the sender has planned many others meanwhile.
func TestBatchesInFlightKeepTheirOrderAndPlans(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	type batch struct {
		calls []backend.Call
		want  []backend.Code
	}
	const rounds, ahead = 200, 20
	sent := make(chan batch, 2*rounds)
	far := make(chan struct{})

	go func() {
		defer close(sent)
		for i := range rounds {
			var take, free batch
			for k := range 1 + i%4 {
				key := fmt.Sprint(k)
				token := fmt.Sprint(i)
				take = batch{append(take.calls, redistest.Acquire(key, token), labelledOf(key, "other")), append(take.want, backend.OK, backend.Held)}
				free = batch{append(free.calls, freeCall(key, token)), append(free.want, backend.Deleted)}
			}
			for _, b := range []batch{take, free} {
				c.Send(b.calls)
				sent <- b
			}
			if i == ahead {
				close(far)
			}
		}
	}()

	<-far
	for b := range sent {
		r := make([]backend.Reply, len(b.calls))
		require.NoError(t, c.Receive(b.calls, r))
		require.Equal(t, b.want, redistest.Codes(r))
	}
}

func TestSendReturnsWhenTheServerStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		c := newConn(here, here, time.Second)
		calls := []backend.Call{checkOf()}
		began := time.Now()
		c.Send(calls)
		c.Send(calls) // behind half a batch nothing may be written
		for range 2 {
			require.ErrorIs(t, c.Receive(calls, make([]backend.Reply, 1)), os.ErrDeadlineExceeded)
		}
		require.Equal(t, time.Second, time.Since(began))
	})
}

// A server that works its way through the batches in flight does not hang.
func TestEachBatchInFlightHasTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		c := newConn(here, here, time.Second)
		calls := []backend.Call{redistest.Acquire("a", "t")}
		defer c.Close()
		go io.Copy(io.Discard, there)
		for range 4 {
			c.Send(calls)
		}
		for range 3 {
			time.AfterFunc(time.Second-1, func() { io.WriteString(there, "+OK\r\n") })
			require.NoError(t, c.Receive(calls, make([]backend.Reply, 1)))
		}
		began := time.Now()
		require.ErrorIs(t, c.Receive(calls, make([]backend.Reply, 1)), os.ErrDeadlineExceeded)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestAwaitLeavesAHalfAnsweredBatchToReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		go keepSilent(there)
		c := newConn(here, here, time.Minute)
		calls := []backend.Call{redistest.Acquire("a", "t"), redistest.Acquire("b", "t")}
		defer c.Close()
		for _, rest := range []time.Duration{2 * time.Second, 0} {
			c.Send(calls)
			go func() {
				there.Write([]byte("+OK\r\n$-"))
				time.Sleep(rest)
				there.Write([]byte("1\r\n"))
			}()
			require.Equal(t, rest == 0, c.Await(time.Second))
			replies := make([]backend.Reply, 2)
			require.NoError(t, c.Receive(calls, replies))
			require.Equal(t, []backend.Code{backend.OK, backend.Held}, redistest.Codes(replies))
		}
	})
}
