package wire

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// bench plays a proxy, on a clock that advances by a millisecond with each request.
type bench struct {
	*Recorder
	conn  *Conn
	now   time.Time
	marks []Mark
}

func newBench(o Options) *bench {
	r := NewRecorder(o)
	return &bench{Recorder: r, conn: r.Open("a", 0), now: o.Origin.Add(time.Second)}
}

func (b *bench) send(words ...string) {
	b.now = b.now.Add(time.Millisecond)
	b.conn.Sent(encode(words...), b.now)
	b.conn.Arrived(len(encode(words...)), b.now, false)
}

// answer takes a reply with spaces for its line breaks, and with ~ for its spaces.
func (b *bench) answer(reply string) {
	reply = strings.NewReplacer(" ", "\r\n", "~", " ").Replace(reply + " ")
	b.conn.Answered([]byte(reply), b.now)
	b.conn.Received(len(reply), b.now, false)
}

// play takes requests and replies in turn. Either may be "".
func (b *bench) play(turns ...string) {
	for i, turn := range turns {
		switch {
		case turn == "":
		case i%2 == 0:
			b.send(strings.Fields(turn)...)
		default:
			b.answer(turn)
		}
	}
}

func (b *bench) lines() []Line {
	lines, _ := b.Excerpt(Window{Lock: "job", End: time.Hour, Marks: b.marks})
	return lines
}

func (b *bench) story() string {
	var all []string
	for _, l := range b.lines() {
		all = append(all, strings.TrimSuffix(fmt.Sprintf("%s>%s x%d", l.Request, l.Reply, l.Count), " x1"))
	}
	return strings.Join(all, "; ")
}

// The recorder pairs each reply with its request, also with pipelining, pushed messages, subscriptions and skipped replies.
// Each key of the table is the expected result, as request>reply.
func TestRepliesFindTheirRequests(t *testing.T) {
	const script = "redis.call('DEL',KEYS[1])"
	for want, turns := range map[string][]string{
		"GET job>nil; DEL job>1":          {"PING", "", "GET job", "", "DEL job", "+PONG $-1 :1"},
		"HGETALL job>[a true nil]":        {"HGETALL job", "|1 +ttl :3 %1 +a *2 #t _"},
		"GET job>x; >[invalidate job]":    {"GET job", ">2 +invalidate *1 +job $1 x"},
		"LRANGE job>[message c]":          {"LRANGE job", "*2 +message +c"},
		"MONITOR>OK; GET job>":            {"MONITOR", "+OK", "GET job", "+other"},
		"GET job>x; GET job>y; GET job>x": {"GET job", "+x", "GET job", "+y", "GET job", "+x"},
		"GET job>x; DEL job>0; GET job>x": {"GET job", "+x", "DEL job", ":0", "GET job", "+x"},

		"CLIENT REPLY SKIP>; DEL job>; GET job>nil": {"CLIENT REPLY SKIP", "", "DEL job", "", "GET job", "_"},
		"SUBSCRIBE c d>[subscribe c 1]; SUBSCRIBE e>[subscribe e 3]; >[message c m]": {
			"SUBSCRIBE c d", "", "SUBSCRIBE e", "*3 +subscribe +c :1 *3 +subscribe +d :2 *3 +message +c +m *3 +subscribe +e :3",
		},
		"EVALSHA {" + hashOf(script)[:6] + " del} job t>1": {"SCRIPT LOAD " + script, "+x", "EVALSHA " + hashOf(script) + " 1 job t", ":1"},
	} {
		b := newBench(Options{})
		b.play(turns...)
		require.Equal(t, want, b.story())
	}
}

func TestACycleOnFiveServersIsFolded(t *testing.T) {
	b := newBench(Options{})
	for i := range 500 {
		b.conn = b.Open("a", i%5)
		b.play("HELLO 3", "%0", fmt.Sprintf("SET job %d NX", i/5), "_", "GET job", "+x")
	}
	require.Equal(t, "SET job 99 NX>nil x100; GET job>x x100", b.story())
	require.Equal(t, []int{0, 1, 2, 3, 4}, b.lines()[0].Servers)
	require.True(t, b.lines()[0].Varies)
}

func TestEveryServersReplyToARequestIsShown(t *testing.T) {
	b := newBench(Options{})
	for i := range 5 {
		b.conn = b.Open("a", i)
		b.play("PTTL job", fmt.Sprint(":10", i))
	}
	require.Len(t, b.lines(), 5)
}

func TestABusyLoopPushesOutNeitherTheHarmNorThePause(t *testing.T) {
	b := newBench(Options{})
	for i := range 200 {
		b.play("GET job", fmt.Sprint("+early", i))
	}
	b.play("GET job", "+mine")
	b.marks = []Mark{{At: b.now.Sub(b.origin), Client: "a"}}
	b.now = b.now.Add(time.Second)
	b.play("DEL job", ":1")
	for i := range maxExchanges * 3 / 4 {
		b.play("GET job", fmt.Sprint("+other", i), fmt.Sprint("DEL row", i), ":1")
	}
	require.Contains(t, b.story(), "GET job>mine; DEL job>1; ")
	require.LessOrEqual(t, len(b.lines()), MaxLines)
	require.Less(t, len(b.journals["a"].exchanges), maxExchanges)
	require.LessOrEqual(t, len(b.Arguments("a", 0)), 2*keptArguments)
	require.Contains(t, b.Arguments("a", 0), "job")
}

