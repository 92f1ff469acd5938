package chaos_test

import (
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const quarantineKey = "redlock:quarantine:lock:"

// containerFault is something that happens to a node as a whole.
type containerFault struct {
	name            string
	inject          func(*node)
	undo            func(*node)
	nodes           [2]int // a minority of five, at the same time
	needsQuarantine bool   // so far as the lock can know: it abstains for Q when it is back
}

// What can happen to a container, in the order of the test. What is not
// forgotten comes first: those nodes have to vote again without a quarantine.
var containerFaults = []containerFault{
	{name: "paused", inject: (*node).pause, undo: (*node).unpause, nodes: [2]int{0, 1}},
	{name: "cut off from its network", inject: (*node).disconnect, undo: (*node).connect, nodes: [2]int{2, 3}},
	{name: "stopped and started", inject: (*node).stop, undo: (*node).start, nodes: [2]int{4, 0}, needsQuarantine: true},
	{name: "replaced by an empty one", inject: (*node).kill, undo: (*node).replace, nodes: [2]int{1, 2}, needsQuarantine: true},
}

// Five nodes in containers. While twelve workers in three processes lock four
// names, two nodes at a time are paused, cut off, stopped, and replaced by empty
// ones. No name has two holders, and each goes on being granted, also while the
// fault is on. A node that forgot nothing votes as soon as it is back; one that
// may have forgotten abstains for Q first.
func TestContainersUnderFaults(t *testing.T) {
	testmain.Long(t)
	lightQueue.join(t)
	const (
		ttl        = time.Second
		quarantine = ttl + ttl/100 + 2*time.Second
		slack      = 2 * time.Second // two slow cores, race detector in three clients
		// A name that nobody holds is granted after the next poll, should its wake-up
		// have been lost with the node that was to send it (1 s and a tenth), in a
		// round that may wait for the silent nodes, and be made twice.
		bound = 1100*time.Millisecond + 2*ttl/10 + slack
		fault = bound + 200*time.Millisecond // so that progress is judged while it is on
	)
	nodes, addrs := startNodes(t, 5)
	initNodes(t, addrs, settings(ttl)...)
	// Who looks has time, on a machine that is busy with all this.
	l := newLocker(t, addrs, append(settings(ttl), redlock.WithNodeTimeout(2*time.Second))...)
	// They are told to end; the length is for a test that does not get that far.
	clients := startClients(t, 3, 2*time.Minute, clientConfig{Addrs: addrs, Locks: 4, Goroutines: 4, TTL: ttl, StopsAtEOF: true})

	var windows []judge.Window // between each two changes
	from := monotonic(t)
	endWindow := func() {
		windows = append(windows, judge.Window{From: from, To: monotonic(t)})
	}
	for _, f := range containerFaults {
		endWindow()
		for _, i := range f.nodes {
			f.inject(nodes[i])
		}
		from = monotonic(t)
		time.Sleep(fault)
		endWindow()
		for _, i := range f.nodes {
			f.undo(nodes[i])
		}
		from = monotonic(t)
		back := time.Now()
		quarantined := false
		eventually(t, 4*quarantine, "all five nodes are sound", func() bool {
			time.Sleep(50 * time.Millisecond) // a check is work for the nodes
			for _, i := range f.nodes {
				quarantined = quarantined || get(t, admin(t, addrs[i]), quarantineKey) != ""
			}
			return allHealthy(t.Context(), l)
		})
		withoutVote := time.Since(back)
		t.Logf("%s: nodes %v are sound %v after they are back", f.name, f.nodes, withoutVote.Round(time.Millisecond))
		switch {
		case f.needsQuarantine && withoutVote < quarantine-time.Second: // it may have begun as soon as a client found them
			t.Errorf("%s: the nodes abstained for %v only, Q is %v", f.name, withoutVote, quarantine)
		case quarantined != f.needsQuarantine:
			t.Errorf("%s: a quarantine was seen: %v, want %v", f.name, quarantined, f.needsQuarantine)
		}
	}
	clients.end(t)
	endWindow()
	clients.mustPassJudge(t, judge.Patience{Gap: bound, Grants: 200}, judge.Options{Quiet: windows, Bound: judge.Bound{All: bound, Slack: slack}})
	for _, a := range addrs {
		mustHaveNoLockKeys(t, a)
	}
}
