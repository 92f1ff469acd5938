package memnode

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
)

// Acquire writes the lock and its label only if the key is absent, and refuses a TTL below a millisecond.
func TestAcquire(t *testing.T) {
	b := newBench(t)
	c := acquire("k", "a", time.Second)
	c.LabelKey, c.Label = "label", "me"
	require.Equal(t, backend.OK, b.do(c).Code)
	b.stands("k", "a", 1000)
	b.stands("label", "me", 1000)
	c.Token, c.Label = "b", "you"
	require.Equal(t, backend.Held, b.do(c).Code)
	b.stands("label", "me", 1000)
	b.PutList("list")
	require.Equal(t, backend.Held, b.do(acquire("list", "a", time.Second)).Code)
	require.ErrorContains(t, b.do(acquire("new", "a", 999*time.Microsecond)).Err, "ERR invalid expire time")
	b.absent("new")
}

// Extend lengthens the caller's lock or adds it again. It does neither for another holder's lock, for a token that was
// broken, or after NotAfter.
func TestExtend(t *testing.T) {
	b := newBench(t)
	c := backend.Call{Op: backend.Extend, Key: "k", Token: "a", MarkKey: "mark", TTL: 5 * time.Second}
	require.Equal(t, backend.Readded, b.do(c).Code)
	b.stands("k", "a", 5000)
	b.advance(time.Second)
	require.Equal(t, backend.Mine, b.do(c).Code)
	b.stands("k", "a", 5000)

	// It never shortens, and the label lives as long as the lock.
	c.TTL, c.LabelKey, c.Label = time.Second, "label", "me"
	require.Equal(t, backend.Mine, b.do(c).Code)
	b.stands("k", "a", 5000)
	b.stands("label", "me", 5000)

	c.Token = "b"
	require.Equal(t, backend.Other, b.do(c).Code)
	b.stands("k", "a", 5000)

	b.Put("mark", "b", 0)
	b.Delete("k")
	require.Equal(t, backend.Broken, b.do(c).Code)
	b.absent("k")
	c.Token = "a"
	require.Equal(t, backend.Readded, b.do(c).Code)

	c.NotAfter = b.fakeClock.now().UnixMicro()
	require.Equal(t, backend.Mine, b.do(c).Code)
	b.advance(time.Microsecond)
	c.TTL = time.Hour
	r := b.do(c)
	require.Equal(t, backend.Stale, r.Code)
	require.Equal(t, c.NotAfter+1, r.Time)
	_, ttl, _ := b.Get("k")
	require.LessOrEqual(t, ttl, time.Second)
}

// Release deletes only the caller's lock, with its label. With KeepFor both stay for that long.
func TestRelease(t *testing.T) {
	b := newBench(t)
	c := backend.Call{Op: backend.Release, Key: "k", Token: "a", LabelKey: "label"}
	require.Equal(t, backend.Gone, b.do(c).Code)
	b.Put("k", "b", 0)
	require.Equal(t, backend.Gone, b.do(c).Code)
	b.stands("k", "b", -1)

	b.Put("k", "a", time.Minute)
	b.Put("label", "me", time.Second)
	c.KeepFor = 2 * time.Second
	require.Equal(t, backend.Deleted, b.do(c).Code)
	b.stands("k", "a", 2000)
	b.stands("label", "me", 2000)
	c.KeepFor = 0
	require.Equal(t, backend.Deleted, b.do(c).Code)
	require.Empty(t, b.Keys())
}

// Break marks the token even if the lock is gone, and deletes the lock and its label only if the lock has that token.
func TestBreak(t *testing.T) {
	b := newBench(t)
	c, mark := inspect.BreakCall("k", "", "a", time.Second), backend.MarkKey("k", "a")
	require.Equal(t, backend.Gone, b.do(c).Code)
	b.stands(mark, "a", 1000)
	b.Put("k", "b", 0)
	require.Equal(t, backend.Other, b.do(c).Code)
	b.Put("k", "a", 0)
	b.Put(backend.LabelKey("k"), "me", 0)
	require.Equal(t, backend.Deleted, b.do(c).Code)
	require.Equal(t, []string{mark}, b.Keys())
}

// Seal replaces only the expected seal, and starts a quarantine if it has a TTL. Check reports the seal and the
// quarantine.
func TestSealAndCheck(t *testing.T) {
	b := newBench(t)
	c := backend.Call{Op: backend.Seal, SealKeys: backend.SealKeys{SealKey: "seal", QuarantineKey: "quarantine"}}
	require.Equal(t, backend.Reply{Code: backend.Other}, b.do(c)) // only looks

	// The seal is written only if the node has the one that the call expects, at first none.
	c.Value = "s1"
	require.Equal(t, backend.Reply{Code: backend.OK, Seal: "s1"}, b.do(c))
	c.Value, c.TTL = "s2", time.Second
	require.Equal(t, backend.Reply{Code: backend.Other, Seal: "s1"}, b.do(c))
	c.Expect = "s1"
	quarantined := backend.Reply{Code: backend.OK, Seal: "s2", Quarantined: true, QuarantineTTL: time.Second}
	require.Equal(t, quarantined, b.do(c))

	// Writing the same seal again starts a new quarantine.
	b.advance(time.Minute)
	c.Expect = "s2"
	require.Equal(t, quarantined, b.do(c))

	check := backend.Call{Op: backend.Check, SealKeys: backend.SealKeys{SealKey: "seal", QuarantineKey: "quarantine"}}
	require.Equal(t, backend.Reply{Code: backend.OK, Seal: "s2", Quarantined: true, Master: true, Replid: b.Replid()}, b.do(check))

	// Keys of another type count as absent.
	b.PutList("seal")
	b.PutList("quarantine")
	require.Equal(t, backend.Reply{Code: backend.OK, Master: true, Replid: b.Replid()}, b.do(check))
}

