package metrics

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// Standing asks all Lockers at once. A node votes if it does for each Locker that is open: a closed one says nothing
// about its nodes, and must not raise the alert for a lost quorum.
func Standing(ctx context.Context, lockers []*redlock.Locker) (all redlock.Health, nodes map[string]int64) {
	health := make([]redlock.Health, len(lockers))
	var wg sync.WaitGroup
	for i, l := range lockers {
		wg.Go(func() { health[i] = l.Health(ctx) })
	}
	wg.Wait()

	nodes = make(map[string]int64)
	for _, h := range health {
		all.Leases += h.Leases
		all.Waiting += h.Waiting

		if errors.Is(h.Err(), redlock.ErrClosed) && h.Voting() <= len(h.Nodes)/2 { // during a Shutdown the nodes still answer
			continue
		}

		for _, n := range h.Nodes {
			name := Valid(n.Node)
			switch _, seen := nodes[name]; {
			case n.Err != nil:
				nodes[name] = 0
			case !seen:
				nodes[name] = 1
			}
		}
	}
	return all, nodes
}

// LongestBlocked returns the longest time of [redlock.Locker.Blocked] in each class. A nil class puts all locks into one.
func LongestBlocked(lockers []*redlock.Locker, class func(name string) string) map[string]time.Duration {
	longest := make(map[string]time.Duration)
	for _, l := range lockers {
		for name, length := range l.Blocked() {
			value := classify(name, class)
			longest[value] = max(longest[value], length)
		}
	}
	return longest
}

// classify returns the class of a name, or "other" if class panics. The Locker recovers and logs that panic in a hook,
// but during a collection it would end the process.
func classify(name string, class func(name string) string) (value string) {
	if class == nil {
		return ""
	}

	defer func() {
		if recover() != nil {
			value = "other"
		}
	}()
	return AsText(class(name))
}
