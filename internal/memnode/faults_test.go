package memnode

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// newProcess demands that both ids changed and the old sessions are gone.
func (b *bench) newProcess(run, repl string) {
	b.t.Helper()
	require.NotEqual(b.t, run, b.RunID())
	require.NotEqual(b.t, repl, b.Replid())
	require.ErrorIs(b.t, b.Exec(b.s, make([]backend.Call, 1), make([]backend.Reply, 1)), io.EOF)
	b.s = b.NewSession()
	f := b.hello().Facts
	require.EqualValues(b.t, 1, f.ClientID)
	require.Zero(b.t, f.UptimeSecond)
}

func TestKillAndStartKeepTheData(t *testing.T) {
	b := newBench(t)
	b.Put("k", "a", time.Minute)
	run, repl := b.RunID(), b.Replid()
	b.advance(10 * time.Second)
	b.Start() // it serves: no restart
	require.Equal(t, run, b.RunID())
	b.Kill()
	require.ErrorIs(t, b.Exec(b.s, nil, nil), io.EOF)
	early := b.NewSession()
	b.Start()
	require.ErrorIs(t, b.Exec(early, nil, nil), io.EOF)
	b.newProcess(run, repl)
	b.stands("k", "a", 50_000)
}

func TestForgetIsARestartWithEmptyMemory(t *testing.T) {
	b := newBench(t)
	for _, kill := range []bool{false, true} {
		b.Put("k", "a", 0)
		run, repl := b.RunID(), b.Replid()
		if kill {
			b.Kill()
		}
		b.Forget()
		b.newProcess(run, repl)
		require.Empty(t, b.Keys())
	}
}

func TestFlushKeepsAllButTheData(t *testing.T) {
	b := newBench(t)
	b.Put("k", "a", 0)
	before := b.hello()
	b.Flush()
	require.Empty(t, b.Keys())
	require.Equal(t, before, b.hello())
}

func TestRestoreBringsBackACopy(t *testing.T) {
	b := newBench(t)
	b.Put("old", "a", time.Minute)
	snap := b.Snapshot()
	b.Put("new", "b", 0)
	b.Delete("old")
	b.advance(20 * time.Second)
	before := b.hello()

	for range 2 { // a copy can be used again
		repl := b.Replid()
		b.Restore(snap)
		require.NotEqual(t, repl, b.Replid())
		b.stands("old", "a", 40_000) // the minute less the 20 s that have passed, in milliseconds
		b.absent("new")
		b.Flush()
	}

	after := b.hello()
	before.Facts.Replid = b.Replid()
	require.Equal(t, before.Facts, after.Facts) // also the session and the run_id
	require.True(t, after.Master)
}

func TestMoveToTakesWholeKeysOfAPrefix(t *testing.T) {
	from, to := newBench(t), newBench(t)
	to.StepClock(time.Hour)
	from.Put("{a}lock", "token", time.Second)
	from.PutMember("{a}waiters", "channel", time.Minute)
	from.Put("{b}lock", "token", time.Second)
	from.MoveTo(to.Node, "{a}")
	require.Equal(t, []string{"{b}lock"}, from.Keys())
	require.Equal(t, []string{"channel"}, to.Members("{a}waiters"))
	value, ttl, _ := to.Get("{a}lock")
	require.Equal(t, "token", value)
	require.Equal(t, time.Second, ttl)
}

// Refuse fails one operation and RefuseAll fails all, with precedence, until each is lifted with nil. Refused calls count
// as commands.
func TestRefusals(t *testing.T) {
	b := newBench(t)
	oom, loading := errors.New("OOM command not allowed"), errors.New("LOADING")
	b.Refuse(backend.Acquire, oom)
	require.Equal(t, backend.Reply{Code: backend.Error, Err: oom}, b.do(acquire("k", "a", time.Second)))
	require.Equal(t, backend.OK, b.do(backend.Call{Op: backend.ReadType}).Code)
	b.RefuseAll(loading)
	require.Equal(t, loading, b.do(acquire("k", "a", time.Second)).Err)
	require.Equal(t, loading, b.do(backend.Call{Op: backend.ReadType}).Err)
	b.RefuseAll(nil)
	require.Equal(t, oom, b.do(acquire("k", "a", time.Second)).Err)
	b.Refuse(backend.Acquire, nil)
	require.Equal(t, backend.OK, b.do(acquire("k", "a", time.Second)).Code)
	require.ErrorContains(t, b.do(backend.Call{Op: backend.Members}).Err, "unknown command", "it is no Cluster")
	require.Equal(t, 7, b.Commands())
}

// Kill ends a session only if both its id and its address match, and never the caller's own.
func TestClientKill(t *testing.T) {
	b := newBench(t)
	victim := b.NewSession()
	alive := func(s *Session) bool { return b.Exec(s, nil, nil) == nil }
	kill := func(id int64, addr string) {
		require.Equal(t, backend.OK, b.do(backend.Call{Op: backend.Kill, Client: backend.Client{ClientID: id, Addr: addr}}).Code)
	}
	kill(victim.id, "127.0.0.1:1") // an id that was given again after a restart
	kill(99, victim.addr)
	require.True(t, alive(victim))
	kill(victim.id, victim.addr)
	require.False(t, alive(victim))
	kill(victim.id, victim.addr) // gone is fine
	kill(b.s.id, b.s.addr)       // never the one it came by
	require.True(t, alive(b.s))
}

func TestFlushedScriptsLeaveCallsUnfinished(t *testing.T) {
	b := newBench(t)
	b.FlushScripts()
	require.Equal(t, backend.OK, b.do(acquire("k", "a", time.Second)).Code, "a plain command needs none")
	extend := backend.Call{Op: backend.Extend, Key: "k", Token: "a", TTL: time.Minute}
	resumed := extend
	resumed.Resumed = true
	for range 2 {
		require.True(t, b.do(extend).NoScript)
	}
	b.stands("k", "a", 1000)
	require.Equal(t, backend.Reply{Code: backend.Mine}, b.do(resumed))
	require.Equal(t, backend.Reply{Code: backend.Mine}, b.do(extend))
}
