package redisconn_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// twins are a real server and an in-memory node that get the same calls.
type twins struct {
	t             *testing.T
	rnd           *rand.Rand
	server        *redisproc.Server
	admin         *redis.Client
	mem           *memnode.Node
	dialer        *redisconn.Dialer
	conns         [2]backend.Conn
	facts         [2]*backend.Facts
	log           []string
	slow          time.Duration // the longest that a step took
	subscriptions [2][]*twinEar
}

// slack is how far two clocks' answers about the same key may be apart: the
// calls go to one after the other.
const slack = 40 * time.Millisecond

func newTwins(t *testing.T, seed uint64) *twins {
	server := redistest.Start(t, 1, redisproc.Options{AppendOnly: true})[0]
	w := &twins{
		t: t, rnd: rand.New(rand.NewPCG(seed, 0)), server: server,
		admin: redis.NewClient(&redis.Options{Addr: server.Addr()}), mem: memnode.New("twin", nil),
	}
	w.dialer = redisconn.New(&redis.Options{Addr: server.Addr()})
	w.connect()
	t.Cleanup(func() {
		w.deafen()
		w.hangUp()
		require.NoError(t, w.admin.Close())
	})
	return w
}

func (w *twins) hangUp() {
	for _, c := range w.conns {
		if c != nil {
			c.Close()
		}
	}
}

// connect makes new connections to both and compares what they say of themselves.
func (w *twins) connect() {
	w.hangUp()
	for i, d := range []backend.Dialer{w.dialer, w.mem.Dialer()} {
		c, err := d.Dial(w.t.Context(), 5*time.Second)
		require.NoError(w.t, err)
		w.conns[i] = c
	}
	w.compare([]backend.Call{{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "redlock:seal:", QuarantineKey: "redlock:quarantine:"}}})
	w.compare([]backend.Call{{
		Op:       backend.Hello,
		SealKeys: backend.SealKeys{SealKey: "redlock:seal:", QuarantineKey: "redlock:quarantine:", TermKey: backend.TermPrefix},
	}})
}

// step runs onServer, then onMem, and widens the slack by the time that both took. A TTL that the test compares must be
// set and read in a step: a busy machine may pause between the two.
func (w *twins) step(onServer, onMem func()) {
	began := time.Now()
	onServer()
	onMem()
	w.slow = max(w.slow, time.Since(began))
}

// ask runs a batch on both.
func (w *twins) ask(calls []backend.Call) (replies [2][]backend.Reply) {
	w.step(
		func() { replies[0] = redistest.Do(w.t, w.conns[0], calls...) },
		func() { replies[1] = redistest.Do(w.t, w.conns[1], calls...) },
	)
	return replies
}

// slack returns how far the times in the two replies may differ, since each key is set and read on one before the
// other.
func (w *twins) slack() time.Duration { return slack + 2*w.slow }

// compare runs a batch on both and demands the same replies.
func (w *twins) compare(calls []backend.Call) {
	replies := w.ask(calls)
	for k := range calls {
		redis7, mem := &replies[0][k], &replies[1][k]
		w.byName(calls[k].Op, redis7, mem)
		w.log = append(w.log, fmt.Sprintf("%v %+v", calls[k].Op, calls[k]))
		if len(w.log) > 30 {
			w.log = w.log[1:]
		}
		if d := difference(redis7, mem, w.slack()); d != "" {
			w.t.Fatalf("%s\nreal: %+v\nmem:  %+v\nafter:\n%s", d, *redis7, *mem, strings.Join(w.log, "\n"))
		}
		if calls[k].Op == backend.Hello && redis7.Facts != nil {
			w.facts = [2]*backend.Facts{redis7.Facts, mem.Facts}
		}
	}
}

