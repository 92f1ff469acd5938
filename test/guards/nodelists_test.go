package guards_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file simulates operators: clients lock for minutes while servers restart, hang and are
// replaced by the book. Clients whose lists agree must never be warned, and those whose lists differ must be.

// listRun is one run. It has the whole Locker in it, not only its machines: the rule lies between them.
type listRun struct {
	t     *testing.T
	rnd   *rand.Rand
	mems  []*memnode.Node
	list  []int // in force
	hosts []*simHost
	log   []string
}

// simHost is a host of the run, which holds a name of its own whenever it can.
type simHost struct {
	*locktest.ListHost
	name string
	list []int
	end  func()
}

func (r *listRun) notef(format string, args ...any) {
	r.log = append(r.log, fmt.Sprintf("%7v ", time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

// begin starts a host with a list, in any order.
func (r *listRun) begin(name string, list []int) {
	list = slices.Clone(list)
	r.rnd.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	r.notef("%s begins with %v", name, list)
	l := &simHost{ListHost: locktest.NewListHost(r.t, locktest.NodesAt(r.mems, list...)), name: name, list: list}

	// The host holds a lock of its own all the time, and acquires it again after a loss.
	ctx, cancel := context.WithCancel(r.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			lease, err := l.Acquire(ctx, name)
			if err != nil {
				continue
			}
			select {
			case <-lease.Context().Done():
			case <-ctx.Done():
				_ = lease.Release(context.Background())
			}
		}
	}()

	l.end = func() {
		cancel()
		<-done
		require.NoError(r.t, l.Close())
	}
	r.hosts = append(r.hosts, l)
}

// again ends a host and starts it with another list.
func (r *listRun) again(i int, list []int) {
	h := r.hosts[i]
	h.end()
	r.hosts = slices.Delete(r.hosts, i, i+1)
	r.begin(h.name, list)
}

func (r *listRun) pass(most time.Duration) { time.Sleep(time.Duration(r.rnd.Int64N(int64(most)))) }

// server is a new one, whose clock is off by up to an hour.
func (r *listRun) server() int {
	n := memnode.New(fmt.Sprint("s", len(r.mems)), nil)
	n.SkewClock(time.Duration(r.rnd.Int64N(int64(time.Hour))), 1+float64(r.rnd.IntN(20)-10)/1000)
	r.mems = append(r.mems, n)
	return len(r.mems) - 1
}

// trouble is something that happens to a server of the list, which is well again afterwards.
func (r *listRun) trouble() {
	i := r.list[r.rnd.IntN(len(r.list))]
	n, what := r.mems[i], r.rnd.IntN(5)
	r.notef("trouble %d of s%d", what, i)
	switch what {
	case 0:
		n.Kill()
		r.pass(20 * time.Second)
		n.Start()
	case 1:
		n.Forget()
	case 2:
		n.Hang()
		r.pass(20 * time.Second)
		n.Resume()
	case 3:
		n.Reset()
	case 4:
		n.Delay(time.Duration(r.rnd.IntN(60)) * time.Millisecond)
		r.pass(20 * time.Second)
		n.Delay(0)
	}
}

// replace puts another server in a node's place, as docs/operations.md says.
func (r *listRun) replace() {
	at := r.rnd.IntN(len(r.list))
	spare := -1
	if r.rnd.IntN(2) == 0 { // it runs already, and nobody votes on it
		spare = r.server()
		r.pass(30 * time.Second)
	}

	r.notef("s%d is shut down", r.list[at])
	r.mems[r.list[at]].Kill()
	r.pass(20 * time.Second)

	if spare < 0 {
		spare = r.server()
	}
	r.list = slices.Clone(r.list)
	r.list[at] = spare
	for range r.hosts { // the first goes to the end
		r.again(0, r.list)
		r.pass(20 * time.Second)
	}
}

// play says what went wrong, "" for nothing.
func (r *listRun) play() (violation string) {
	for range 3 + 2*r.rnd.IntN(2) {
		r.list = append(r.list, r.server())
	}
	for _, name := range []string{"a", "b", "c"}[:2+r.rnd.IntN(2)] {
		r.begin(name, r.list)
	}

	// While all hosts have the same list, no fault and no replaced server may cause a warning.
	for range 12 {
		r.pass(15 * time.Second)
		switch r.rnd.IntN(6) {
		case 0:
			r.replace()
		case 1:
			r.again(r.rnd.IntN(len(r.hosts)), r.list)
		default:
			r.trouble()
		}
		for _, h := range r.hosts {
			if h.Warned() {
				return "a host was warned of others that have the same list"
			}
		}
	}

	// One host starts again with a list in which some servers differ, so every host must be warned.
	late := slices.Clone(r.list)
	for i := range 1 + r.rnd.IntN(len(late)-1) {
		late[i] = r.server()
	}
	time.Sleep(seal.Quarantine(10 * time.Second)) // all vote again
	r.again(0, late)
	time.Sleep(seal.Quarantine(10*time.Second) + time.Minute)

	for _, h := range r.hosts {
		if !h.Warned() {
			return "host " + h.name + " was not told that lists differ"
		}
	}
	return ""
}

// playLists is a run of a seed.
func playLists(t *testing.T, seed uint64) (violation string, log []string) {
	synctest.Test(t, func(t *testing.T) {
		r := &listRun{t: t, rnd: rand.New(rand.NewPCG(seed, 1))}
		violation = r.play()
		for _, h := range r.hosts {
			h.end()
		}
		log = r.log
	})
	return violation, log
}

// scenarioLists is some runs, in which each guard is missed.
func scenarioLists(t *testing.T) (violation string) {
	for seed := uint64(0); seed < 5 && violation == ""; seed++ {
		violation, _ = playLists(t, seed)
	}
	return violation
}

var listSeeds = flag.Int("lists.seeds", 30, "how many seeds TestSimulationLists plays")

// In seeded runs with faults and replaced servers, no host is warned while all have the same list of nodes. Once one host
// has another list, every host is warned.
func TestSimulationLists(t *testing.T) {
	for seed := range uint64(testmain.Share(t, *listSeeds)) {
		violation, log := playLists(t, seed)
		require.Empty(t, violation, "seed %d: %v", seed, log)
	}
}

// scenarioOtherList: two busy clients differ in one server of three, and each cannot write to one of the two that they share.
func scenarioOtherList(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(4)
		a, b := locktest.NewListHost(t, locktest.NodesAt(mems, 0, 1, 2)), locktest.NewListHost(t, locktest.NodesAt(mems, 1, 3, 0))
		for name, host := range map[string]*locktest.ListHost{"a": a, "b": b} {
			lease, err := host.Acquire(t.Context(), name)
			require.NoError(t, err)
			defer func() { require.NoError(t, lease.Release(t.Context()), "the shared servers are a quorum") }()
		}
		time.Sleep(time.Minute)

		tryWithout := func(host *locktest.ListHost, server *memnode.Node) *redlock.Lease {
			defer server.Refuse(backend.Acquire, nil)
			defer synctest.Wait()
			server.Refuse(backend.Acquire, errors.New("ERR lost"))
			lease, _ := host.TryAcquire(t.Context(), "x", redlock.WithoutRenewal())
			return lease
		}
		first, second := tryWithout(a, mems[1]), tryWithout(b, mems[0])
		violation = violationIf(first != nil && second != nil, "two lists grant the lock")
	})
	return violation
}

// scenarioStaleList: a host starts whose list has only one server of the others.
func scenarioStaleList(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		right, stale := locktest.NewListHost(t, locktest.NodesAt(mems, 0, 1, 2)), locktest.NewListHost(t, locktest.NodesAt(mems, 0, 3, 4))
		first, err := right.Acquire(t.Context(), "a")
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		second, err := stale.Acquire(t.Context(), "b")
		require.NoError(t, err)

		time.Sleep(2 * time.Minute)
		require.Error(t, second.Err(), "the later list must stop")
		violation = violationIf(first.Release(t.Context()) != nil, "one stale host has ended the lease of another")
	})
	return violation
}
