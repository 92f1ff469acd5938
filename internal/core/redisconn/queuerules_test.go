package redisconn_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file is the rules of backend/queue.go, one by one, on a server and on the in-memory node.

// rules are calls about the lock "k" on both twins. Entries listen on the channel "c".
type rules struct {
	*twins
	ears [2]backend.Subscription
	last backend.Reply
}

func newRules(t *testing.T) *rules {
	q := &rules{twins: newTwins(t, 1)}
	for i, d := range []backend.Listener{q.dialer, q.mem.Dialer().(backend.Listener)} {
		ear, err := d.Listen(t.Context(), "c", 5*time.Second)
		require.NoError(t, err)
		t.Cleanup(ear.Close)
		q.ears[i] = ear
	}
	return q
}

func namesOf(key string) backend.Names {
	return backend.Names{Key: key, LabelKey: "l" + key, FenceKey: "f" + key, QueueKey: "q" + key, EndsKey: "e" + key}
}

// onQueue gives a call the keys of its lock's queue, and usual values where it has none.
func onQueue(c backend.Call) backend.Call {
	if c.Key == "" {
		c.Key = "k"
	}
	if c.Lease == 0 {
		c.Lease = 30 * time.Second
	}
	if c.TTL == 0 {
		c.TTL = time.Minute
	}
	k := namesOf(c.Key)
	c.QueueKey = k.QueueKey
	c.EndsKey = k.EndsKey
	c.CounterKey = "t" + c.Key
	return c
}

func entering(who string, number int64) backend.Call {
	return backend.Call{Op: backend.Register, Queue: backend.Queue{Who: who, Number: number, Count: 10}}
}

func leaving(who string) backend.Call {
	return backend.Call{Op: backend.Leave, Queue: backend.Queue{Who: who}}
}

// trying is an acquire in turn. A token that begins with r is a reader's.
func trying(token, who string, number int64) backend.Call {
	return backend.Call{Op: backend.Acquire, Token: token, Shared: token[0] == 'r', Queue: backend.Queue{InTurn: true, Who: who, Number: number}}
}

func freeing(token string) backend.Call {
	return backend.Call{Op: backend.Release, Token: token, Shared: token[0] == 'r'}
}

func yielding(token, channel string) backend.Call {
	return backend.Call{Op: backend.Yield, Token: token, Channel: channel}
}

// do runs a call on both, demands the same reply, and returns that.
func (q *rules) do(c backend.Call) backend.Reply {
	q.t.Helper()
	replies := q.ask([]backend.Call{onQueue(c)})
	require.Empty(q.t, difference(&replies[0][0], &replies[1][0], q.slack()), "%+v", replies)
	q.last = replies[0][0]
	require.NoError(q.t, q.last.Err)
	return q.last
}

// stand enters waiters, numbered from 1.
func (q *rules) stand(entries ...string) {
	for i, who := range entries {
		q.do(entering(who, int64(i+1)))
	}
}

func (q *rules) granted(c backend.Call, why ...any) {
	q.t.Helper()
	require.Equal(q.t, backend.OK, q.do(c).Code, why...)
}

func (q *rules) queued(c backend.Call, why ...any) {
	q.t.Helper()
	require.Equal(q.t, backend.Reply{Code: backend.Held, Queued: true}, q.do(c), why...)
}

// holder returns the value of a lock on both, "" for none.
func (q *rules) holder(key string) string {
	if seen := q.do(backend.Call{Op: backend.Read, Key: key}).Seen; len(seen) > 0 {
		return seen[0].Token
	}
	return ""
}

// members returns a sorted set of both.
func (q *rules) members(key string) []string {
	q.t.Helper()
	members, err := q.admin.ZRange(q.t.Context(), key, 0, -1).Result()
	require.NoError(q.t, err)
	require.ElementsMatch(q.t, members, q.mem.Members(key))
	return members
}

// put sets a string on both, for ever.
func (q *rules) put(key, value string) {
	require.NoError(q.t, q.admin.Set(q.t.Context(), key, value, 0).Err())
	q.mem.Put(key, value, 0)
}

