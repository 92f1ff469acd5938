package guards_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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

func TestClusterTakeoverByALaggingReplica(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	err := takenOver(t)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorIs(t, err, redlock.ErrQuarantined)
}

// TestSentinelPromotesALaggingReplica: no two hold, and the time without locks is at
// most the promotion, the quarantine and 1 s, in which the clients hear of it.
func TestSentinelPromotesALaggingReplica(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	doubles, after := promoted(t, sentinelRuns(t))
	require.Empty(t, doubles)
	slices.Sort(after)
	t.Logf("%d promotions; then without locks: median %v, most %v", len(after), after[len(after)/2], after[len(after)-1])
	require.Less(t, after[len(after)-1], seal.Quarantine(time.Second)+locktest.ShortLag+time.Second+2*locktest.RealTimeout, "with a look-up and a connection")
}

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

// replace puts another server in a node's place, as docs/changing-nodes.md says.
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
func (r *listRun) play() (sin string) {
	for range 3 + 2*r.rnd.IntN(2) {
		r.list = append(r.list, r.server())
	}
	for _, name := range []string{"a", "b", "c"}[:2+r.rnd.IntN(2)] {
		r.begin(name, r.list)
	}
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
func playLists(t *testing.T, seed uint64) (sin string, log []string) {
	synctest.Test(t, func(t *testing.T) {
		r := &listRun{t: t, rnd: rand.New(rand.NewPCG(seed, 1))}
		sin = r.play()
		for _, h := range r.hosts {
			h.end()
		}
		log = r.log
	})
	return sin, log
}

// storyLists is some runs, in which each guard is missed.
func storyLists(t *testing.T) (sin string) {
	for seed := uint64(0); seed < 5 && sin == ""; seed++ {
		sin, _ = playLists(t, seed)
	}
	return sin
}

// storyNoWitness is hazard H21 after a change of the list is complete: two of the old
// nodes forget that, and are cut off with a client that has the old list yet.
func storyNoWitness(t *testing.T) (sin string) {
	for what, forget := range map[string]func(n *memnode.Node, before memnode.Snapshot){
		"restarted empty": func(n *memnode.Node, _ memnode.Snapshot) { n.Forget() },
		"came back from an old snapshot": func(n *memnode.Node, before memnode.Snapshot) {
			n.KeepSnapshots()
			n.Reset()
			n.Restore(before)
		},
	} {
		for _, running := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(7)
				was, all := []int{0, 1, 2}, []int{0, 1, 2, 3, 4, 5, 6}
				quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
				old := locktest.OverList(t, locktest.ListOf(mems, was), 0, quiet)
				require.NoError(t, old.Init(t.Context()))
				require.NoError(t, old.Do(t.Context(), "warm", func(context.Context) error { return nil }))
				before := []memnode.Snapshot{mems[0].Snapshot(), mems[1].Snapshot()}
				require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, all), 1).Reconfigure(t.Context(), locktest.ListOf(mems, was)))
				time.Sleep(time.Minute)
				for i, b := range before {
					forget(mems[i], b)
				}
				if running {
					mems[2].Hang() // its connection is there, and carries nothing
				} else {
					old = locktest.OverList(t, locktest.ListOf(mems, was, 2), 0, quiet)
				}
				held, err := locktest.OverList(t, locktest.ListOf(mems, all, 0, 1, 2), 1, quiet).Acquire(t.Context(), "x")
				require.NoError(t, err)
				second, err := old.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
				if err == nil && held.Err() == nil {
					sin = "two nodes of the old list that " + what + " were sealed for it again, and granted"
					_ = second.Release(t.Context())
				}
				mems[2].Resume()
				require.NoError(t, held.Release(t.Context()))
			})
		}
	}
	return sin
}

// storyShortSeal: the max TTL was made shorter, and while leases of the old one last two
// nodes of three restart empty.
func storyShortSeal(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		long := []redlock.Option{redlock.WithMaxTTL(20 * time.Second), redlock.WithTTL(20 * time.Second)}
		old := locktest.OverMem(t, mems, long...)
		require.NoError(t, old.Init(t.Context()))
		held, err := old.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0).Reseal(t.Context()))
		time.Sleep(time.Second)
		mems[0].Forget()
		mems[1].Forget()
		l := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		second, err := l.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		require.NoError(t, err)
		if held.Err() == nil {
			sin = "nodes that restarted abstained for the new max TTL, and a lease of the old one lasted"
		}
		_ = second.Release(t.Context())
	})
	return sin
}

// storySlowSealer is hazard H22 twice: a node restarts with a clock that is set only later,
// which ends its quarantine, and whoever sealed it has a clock that is late as well.
func storySlowSealer(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		require.NoError(t, locktest.OverMem(t, mems).Init(t.Context()))
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		held, err := locktest.OverMem(t, mems).Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[1].Forget()
		mems[1].StepClock(-time.Minute)
		slow := locktest.OverMem(t, mems, redlock.WithClock(locktest.OffClock{By: -time.Minute}))
		_, _ = slow.TryAcquire(t.Context(), "y")
		synctest.Wait()
		mems[1].StepClock(time.Minute)
		second, err := locktest.OverMem(t, mems).TryAcquire(t.Context(), "x")
		if err == nil && held.Err() == nil {
			sin = "a node that had just restarted voted"
			_ = second.Release(t.Context())
		}
		_ = held.Release(t.Context())
	})
	return sin
}
