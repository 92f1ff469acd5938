package chaos_test

import (
	"flag"
	"testing"
	"time"
)

// queue runs its tests one after the other, in parallel with those of the other queue.
//
// A test with client processes mostly waits, but still takes a third to four fifths of a core. Two of them leave room
// for other work on two cores. With four, the servers miss heartbeats and the tests miss their deadlines.
type queue struct {
	last chan struct{} // closed when the test that joined last has ended
}

// The tests that take the most CPU, such as random faults on Sentinel groups, are in heavyQueue, so they never overlap.
var heavyQueue, lightQueue queue

// join makes a top-level test parallel, and returns when those that joined earlier have ended.
// The time that go test reports for the test includes this wait.
func (q *queue) join(t *testing.T) {
	t.Helper()

	// q needs no mutex: until they call t.Parallel, top-level tests run one at a time.
	previous := q.last
	done := make(chan struct{})
	q.last = done
	t.Cleanup(func() { close(done) })

	t.Parallel()
	if previous != nil {
		start := time.Now()
		<-previous
		t.Logf("waited %v for its turn", time.Since(start).Round(time.Second))
	}
}

// liftParallelLimit overrides -parallel. A test that waits in a queue counts against that limit,
// and could keep the test that it waits for from starting.
func liftParallelLimit() error {
	flag.Parse()
	return flag.Set("test.parallel", "1000")
}