// remove takes a member out of a sorted set on both.
func (q *rules) remove(key, member string) {
	require.NoError(q.t, q.admin.ZRem(q.t.Context(), key, member).Err())
	q.mem.DeleteMember(key, member)
}

// woken demands these messages since the last time and no others, on both.
func (q *rules) woken(want ...string) {
	q.t.Helper()
	for i, conn := range q.conns {
		end := backend.Call{Key: "end", Queue: backend.Queue{Who: "c.end", Number: 1, Count: 1}}
		for _, op := range []backend.Op{backend.Register, backend.Notify, backend.Leave} {
			end.Op = op
			redistest.Do(q.t, conn, onQueue(end))
		}

		var heard []string
		for {
			m, err := q.ears[i].Next()
			require.NoError(q.t, err)
			if m == backend.WakeUp+end.Who {
				break
			}
			heard = append(heard, m)
		}
		require.Equal(q.t, want, heard, "twin %d", i)
	}
}

// outlive waits until all that was written with that time to live has expired on both.
func (q *rules) outlive(ttl time.Duration) {
	timer := backend.Call{Op: backend.Acquire, Key: "timer", Token: "timer", TTL: ttl + time.Millisecond}
	for _, conn := range q.conns {
		redistest.Do(q.t, conn, timer)
		require.Eventually(q.t, func() bool {
			return redistest.Do(q.t, conn, backend.Call{Op: backend.ReadType, Key: "timer"})[0].Type == "none"
		}, 5*time.Second, time.Millisecond)
	}
}

// briefly runs a call that writes something for some milliseconds, and waits until those are over.
func (q *rules) briefly(c backend.Call) {
	c.Lease = 5 * time.Millisecond
	c.TTL = 5 * time.Millisecond
	q.ask([]backend.Call{onQueue(c)}) // the replies depend on how fast the machine is
	q.outlive(c.Lease)
}

func TestRegisterReturnsTheQueuePosition(t *testing.T) {
	q := newRules(t)
	before := time.Now().UnixMicro()
	p := *q.do(entering("c.1w", 0)).QueuePosition
	require.GreaterOrEqual(t, p.Offer, before)
	require.Equal(t, backend.QueuePosition{Offer: p.Offer}, p)
	require.Empty(t, q.mem.Keys(), "a poll without a number writes nothing")

	q.do(entering("c.2w", 20))
	q.do(entering("c.1w", 20))
	q.do(entering("c.3w", 10))
	require.Equal(t, []string{"c.3w", "c.1w", "c.2w"}, q.members("qk"), "by number, then by name")
	require.Empty(t, q.holder("k"))
	require.Zero(t, q.do(entering("c.3w", 10)).QueuePosition.Wait)
	p = *q.do(entering("c.2w", 20)).QueuePosition
	require.Equal(t, [2]int{2, 3}, [2]int{p.Ahead, p.Length})
	require.InDelta(t, 30*time.Second, p.Wait, float64(10*time.Second))
	require.Equal(t, 3, q.do(entering("c.9w", 0)).QueuePosition.Ahead)
	few := entering("c.2w", 20)
	few.Count = 1
	require.Equal(t, 1, q.do(few).QueuePosition.Ahead)
	require.Equal(t, 0, q.do(entering("c.2w", 5)).QueuePosition.Ahead, "a smaller number replaces the former, too")

	const far = 1<<52 + 12345 // ahead of the clock, and with more digits than Lua prints
	require.EqualValues(t, far+1, q.do(entering("c.4f", far)).QueuePosition.Offer)
	require.Zero(t, q.last.QueuePosition.Counter)
	raise := entering("c.4f", 0)
	for _, highest := range []int64{far + 10, far + 5, 0} {
		raise.Highest = highest
		p = *q.do(raise).QueuePosition
		require.Equal(t, [2]int64{far + 10, far + 11}, [2]int64{p.Counter, p.Offer})
	}
	require.Equal(t, fmt.Sprint(far+10), q.holder("tk"))
	require.Greater(t, q.last.Seen[0].TTL, 45*time.Second)
	q.put("tk", "no number")
	require.Zero(t, q.do(raise).QueuePosition.Counter)

	q.woken()
}

