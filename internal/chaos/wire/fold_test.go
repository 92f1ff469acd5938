package wire

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// crawl plays a request that takes two seconds for each of its three steps.
func (b *bench) crawl(request, reply string, wasHeld bool) {
	const step = 2 * time.Second
	b.conn.Sent([]byte(request+"\n"), b.now)
	b.conn.Arrived(len(request)+1, b.now.Add(step), wasHeld)
	b.conn.Answered([]byte(reply+"\r\n"), b.now.Add(2*step))
	b.now = b.now.Add(3 * step)
	b.conn.Received(len(reply)+2, b.now, wasHeld)
}

// progress words the first line of an excerpt that ends at end.
func (b *bench) progress(end time.Duration) string {
	lines, _ := b.Excerpt(Window{End: end})
	l := lines[0]
	return fmt.Sprintf("%s %s %s %s %s %s", l.Fate, l.From, l.Sent, l.Answered, l.Received, l.Reply)
}

func TestLine_TellsHowFarAHeldRequestHadCome(t *testing.T) {
	const s = time.Second
	b := newBench(Options{})

	b.crawl("BLPOP job", ":1", true)

	require.Equal(t, "not arrived 1s 0s 0s 0s ", b.progress(2*s))
	require.Equal(t, "no reply 3s 1s 0s 0s ", b.progress(4*s))
	require.Equal(t, "reply not received 3s 1s 5s 0s 1", b.progress(6*s))
	require.Equal(t, "answered 3s 1s 5s 7s 1", b.progress(8*s))
	early, _ := b.Excerpt(Window{End: s / 2})
	require.Empty(t, early)
}

func TestLine_IsNotMarkedForBeingSlow(t *testing.T) {
	b := newBench(Options{})

	b.crawl("DEL job", ":1", false)

	for end := 2 * time.Second; end < 10*time.Second; end += 2 * time.Second {
		require.Equal(t, "answered 3s 0s 0s 0s 1", b.progress(end), end)
	}
}

func TestLine_IsMarkedHoweverBrieflyItWasHeld(t *testing.T) {
	b := newBench(Options{})

	b.conn.Sent([]byte("DEL job\n"), b.now)
	b.conn.Arrived(8, b.now, true)
	b.answer(":1")

	require.Equal(t, "answered 1s 1s 0s 0s 1", b.progress(time.Hour))
}

func TestFold_IgnoresSlowness(t *testing.T) {
	for wasHeld, want := range map[bool]string{false: "GET job>x x3", true: "PING>PONG; GET job>x; GET job>x; GET job>x"} {
		b := newBench(Options{})

		b.crawl("PING", "+PONG", wasHeld)
		b.play("GET job", "+x")
		b.crawl("GET job", "+x", wasHeld)
		b.play("GET job", "+x")

		require.Equal(t, want, b.story())
	}
}

func TestFold_TakesNoEvalForAnotherValue(t *testing.T) {
	b := newBench(Options{})

	b.play(eval, ":1", evalSHA, ":1")

	require.Equal(t, 2, b.lines()[0].Count)
	require.False(t, b.lines()[0].Varies)
}