// difference says where two replies differ, "" for nowhere.
func difference(a, b *backend.Reply, slack time.Duration) string {
	word := func(err error) string {
		if err == nil {
			return ""
		}
		return strings.Fields(err.Error())[0]
	}

	switch {
	case a.Code != b.Code:
		return "code"
	case word(a.Err) != word(b.Err):
		return "error"
	case a.TTL < 0 != (b.TTL < 0) || a.TTL < 0 && a.TTL != b.TTL || (a.TTL-b.TTL).Abs() > slack:
		return "ttl"
	case a.Type != b.Type:
		return "type"
	case a.Value != b.Value && !sameCounter(a.Value, b.Value, slack):
		return "value"
	case !sameResult(a, b, slack):
		return "result"
	case strings.Join(a.Values, " ") != strings.Join(b.Values, " "):
		return "values"
	case (a.Time > 0) != (b.Time > 0) || (time.Duration(a.Time-b.Time)*time.Microsecond).Abs() > slack:
		return "time"
	case a.Fence != b.Fence && (a.Fence == 0 || b.Fence == 0 || (time.Duration(a.Fence-b.Fence)*time.Microsecond).Abs() > slack):
		return "fence"
	case !sameQueuePosition(a.QueuePosition, b.QueuePosition, slack):
		return "place"
	case !slices.EqualFunc(a.Seen, b.Seen, func(x, y backend.KeyState) bool { return sameKeyState(x, y, slack) }):
		return "seen"
	case a.Queued != b.Queued:
		return "queue"
	case a.Seal != b.Seal:
		return "seal"
	case a.Term != b.Term || a.Origin != b.Origin || a.Change != b.Change:
		return "term"
	case a.Quarantined != b.Quarantined:
		return "quarantined"
	case (a.QuarantineTTL - b.QuarantineTTL).Abs() > slack:
		return "quarantine ttl"
	case a.Master != b.Master:
		return "role"
	case len(a.Replid) != len(b.Replid), len(a.Former) != len(b.Former):
		return "replid"
	case (a.Facts == nil) != (b.Facts == nil):
		return "facts"
	case a.Facts != nil && a.Facts.ClientID > 0 != (b.Facts.ClientID > 0):
		return "client id"
	}
	return ""
}

// sameResult says whether the results of a script differ in nothing but their clocks.
func sameResult(a, b *backend.Reply, slack time.Duration) bool {
	sameTTL := func(x, y time.Duration) bool { return x == y || min(x, y) >= 0 && (x-y).Abs() <= slack }
	if x, y := marker.RecordedIn(a), marker.RecordedIn(b); x != nil && y != nil {
		near := sameTTL(x.MarkerLeft, y.MarkerLeft) && max(x.Time-y.Time, y.Time-x.Time) <= slack.Microseconds()
		x.MarkerLeft = y.MarkerLeft
		x.Time = y.Time
		return near && *x == *y
	}
	if outcome := inspect.KeyCall("").Eval.Outcome; outcome(a.Result) != backend.OK || outcome(b.Result) != backend.OK {
		return reflect.DeepEqual(a.Result, b.Result)
	}
	x, y := inspect.StateIn(a), inspect.StateIn(b)
	if sameCounter(x.Value, y.Value, slack) || sameBound(x.Value, y.Value, slack) {
		x.Value = y.Value
		x.Label = y.Label
	}
	near := sameTTL(x.TTL, y.TTL) && len(x.EntryInfos) == len(y.EntryInfos)
	x.TTL = y.TTL
	x.EntryInfos = y.EntryInfos
	return near && reflect.DeepEqual(x, y)
}

// sameBound says whether two values are the bounds of a quarantine that differ in nothing but their clocks.
func sameBound(a, b string, slack time.Duration) bool {
	millisA, sealA, isBound := strings.Cut(a, "|")
	millisB, sealB, _ := strings.Cut(b, "|")
	x, errA := time.ParseDuration(millisA + "ms")
	y, errB := time.ParseDuration(millisB + "ms")
	return isBound && errA == nil && errB == nil && sealA == sealB && (x-y).Abs() <= slack
}

// ttl is one that is long against the slack, or one that ends soon; the latter
// are waited for before anything else is asked.
func (w *twins) ttl() time.Duration {
	return time.Duration(10+w.rnd.IntN(50)) * time.Second
}