func TestEntryInfoIsReplacedAndRemovedWithItsEntry(t *testing.T) {
	q := newRules(t)
	c := entering("c.1w", 1)
	c.EntryInfo = "c.1w\n1 1 a"
	q.do(c)
	c.LastEntryInfo = c.EntryInfo
	q.do(c)
	require.ElementsMatch(t, []string{"c.1w", "c.1w\n1 1 a"}, q.members("ek"))
	c.EntryInfo = "c.1w\n1 2 a"
	q.do(c)
	require.ElementsMatch(t, []string{"c.1w", "c.1w\n1 2 a"}, q.members("ek"))
	c.Op = backend.Leave
	c.LastEntryInfo = c.EntryInfo
	q.do(c)
	require.Empty(t, q.mem.Keys())
	q.state(t.Context())

	q.do(entering("c.2w", 2))
	c.Op = backend.Register
	q.briefly(c)
	require.Equal(t, 0, q.do(entering("c.2w", 2)).QueuePosition.Ahead)
	require.Equal(t, []string{"c.2w"}, q.members("ek"))
}

func TestRepliesShowTheStateOfEachLock(t *testing.T) {
	q := newRules(t)
	long := strings.Repeat("x", 300)
	q.granted(backend.Call{Op: backend.Acquire, Key: "a", Token: "holder", LabelKey: "la", Label: "me"})
	q.put("b", long)
	q.granted(backend.Call{Op: backend.Acquire, Key: "c", Token: "r1", Shared: true})
	q.putMember("d", "somebody else's set")

	// Readers whose time is up, under a key that another reader has prolonged.
	q.granted(trying("r1", "", 0))
	q.briefly(trying("r2", "", 0))
	q.remove("k", "shared:r1")

	// A read shows each lock that is held, by its index. TTLs are cut to a second, since real time passes.
	read := backend.Call{Op: backend.Read, LabelKey: "lk"}
	for _, key := range []string{"a", "free", "b", "c", "d"} {
		read.Also = append(read.Also, namesOf(key))
	}
	seen := slices.Clone(q.do(read).Seen)
	for i := range seen {
		seen[i].TTL = min(seen[i].TTL, time.Second)
	}
	require.Equal(t, []backend.KeyState{
		{Index: 1, Type: "string", TTL: time.Second, Token: "holder", Label: "me"},
		{Index: 3, Type: "string", TTL: -1, Token: long[:256]},
		{Index: 4, Type: backend.Readers, TTL: time.Second},
		{Index: 5, Type: "zset", TTL: time.Second},
	}, seen)

	// A refused acquire shows the same locks.
	read.Op = backend.Acquire
	read.Token = "all"
	require.Len(t, q.do(read).Seen, 4)
	require.Equal(t, backend.Held, q.last.Code)
	require.Equal(t, []string{"shared:r2"}, q.members("k"), "neither call writes")

	// A label is read only if the call names its key.
	read.Op = backend.Read
	read.LabelKey = ""
	require.Empty(t, q.do(read).Seen[0].Label)

	read.TokensOnly = true
	seen[0].Label = ""
	seen[1].TTL = 0
	seen[1].Untimed = true // "holder" counts as the older token
	tokens := slices.Clone(q.do(read).Seen)
	for i := range tokens {
		tokens[i].TTL = min(tokens[i].TTL, time.Second)
	}
	require.Equal(t, seen, tokens)

	require.Equal(t, "me", q.do(backend.Call{Op: backend.Register, Key: "a", LabelKey: "la"}).Seen[0].Label)
	require.Empty(t, q.do(entering("c.1w", 0)).Seen)
	q.granted(trying("writer", "", 0), "a lock that a poll shows as free can be acquired")
}

