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
