package wire

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// broadcast plays a request at each of n servers, with a gap before each.
func (b *bench) broadcast(n int, gap time.Duration, request, reply string) {
	for server := range n {
		b.now = b.now.Add(gap)
		b.conn = b.Open("a", server)
		b.play(request, reply)
	}
}

// serversOf returns the servers of all lines with a request.
func (b *bench) serversOf(request string) (servers []int) {
	for _, l := range b.lines() {
		if l.Request == request {
			servers = append(servers, l.Servers...)
		}
	}
	return servers
}

func TestExcerpt_HasASlowAcquireOnAllItsServers(t *testing.T) {
	b := newBench(Options{})

	// Other requests fill the lines that are left over.
	b.broadcast(5, 2*broadcastWithin, "SET job t NX", "+OK")
	for i := range usualLines {
		b.play(fmt.Sprintf("WORK%c", 'A'+i), "+OK")
	}

	require.ElementsMatch(t, []int{0, 1, 2, 3, 4}, b.serversOf("SET job t NX"))
}

func TestExcerpt_CompletesABroadcastWithOneLineOfEachServer(t *testing.T) {
	b := newBench(Options{})

	// The replies differ, so that nothing is folded.
	for i := range 30 {
		b.conn = b.Open("a", i%3)
		b.play("PTTL job", fmt.Sprint(":10", i))
	}

	require.ElementsMatch(t, []int{0, 1, 2}, b.serversOf("PTTL job"))
}

// wake ends a pause of a second.
func (b *bench) wake() {
	b.now = b.now.Add(time.Second)
	b.NoteWake("a", b.now)
}

// afterPauses words the lines that are the first after a pause.
func (b *bench) afterPauses() (marked []string) {
	for _, l := range b.lines() {
		if l.IsFirstAfterPause {
			marked = append(marked, fmt.Sprintf("%s>%s x%d %v", l.Request, l.Reply, l.Count, l.Servers))
		}
	}
	return marked
}

func TestExcerpt_MarksTheFirstRequestForTheLockAfterEachPause(t *testing.T) {
	b := newBench(Options{})

	b.broadcast(3, 0, "PEXPIRE job 9", ":1")
	b.wake()
	b.play("PING", "+PONG", "GET row", "_")
	b.broadcast(3, 0, "PEXPIRE job 9", ":1")
	b.broadcast(3, 0, "PEXPIRE job 9", ":1")
	b.wake()
	b.broadcast(3, 0, "DEL job", ":0")

	require.Equal(t, []string{"PEXPIRE job 9>1 x1 [0 1 2]", "DEL job>0 x1 [0 1 2]"}, b.afterPauses())
}

func TestExcerpt_MarksNoOtherRequestAtTheOtherServers(t *testing.T) {
	b := newBench(Options{})

	b.wake()
	b.play("SET job t NX", "+OK")
	b.broadcast(2, 0, "DEL job", ":1")

	require.Equal(t, []string{"SET job t NX>OK x1 [0]"}, b.afterPauses())
}

func TestExcerpt_MarksNothingOfAClientThatDidNotPause(t *testing.T) {
	b := newBench(Options{})

	b.NoteWake("b", b.now)
	b.play("DEL job", ":1")

	require.Empty(t, b.afterPauses())
}

func TestExcerpt_MarksTheRetryOfANoScriptAfterAPause(t *testing.T) {
	b := newBench(Options{})

	b.wake()
	b.play(evalSHA, noScript, eval, ":1")

	require.Equal(t, []string{"EVAL {" + hashOf(release)[:6] + " del} job t>1 x1 [0]"}, b.afterPauses())
}

func TestExcerpt_KeepsTheFirstRequestAfterAPause(t *testing.T) {
	b := newBench(Options{})

	b.wake()
	for i := range 2 * MaxLines {
		b.play("GET job", fmt.Sprint("+holder", i))
	}

	require.Equal(t, []string{"GET job>holder0 x1 [0]"}, b.afterPauses())
}
