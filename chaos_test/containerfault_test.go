package chaos_test

import (
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const quarantineKey = "redlock:quarantine:lock:"

// containerFault is a fault of a node's whole container.
type containerFault struct {
	name            string
	inject          func(*node)
	undo            func(*node)
	nodes           [2]int // the two of five nodes that it hits at the same time
	needsQuarantine bool   // the lock cannot rule out that the node has lost data
}

// containerFaults are injected in this order. The faults that lose no data come first: those nodes must vote again
// without a quarantine.
var containerFaults = []containerFault{
	{name: "paused", inject: (*node).pause, undo: (*node).unpause, nodes: [2]int{0, 1}},
	{name: "cut off from its network", inject: (*node).disconnect, undo: (*node).connect, nodes: [2]int{2, 3}},
	{name: "stopped and started", inject: (*node).stop, undo: (*node).start, nodes: [2]int{4, 0}, needsQuarantine: true},
	{name: "replaced by an empty one", inject: (*node).kill, undo: (*node).replace, nodes: [2]int{1, 2}, needsQuarantine: true},
}

// Five nodes run in containers. While twelve workers in three processes compete for four locks, two nodes at a time are
// paused, partitioned, restarted, and replaced by empty ones. No lock has two holders, and each is still granted during
// the faults. A node that lost no data votes as soon as it is back, and the others after their quarantine.
func TestContainersUnderFaults(t *testing.T) {
	testmain.Long(t)
	lightQueue.join(t)

	const (
		ttl        = time.Second
		quarantine = ttl + ttl/100 + 2*time.Second
		slack      = 2 * time.Second // for two slow cores, with the race detector in three clients
		// bound is how long a free lock may take to be granted. If the wake-up was lost with its node, the waiter
		// notices at its next poll, after 1.1 s. Its round may wait for the silent nodes, and may be needed twice.
		bound = 1100*time.Millisecond + 2*ttl/10 + slack
		fault = bound + 200*time.Millisecond // the judge checks progress only in a window that is longer than bound
	)

	nodes, addrs := startNodes(t, 5)
	initNodes(t, addrs, settings(ttl)...)

	// The checking Locker gets a long timeout, because the containers load the machine.
	l := newLocker(t, addrs, append(settings(ttl), redlock.WithNodeTimeout(2*time.Second))...)

	// The clients run until clients.end stops them. The two minutes only bound a test that does not get that far.
	clients := startClients(t, 3, 2*time.Minute, clientConfig{Addrs: addrs, Locks: 4, Goroutines: 4, TTL: ttl, StopsAtEOF: true})

	// Progress is judged in the windows in which no fault is being injected or undone.
	var windows []judge.Window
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
		eventually(t, 4*quarantine, "all five nodes are healthy", func() bool {
			time.Sleep(50 * time.Millisecond) // each check loads the nodes
			for _, i := range f.nodes {
				quarantined = quarantined || get(t, admin(t, addrs[i]), quarantineKey) != ""
			}
			return allHealthy(t.Context(), l)
		})

		withoutVote := time.Since(back)
		t.Logf("%s: nodes %v are healthy %v after they are back", f.name, f.nodes, withoutVote.Round(time.Millisecond))
		switch {
		case f.needsQuarantine && withoutVote < quarantine-time.Second: // a client may have begun the quarantine before undo returned
			t.Errorf("%s: the nodes voted again after only %v, the quarantine is %v", f.name, withoutVote, quarantine)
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
