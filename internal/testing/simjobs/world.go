package simjobs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is what both simulations share: the nodes, their faults, and the result.

const (
	name = "job"
	key  = locktest.DefaultPrefix + name
	ttl  = locktest.DefaultTTL // also the max TTL
)

// Result is what a simulation found.
type Result struct {
	Violation string         // the first one; "" for none
	Counts    map[string]int // how often each event happened
}

// world is one simulation's nodes and findings.
type world struct {
	t     *testing.T
	nodes []*memnode.Node
	rand  *rand.Rand // only the goroutine that makes the plan draws from it
	tasks sync.WaitGroup

	mu     sync.Mutex // guards result, and what the simulations note
	result Result
}

// play runs f in virtual time.
func play(t *testing.T, seed uint64, f func(*world)) Result {
	t.Helper()
	w := &world{rand: rand.New(rand.NewPCG(seed, 35)), result: Result{Counts: map[string]int{}}} // #nosec G404 -- a seed must repeat
	synctest.Test(t, func(t *testing.T) {
		w.t, w.nodes = t, locktest.MemNodes(3)
		l := locktest.OverMem(t, w.nodes)
		require.NoError(t, l.InitForce(t.Context()))
		require.NoError(t, l.Close())
		f(w)
		time.Sleep(time.Hour) // requests that a pause holds back must end before the bubble does
	})
	return w.result
}

// regainVotes requires that p, the last process, gets every node to vote once the faults have ended.
func (w *world) regainVotes(p *process) {
	w.tasks.Wait()
	if err := locktest.RegainVotes(w.t.Context(), p.Locker, time.Sleep); err != nil {
		w.locked(func() { w.violated("%v", err) })
	}
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// violated notes a violation. The caller holds w.mu.
func (w *world) violated(format string, args ...any) {
	if w.result.Violation == "" {
		w.result.Violation = fmt.Sprintf(format, args...)
	}
}

func (w *world) isViolated() (violated bool) {
	w.locked(func() { violated = w.result.Violation != "" })
	return violated
}

func (w *world) count(event string) { w.locked(func() { w.result.Counts[event]++ }) }

func (w *world) oneIn(n int) bool { return w.rand.IntN(n) == 0 }

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rand.Int64N(int64(d))) }

func pick[T any](w *world, from ...T) T { return from[w.rand.IntN(len(from))] }

// at runs f at a time, in a goroutine that w.tasks waits for.
func (w *world) at(when time.Time, f func()) {
	w.tasks.Go(func() {
		time.Sleep(time.Until(when))
		f()
	})
}

// nodeFault is a fault that leaves a node's data as it is.
type nodeFault struct {
	name       string
	begin, end func(*memnode.Node)
}

var errDiskFull = errors.New("MISCONF Errors writing to the AOF file: No space left on device")

var (
	nodeKilled = nodeFault{"node killed", (*memnode.Node).Kill, (*memnode.Node).Start}
	nodeHangs  = nodeFault{"node hangs", (*memnode.Node).Hang, (*memnode.Node).Resume}
	nodeFaults = []nodeFault{
		nodeKilled, nodeHangs,
		{"node loses replies", func(n *memnode.Node) { n.LoseReplies(true) }, func(n *memnode.Node) { n.LoseReplies(false) }},
		{"node refuses writes", func(n *memnode.Node) { refuseWrites(n, errDiskFull) }, func(n *memnode.Node) { refuseWrites(n, nil) }},
	}
)

func refuseWrites(n *memnode.Node, err error) {
	for _, op := range []backend.Op{backend.Acquire, backend.Extend, backend.Release, backend.Raise, backend.Seal, backend.Eval, backend.Ticket} {
		n.Refuse(op, err)
	}
}

// afflict gives node i a fault for a time.
func (w *world) afflict(i int, f nodeFault, from time.Time, d time.Duration) {
	w.count(f.name)
	w.at(from, func() {
		f.begin(w.nodes[i])
		time.Sleep(d)
		f.end(w.nodes[i])
	})
}

// restartFrom restarts a node from a snapshot, or empty for nil.
func restartFrom(n *memnode.Node, s *memnode.Snapshot) {
	n.Kill()
	if s == nil {
		n.Forget()
		return
	}
	n.Restore(*s)
	n.Start()
}