// one makes a random call. It uses few keys and tokens, so that the calls conflict.
func (w *twins) one() backend.Call {
	pick := func(prefix string, n int) string { return prefix + strconv.Itoa(w.rnd.IntN(n)) }
	key := pick("lock:", 4)
	c := backend.Call{
		Key: key, Token: pick("token", 3), TTL: w.ttl(),
		SealKeys: backend.SealKeys{SealKey: "redlock:seal:", QuarantineKey: "redlock:quarantine:"},
	}
	c.MarkKey = backend.MarkKey(key, c.Token)

	if w.rnd.IntN(3) == 0 {
		c.LabelKey = "redlock:l:" + key
		c.Label = pick("label", 2)
	}
	if w.rnd.IntN(2) == 0 {
		c.TermKey = backend.TermPrefix
	}
	if w.rnd.IntN(2) == 0 {
		c.OriginKey = backend.OriginPrefix
	}

	switch w.rnd.IntN(22) {
	case 21:
		w.list(&c)
	case 17, 18, 19:
		w.reader(&c, key)
	case 20:
		c.Op = backend.Claim
		c.ClaimKey = backend.AskPrefix + key
		c.TTL = time.Duration(w.rnd.IntN(2)) * c.TTL
	case 0, 1, 2:
		c.Op = backend.Acquire
		c.Repeated = w.rnd.IntN(4) == 0
		w.fence(&c, key)
		w.also(&c)
		w.queue(&c, key)
		w.takes(&c, key)
	case 15:
		c.Op = backend.Raise
		c.LabelKey = ""
		w.fence(&c, key)
		w.also(&c)
	case 3, 4:
		c.Op = backend.Extend
		if w.rnd.IntN(4) == 0 {
			c.NotAfter = 1
		}
		w.also(&c)
		if len(c.Also) == 0 && w.rnd.IntN(4) == 0 {
			c.MarkKey = key
		}
	case 5, 6:
		c.Op = backend.Release
		if w.rnd.IntN(3) == 0 {
			c.KeepFor = w.ttl() / 2
		}
		w.also(&c)
		w.queue(&c, key)
	case 7:
		c.Op = backend.ReadType
		if w.rnd.IntN(2) == 0 {
			most := backend.Millis(time.Duration(w.rnd.IntN(2)) * 1000 * time.Hour)
			return backend.Evaluation{Script: scripts.Load("peek"), Keys: []string{key}, Args: []string{"0", most}, Outcome: backend.Text.Outcome}.Call("")
		}
	case 8:
		return inspect.Call(key, "")
	case 9:
		return inspect.BreakCall(key, "", c.Token, c.TTL)
	case 10:
		w.seal(&c)
	case 11:
		c.Op = backend.Check
	case 12, 13, 14, 16:
		w.waiter(&c, key)
	}
	return c
}

// seal makes a call one that writes a seal, a record of a change, both or neither.
func (w *twins) seal(c *backend.Call) {
	orNone := func(what string) string { return [...]string{"", what + "0", what + "1"}[w.rnd.IntN(3)] }
	c.Op = backend.Seal
	c.Value = orNone("seal")
	c.Expect = orNone("seal")
	c.Term = orNone("term")
	if w.rnd.IntN(2) == 0 {
		c.TTL = 0
	}
	if w.rnd.IntN(2) == 0 {
		dated := func() string { return orNone("v1|") + [...]string{"|0|a", "|+17|b/3", "|x|a"}[w.rnd.IntN(3)] }
		c.Value = dated()
		c.Expect = dated()
		c.AnyResealing = true
	}
	c.Origin = orNone("origin")
	c.Shortens = w.rnd.IntN(3) == 0
	if w.rnd.IntN(2) == 0 {
		c.ChangeKey = backend.ChangePrefix
		c.ExpectChange = orNone("change")
		c.Change = orNone("change")
	}
}

// upset does something to both from outside.
func (w *twins) upset(ctx context.Context) {
	key := "lock:" + strconv.Itoa(w.rnd.IntN(4))
	switch w.rnd.IntN(9) {
	case 8:
		w.strayQueue(key)
	case 0:
		require.NoError(w.t, w.admin.FlushAll(ctx).Err())
		w.mem.Flush()
	case 1:
		require.NoError(w.t, w.admin.Del(ctx, key).Err())
		w.mem.Delete(key)
	case 2:
		w.putForeign(key, [...]string{"list", "hash", "set"}[w.rnd.IntN(3)], time.Duration(w.rnd.IntN(2))*w.ttl())
	case 3:
		require.NoError(w.t, w.admin.Set(ctx, key, "for ever", 0).Err())
		w.mem.Put(key, "for ever", 0)
	case 4:
		w.restart(ctx, w.rnd.IntN(2) == 0)
	case 5:
		w.forgetScripts(ctx)
	case 6:
		w.expire(ctx, key)
	case 7:
		w.replica(ctx)
	}
}

// putForeign gives both a key of another type; a ttl of 0 sets none.
func (w *twins) putForeign(key, kind string, ttl time.Duration) {
	w.step(func() { redistest.PutType(w.t, w.admin, key, kind, ttl) }, func() { w.mem.PutType(key, kind, ttl) })
}