func TestAReleaseReservesForTheFirstEntry(t *testing.T) {
	q := newRules(t)
	q.granted(trying("holder", "", 0), "nobody queues")
	q.stand("c.1w", "c.2w")
	require.Equal(t, backend.Reply{Code: backend.Held}, q.do(trying("t", "c.1w", 1)))
	q.granted(trying("holder", "", 0), "the holder needs no turn")

	require.Equal(t, backend.Reply{Code: backend.Deleted}, q.do(freeing("holder")))
	require.Equal(t, "reserved:c.1w", q.holder("k"))
	require.InDelta(t, 20*time.Second, q.last.Seen[0].TTL, float64(10*time.Second), "as long as the entry")
	q.woken("2c.1w")
	require.Equal(t, backend.Held, q.do(backend.Call{Op: backend.Acquire, Token: "plain"}).Code)
	q.queued(trying("t", "", 0))
	q.queued(trying("t", "c.2w", 2))
	q.queued(trying("t", "c.1w", 2), "the entry has not moved to the caller's number yet")
	require.Equal(t, "reserved:c.1w", q.holder("k"))

	q.do(entering("c.0w", 1))
	q.queued(trying("t", "c.1w", 1), "a reservation is no turn")
	fenced := trying("t", "c.0w", 1)
	fenced.FenceKey = "fk"
	fenced.Block = 1
	fenced.FenceTTL = time.Minute
	fenced.LabelKey = "lk"
	fenced.Label = "me"
	q.granted(fenced, "the first entry takes what was reserved for another")
	require.Positive(t, q.last.Fence)
	require.Equal(t, "me", q.holder("lk"))

	require.Equal(t, backend.Gone, q.do(freeing("other")).Code)
	require.Equal(t, "t", q.holder("k"))
	q.woken("2c.0w") // the lock may be free on the other nodes
	for _, who := range []string{"c.0w", "c.1w", "c.2w"} {
		q.do(leaving(who))
	}
	q.woken()
	require.Equal(t, backend.Reply{Code: backend.Deleted}, q.do(freeing("t")))
	q.woken()
	require.Empty(t, q.holder("k"))
}

func TestAClaimIsWithdrawnOnlyByItsToken(t *testing.T) {
	q := newRules(t)
	claim := func(token string, ttl time.Duration) {
		q.compare([]backend.Call{{Op: backend.Claim, ClaimKey: "ak", Token: token, TTL: ttl}})
	}

	claim("first", time.Minute)
	claim("second", time.Minute)
	claim("first", 0)
	require.Equal(t, "second", q.holder("ak"))

	claim("second", 0)
	require.Empty(t, q.holder("ak"))
}

func TestAnEntryNeedsBothSetsAndTime(t *testing.T) {
	q := newRules(t)
	q.stand("c.1w", "c.2r", "c.3w", "c.4r")
	q.briefly(entering("c.0w", 1))
	q.remove("ek", "c.1w")
	q.remove("ek", "c.3w")
	q.do(freeing("t"))
	require.Equal(t, "reserved:c.2r", q.holder("k"))
	q.woken("2c.2r", "2c.4r")
}

// When the first entry leaves the queue or goes to its back, the next one is woken and takes over the reservation, if
// there is one. After the last entry, no key is left.
func TestTheTurnPassesOn(t *testing.T) {
	q := newRules(t)
	q.stand("c.1w", "c.2w", "c.3w", "c.4w", "c.5w")
	q.do(leaving("c.5w"))
	q.woken()
	q.do(leaving("c.1w"))
	q.woken("2c.2w")
	require.Empty(t, q.holder("k"), "a free lock is not reserved")

	q.do(freeing("t"))
	q.woken("2c.2w")
	longer := entering("c.3w", 3)
	longer.Lease = time.Hour
	q.do(longer)
	q.do(entering("c.2w", 2))
	q.woken()
	require.Equal(t, "reserved:c.3w", q.do(entering("c.2w", 9)).Seen[0].Token, "the entry went to the back")
	require.LessOrEqual(t, q.last.Seen[0].TTL, 30*time.Second, "with the time that it had left")
	q.woken("2c.3w")

	q.do(freeing("t"))
	q.do(leaving("c.3w"))
	require.Equal(t, "reserved:c.4w", q.holder("k"))
	require.LessOrEqual(t, q.last.Seen[0].TTL, 30*time.Second, "and no longer than the entry lives")
	q.woken("2c.3w", "2c.4w")

	q.do(entering("c.0w", 1))
	q.do(leaving("c.4w"))
	require.Equal(t, "reserved:c.0w", q.holder("k"), "also from an entry that was not first")
	q.do(leaving("c.2w"))
	q.woken("2c.0w")
	q.do(leaving("c.0w"))
	q.woken()
	require.Empty(t, q.mem.Keys())
	q.state(t.Context())
}