// Inspect reports a key's type and TTL, and for a string its value and label. ReadType reports only type and TTL.
func TestInspectAndReadType(t *testing.T) {
	b := newBench(t)
	state := func() inspect.State {
		r := b.do(inspect.Call("k", ""))
		return *inspect.StateIn(&r)
	}
	require.Equal(t, inspect.State{Type: "none", TTL: -2}, state())
	b.Put(backend.LabelKey("k"), "me", 0)
	b.Put("k", "a", time.Second)
	require.Equal(t, inspect.State{Type: "string", TTL: time.Second, Value: "a", Label: "me"}, state())
	require.Equal(t, backend.Reply{Code: backend.OK, Type: "string", TTL: time.Second}, b.do(backend.Call{Op: backend.ReadType, Key: "k"}))
	b.PutList("k")
	require.Equal(t, inspect.State{Type: "list", TTL: -1}, state())
}

// Keys lists the matching keys of any type, sorted and without those that have expired.
func TestScans(t *testing.T) {
	b := newBench(t)
	b.Put("redlock:seal:b", "1", 0)
	b.Put("redlock:seal:a", "1", 0)
	b.Put("lock:x", "1", time.Second)
	b.PutList("lock:a")
	require.Equal(t, []string{"lock:a", "lock:x"}, b.do(backend.Call{Op: backend.Keys, Match: "lock:*"}).Values)
	b.advance(2 * time.Second)
	require.Equal(t, []string{"lock:a", "redlock:seal:a", "redlock:seal:b"}, b.do(backend.Call{Op: backend.Keys, Match: "*"}).Values)
}

func TestAnotherTypeIsRefused(t *testing.T) {
	b := newBench(t)
	b.PutList("list")
	for _, c := range []backend.Call{
		{Op: backend.Extend, Key: "none", MarkKey: "list", TTL: time.Second},
		{Op: backend.Seal, Value: "s", SealKeys: backend.SealKeys{SealKey: "list"}},
		{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "list"}},
	} {
		r := b.do(c)
		require.Equal(t, backend.Error, r.Code, "%v", c.Op)
		require.ErrorContains(t, r.Err, "WRONGTYPE", "%v", c.Op)
	}
	// Calls on a lock take it for another holder's.
	require.Equal(t, backend.Other, b.do(inspect.BreakCall("list", "", "a", time.Second)).Code)
	require.Equal(t, backend.Other, b.do(backend.Call{Op: backend.Raise, Key: "list"}).Code)
	require.Equal(t, backend.Gone, b.do(backend.Call{Op: backend.Release, Key: "list"}).Code)
	require.Equal(t, backend.Other, b.do(backend.Call{Op: backend.Extend, Key: "list", TTL: time.Second}).Code)
	require.Equal(t, []string{"list", backend.MarkKey("list", "a")}, b.Keys()) // break.lua marks first
}

func TestReplicaRefusesWrites(t *testing.T) {
	b := newBench(t)
	b.Put("k", "a", time.Minute)
	before := b.Replid()

	b.Demote()
	require.Equal(t, before, b.Replid())

	for _, c := range []backend.Call{
		acquire("k", "a", time.Second),
		{Op: backend.Extend, Key: "k", Token: "a", TTL: time.Hour},
		{Op: backend.Extend, Key: "k", Token: "a", TTL: time.Millisecond},
		{Op: backend.Extend, Key: "k", Token: "a", TTL: time.Second, LabelKey: "label"},
		{Op: backend.Extend, Key: "none", Token: "a", TTL: time.Second},
		{Op: backend.Release, Key: "k", Token: "a"},
		{Op: backend.Release, Key: "k", Token: "a", KeepFor: time.Second},
		inspect.BreakCall("k", "", "b", time.Second),
		{Op: backend.Seal, Value: "s", SealKeys: backend.SealKeys{SealKey: "seal"}},
	} {
		require.ErrorContains(t, b.do(c).Err, "READONLY", "%+v", c)
	}

	// What does not write is answered.
	require.Equal(t, backend.Other, b.do(backend.Call{Op: backend.Extend, Key: "k", Token: "b", TTL: time.Second}).Code)
	require.Equal(t, backend.Other, b.do(backend.Call{Op: backend.Seal, SealKeys: backend.SealKeys{SealKey: "seal"}}).Code)
	require.False(t, b.hello().Master)

	b.Promote()
	require.True(t, b.hello().Master)
	require.NotEqual(t, before, b.Replid())
	require.Equal(t, []string{"k"}, b.Keys())
}