// forgetScripts is SCRIPT FLUSH: a resumed call must get the usual answer. It runs behind
// the rest of its batch, so each op is asked alone first, which brings its script back.
func (w *twins) forgetScripts(ctx context.Context) {
	require.NoError(w.t, w.admin.ScriptFlush(ctx).Err())
	for seen := map[backend.Op]bool{}; len(seen) < 7; {
		c := w.one()
		switch c.Op {
		case backend.Extend, backend.Release, backend.Eval, backend.Seal, backend.Register, backend.Leave:
		case backend.Acquire:
			if c.LabelKey == "" {
				continue
			}
			c.LabelKey = "redlock:l:" + c.Key
			c.Label = "label"
		default:
			continue
		}
		w.compare([]backend.Call{c})
		seen[c.Op] = true
	}
	w.compare([]backend.Call{{Op: backend.Acquire, Key: "lock:0", Token: "token0", TTL: w.ttl(), LabelKey: "redlock:l:lock:0", Label: "label"}})
	for _, sc := range scripts.All() { // those of calls that were not among them
		require.NoError(w.t, w.admin.ScriptLoad(ctx, sc.Source).Err())
	}
}

// restart ends both processes and starts them with or without their memory.
func (w *twins) restart(ctx context.Context, empty bool) {
	before := w.facts
	w.deafen()
	require.NoError(w.t, w.server.Restart(ctx, empty))
	defer w.listen()
	if empty {
		w.mem.Forget()
	} else {
		w.mem.Kill()
		w.mem.Start()
	}
	w.connect()
	for i := range before {
		require.NotEqual(w.t, before[i].RunID, w.facts[i].RunID)
	}
}

// expire lets a key run out and waits until it has, on both.
func (w *twins) expire(ctx context.Context, key string) {
	const soon = 5 * time.Millisecond
	w.compare([]backend.Call{{Op: backend.Acquire, Key: key, Token: "short", TTL: soon}})
	require.Eventually(w.t, func() bool {
		v, err := w.admin.Get(ctx, key).Result()
		mem, _, _ := w.mem.Get(key)
		return (err != nil || v != "short") && mem != "short"
	}, 5*time.Second, time.Millisecond)
}

// replica makes both a replica for some calls: writes are refused, reads not.
func (w *twins) replica(ctx context.Context) {
	require.NoError(w.t, w.admin.Do(ctx, "replicaof", "127.0.0.1", "1").Err())
	w.mem.Demote()
	for range 5 {
		w.compare([]backend.Call{w.one()})
		w.connect() // a pipeline drops a connection that led to a replica
	}
	require.NoError(w.t, w.admin.Do(ctx, "replicaof", "NO", "ONE").Err())
	w.mem.Promote()
}

// state compares all keys of both.
func (w *twins) state(ctx context.Context) {
	keys, err := w.admin.Keys(ctx, "*").Result()
	require.NoError(w.t, err)
	require.ElementsMatch(w.t, keys, w.mem.Keys(), "%s", strings.Join(w.log, "\n"))
	for _, key := range keys {
		w.compare([]backend.Call{inspect.KeyCall(key)})
		members, _ := w.admin.ZRange(ctx, key, 0, -1).Result() // a key of another type has none
		require.ElementsMatch(w.t, members, w.mem.Members(key), "%s\n%s", key, strings.Join(w.log, "\n"))
		if name, ok := strings.CutPrefix(key, backend.QueuePrefix); ok {
			w.compare([]backend.Call{inspect.Call(name, "")})
		}
	}
}

// The in-memory node and a real server give the same replies to the same random
// calls and end in the same state: that is what makes a simulation over the
// one say something about the other.
func TestDifferentialMemnodeAgainstRedis(t *testing.T) {
	const calls = 3000
	for seed := range uint64(testmain.Share(t, 4)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newTwins(t, seed)
			w.listen()
			for done := 0; done < calls; {
				if w.rnd.IntN(40) == 0 {
					w.upset(t.Context())
				}
				batch := make([]backend.Call, 1+w.rnd.IntN(5))
				for i := range batch {
					batch[i] = w.one()
				}
				w.compare(batch)
				done += len(batch)
				w.heard()
				if w.rnd.IntN(50) == 0 {
					w.state(t.Context())
				}
			}
			w.state(t.Context())
		})
	}
}