func TestReadersHaveTheTurnTogether(t *testing.T) {
	q := newRules(t)
	q.granted(trying("writer", "", 0))
	var crowd, calls []string
	for i := range 40 { // more than a page of queue.lua
		crowd = append(crowd, fmt.Sprint("c.", i, "r"))
		calls = append(calls, fmt.Sprint("2c.", i, "r"))
	}
	q.stand(append(crowd, "c.1f", "c.99r")...)
	q.do(freeing("writer"))
	q.woken(calls...)
	require.Equal(t, "reserved:c.0r", q.holder("k"))
	require.Equal(t, 0, q.do(entering("c.39r", 40)).QueuePosition.Ahead)
	require.Equal(t, 1, q.do(entering("c.99r", 42)).QueuePosition.Ahead)
	require.Equal(t, 1, q.do(entering("c.100r", 0)).QueuePosition.Ahead)
	q.queued(trying("r1", "c.99r", 42))
	q.queued(trying("r1", "", 0), "a writer queues")
	q.queued(trying("r1", "c.39r", 41))
	q.queued(trying("writer", "c.39r", 40))

	q.granted(trying("r1", "c.39r", 40))
	q.granted(trying("r2", "c.0r", 1))
	q.granted(trying("r2", "", 0), "a reader that holds the lock needs no turn")
	for _, who := range crowd {
		q.do(leaving(who))
	}
	q.do(freeing("r1"))
	q.woken(calls[1:]...) // each reader the next one only, and no writer under readers
	q.do(leaving("c.1f"))
	q.woken("2c.99r")
	q.granted(trying("r3", "", 0), "only readers queue")

	q.do(freeing("r2"))
	q.do(freeing("r3"))
	q.woken("2c.99r")
	require.Equal(t, "reserved:c.99r", q.holder("k"))
	q.granted(trying("r4", "c.99r", 42))
	q.do(entering("c.1w", 1))
	q.do(freeing("r4"))
	require.Equal(t, "reserved:c.1w", q.holder("k"))
	q.woken("2c.1w")
}

func TestSeveralLocksNeedAllTurns(t *testing.T) {
	q := newRules(t)
	on := func(key string, c backend.Call) backend.Call {
		c.Key = key
		return c
	}
	all := trying("t", "c.2w", 2)
	all.Also = []backend.Names{namesOf("j")}
	all.LabelKey = "lk"
	all.Label = "me"
	all.FenceKey = "fk"
	all.Block = 1
	all.FenceTTL = time.Minute
	q.do(entering("c.2w", 2))
	q.do(freeing("other"))
	q.do(on("j", entering("c.1w", 1)))
	q.queued(all)
	require.Equal(t, "reserved:c.2w", q.holder("k"))

	q.granted(on("j", trying("holder", "c.1w", 1)))
	q.do(on("j", leaving("c.1w")))
	require.Equal(t, backend.Held, q.do(all).Code)
	require.Equal(t, []string{"reserved:c.2w", "holder"}, []string{q.last.Seen[0].Token, q.last.Seen[1].Token})
	require.Equal(t, "reserved:c.2w", q.holder("k"))

	q.do(on("j", freeing("holder")))
	q.granted(all)
	require.Equal(t, []string{"t", "t", "me", "me"}, []string{q.holder("k"), q.holder("j"), q.holder("lk"), q.holder("lj")})
	q.do(on("j", entering("c.3w", 3)))
	all.Op = backend.Release
	require.Equal(t, backend.Deleted, q.do(all).Code)
	require.Equal(t, []string{"reserved:c.2w", "reserved:c.3w"}, []string{q.holder("k"), q.holder("j")})
}