// An exchange that repeats more than maxExchanges times is kept as one entry with the full count.
func TestABusyLoopIsCounted(t *testing.T) {
	b := newBench(Options{})
	for range maxExchanges + 1 {
		b.play("GET job", "_")
	}
	require.Equal(t, "GET job>nil x20001", b.story())
}

func TestNoPasswordIsShown(t *testing.T) {
	const given = "zq/with-more-than-sixteen-characters"
	for _, turns := range [][]string{
		{"auth user zq1", ""},
		{"AUTH zq1", "+OK", "GET job", "+zq1"},
		{"HELLO 3 AUTH user zq1", "%0", "SET job zq1", "-ERR~zq1"},
		{"MIGRATE h 1 k 0 1 AUTH2 user zq1", "-ERR~zq", "GET zq1", "_"},
		{"CONFIG SET requirepass zq1", "+OK", "GET zq1", "_"},
		{"ACL SETUSER user >zq1", "+OK", "GET zq1", "_"},
		{"CONFIG GET *", "*2 +requirepass +zq1"},
		{"MULTI", "+OK", "ACL GENPASS", "+QUEUED", "EXEC", "*1 +zq1"},
		{"SET redis://u:zq1@h ?password=zq2", "+r://:zq3@h"},
		{"FOO " + given, "-ERR~unknown~command~'FOO',~'zq/wi"},
		{"EVALSHA " + given + " 1 " + strings.ReplaceAll(given, "/", "%2F"), "+" + given},
		{given, ""},
	} {
		b := newBench(Options{Secrets: []string{"", given}})
		b.play(turns...)
		require.NotEmpty(t, b.story())
		require.NotContains(t, strings.ToLower(b.story()), "zq")
	}
}

func TestKeysOnlyShowsCommandAndKey(t *testing.T) {
	b := newBench(Options{KeysOnly: true})
	b.play("SET job v NX", "+OK >2 +message +v", "EVAL v 1 job v", "-ERR~v", "EVAL w 0 v", ":1", "FOO v", "+v")
	require.Equal(t, "SET job>; EVAL job>; EVAL>; FOO>", b.story())
}

func TestPrinter_KeepsDifferentTokensDistinctWhenItCutsThem(t *testing.T) {
	p, same := new(printer), strings.Repeat("x", 100)
	require.NotEqual(t, p.word(same+"1"+same, ValueLength), p.word(same+"2"+same, ValueLength))
}

// The recorder reports a connection that begins with a TLS handshake as unreadable, and takes no arguments from it.
func TestTLSIsUnreadable(t *testing.T) {
	b := newBench(Options{})
	require.False(t, b.HasUnreadable())
	b.conn.Sent([]byte("\x16\x03\x01"), b.now)
	require.True(t, b.HasUnreadable())
	require.Empty(t, b.Arguments("a", 0))
	require.Empty(t, (*Recorder)(nil).Arguments("a", 0))
}

func TestAPasswordIsHiddenBeforeItsFirstUseToo(t *testing.T) {
	for _, password := range []string{"zq1", "zq\x01", "zq-with-more-than-sixteen-characters"} {
		b := newBench(Options{})
		b.play("SET conf "+password, "+OK", "GET conf", "+p:"+password, "GET job", "+x", "AUTH "+password, "+OK", "DEL "+password, ":0")
		require.Equal(t, "(hidden)>OK; GET conf>(hidden); GET job>x; DEL (a password)>0", b.story())
	}
}

func TestLargeValuesAreNotKept(t *testing.T) {
	b := newBench(Options{})
	b.send("SET", "job", strings.Repeat("x", 2000))
	require.Equal(t, []string{"job"}, b.Arguments("a", 0))
}

func TestSharedDataDoesNotPushOutTheHarm(t *testing.T) {
	for _, key := range []string{"job", "mutex"} {
		b := newBench(Options{})
		for _, client := range []string{"a", "b"} {
			b.conn = b.Open(client, 0)
			b.play("SET "+key+" "+client, "+OK", "DEL "+key, ":1")
			for i := range 100 {
				b.play(fmt.Sprint("GET row", i), "_")
			}
		}
		require.Contains(t, b.story(), "SET "+key+" a>OK; DEL "+key+">1")
		require.LessOrEqual(t, len(b.lines()), 2*usualLines)
	}
}

// A transaction on the lock's key is shown with the reply to its EXEC and without its MULTI, even after many transactions on
// other keys.
func TestATransactionKeepsItsResult(t *testing.T) {
	b := newBench(Options{})
	b.play("MULTI", "+OK", "DEL job", "+QUEUED", "EXEC", "*1 :1")
	b.play("MULTI", "+OK", "SETNX job a", "+QUEUED", "EXEC", "*1 :1")
	for i := range 10 {
		b.play("MULTI", "+OK", fmt.Sprint("INCR row", i), "+QUEUED", "EXEC", "*1 :1")
	}
	require.Regexp(t, `^DEL job>QUEUED; EXEC>\[1\]; SETNX job a>QUEUED; EXEC>\[1\]; `, b.story())
	require.NotContains(t, b.story(), "MULTI")
}

func TestJournal_MergesNoRepeatThatWasHeldBack(t *testing.T) {
	b := newBench(Options{})
	b.play("GET job", "_", "GET job", "")
	b.conn.Answered([]byte("_\r\n"), b.now)
	b.conn.Received(3, b.now, true)

	b.journals["a"].mergeRepeats()

	require.Len(t, b.journals["a"].exchanges, 2)
}