func TestAPauseLeavesTheLockToOthers(t *testing.T) {
	q := newRules(t)
	q.granted(trying("holder", "", 0))
	q.stand("c.1w")
	q.do(yielding("holder", "another"))
	require.Contains(t, q.members("ek"), "yield", "the first process has not asked")
	q.do(freeing("stranger"))
	q.woken("2c.1w")
	asking := entering("c.1w", 1)
	asking.Highest = 1
	q.do(asking)
	q.do(yielding("holder", "another"))
	require.NotContains(t, q.members("ek"), "yield", "another process is first, and has asked")
	q.do(yielding("holder", "c"))
	require.Equal(t, 0, q.do(entering("c.1w", 1)).QueuePosition.Ahead, "something stands at the lock")
	require.Greater(t, q.do(backend.Call{Op: backend.ReadType, Key: "ek"}).TTL, 45*time.Second)

	q.do(freeing("holder"))
	q.woken("2c.1w")
	require.Empty(t, q.holder("k"))
	q.queued(trying("t", "c.1w", 1))
	require.Equal(t, 1, q.do(entering("c.1w", 1)).QueuePosition.Ahead)
	require.Greater(t, q.last.QueuePosition.Wait, 45*time.Second)
	q.granted(backend.Call{Op: backend.Acquire, Token: "outsider"})
	q.do(freeing("outsider"))
	q.granted(trying("t", "c.1w", 1))
	q.do(leaving("c.1w"))

	// Without entries the ends key has only the pause.
	for _, batch := range [][]backend.Call{{onQueue(freeing("outsider"))}, {onQueue(freeing("a")), onQueue(freeing("b"))}} {
		q.do(yielding("t", "c"))
		q.do(freeing("t"))
		q.queued(trying("t", "", 0))
		q.queued(trying("r1", "", 0))
		q.compare(batch)
		q.granted(trying("t", "", 0))
	}
	q.do(freeing("t"))
	q.briefly(yielding("t", "c"))
	q.granted(trying("t", "", 0), "the pause is over")
}

func TestNotifyWakesTheFirstEntries(t *testing.T) {
	q := newRules(t)
	notify := func(count int) { q.granted(backend.Call{Op: backend.Notify, Queue: backend.Queue{Count: count}}) }
	notify(1)
	q.stand("c.1w", "c.2w", "c.3w")
	q.briefly(entering("c.0w", 1))
	notify(0)
	q.woken()
	notify(2)
	q.woken("2c.1w", "2c.2w")
	notify(9)
	q.woken("2c.1w", "2c.2w", "2c.3w")
	require.Empty(t, q.holder("k"))
}

// A release must succeed even if its wake-up is refused.
func TestRelease_SucceedsWithoutTheRightToWakeWaiters(t *testing.T) {
	q := newRules(t)
	q.stand("c.1w")
	several := freeing("t")
	several.Also = []backend.Names{namesOf("j")}
	for _, lacks := range []string{"-publish", "-@sortedset", "-exists"} {
		require.NoError(t, q.admin.Do(t.Context(), "acl", "setuser", "app", "reset", "on", ">hunter2", "~*", "+@all", lacks).Err())
		conn := redisconn.ConnTo(t, &redis.Options{Addr: q.server.Addr(), Username: "app", Password: "hunter2"}, 5*time.Second)
		for _, batch := range [][]backend.Call{{onQueue(freeing("t"))}, {onQueue(freeing("t")), onQueue(freeing("u"))}, {onQueue(several)}} {
			q.put("k", "t")
			q.put("j", "t")
			require.Equal(t, backend.Deleted, redistest.Do(t, conn, batch...)[0].Code, lacks)
			require.NotEqual(t, "t", q.admin.Get(t.Context(), "k").Val())
		}
	}
}

func TestALongReaderThatLeavesShortensTheKey(t *testing.T) {
	const maxTTL, year = 10 * time.Minute, 365 * 24 * time.Hour
	for remaining, want := range map[time.Duration]time.Duration{time.Minute: maxTTL, time.Hour: time.Hour, 9 * year: 9 * year} {
		q := newRules(t)
		long := trying("r1", "", 0)
		other := trying("r2", "", 0)
		release := freeing("r1")
		long.TTL = 10 * year
		other.TTL = remaining
		release.MaxTTL = maxTTL
		q.granted(long)
		q.granted(other)
		require.Equal(t, backend.Deleted, q.do(release).Code)
		require.InDelta(t, want, q.do(backend.Call{Op: backend.ReadType}).TTL, float64(time.Minute))
	}
}
