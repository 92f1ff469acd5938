package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// traffic is several goroutines of several clients that want the same names, and
// leases that stand all the while.
type traffic struct {
	t     *testing.T
	start time.Time
	done  chan struct{}
	end   func() // stops the goroutines and waits for them
	wg    sync.WaitGroup

	mu      sync.Mutex
	history judge.History
	last    time.Time // of the last grant
	longest time.Duration
}

func newTraffic(t *testing.T) *traffic {
	now := time.Now()
	l := &traffic{t: t, start: now, last: now, done: make(chan struct{})}
	l.end = sync.OnceFunc(func() {
		close(l.done)
		l.wg.Wait()
	})
	t.Cleanup(l.end) // after a failure it would spin on closed Lockers, and starve all later tests
	return l
}

func (l *traffic) now() time.Duration { return time.Since(l.start) }

func (l *traffic) note(o judge.Op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history = append(l.history, o)
	if o.Kind == judge.Acquire && o.Outcome == judge.OK {
		now := time.Now()
		l.longest = max(l.longest, now.Sub(l.last))
		l.last = now
	}
}

// standstill is the longest time without a grant since it was asked last.
func (l *traffic) standstill() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := max(l.longest, time.Since(l.last))
	l.longest = 0
	return longest
}

// firstGrant is when a client got a name for the first time after a moment.
func (l *traffic) firstGrant(client string, after time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.history {
		if o.Kind == judge.Acquire && o.Outcome == judge.OK && o.End > after && strings.HasPrefix(o.Client, client) {
			return o.End
		}
	}
	return l.now()
}

// drive lets some goroutines of a client lock the names in turn.
func (l *traffic) drive(client string, locker *redlock.Locker, goroutines, names int) {
	for g := range goroutines {
		who := fmt.Sprintf("%s%d", client, g)
		l.wg.Go(func() {
			for !l.over() {
				l.once(who, locker, fmt.Sprintf("name%d", rand.IntN(names)))
			}
		})
	}
}

func (l *traffic) over() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// once acquires, looks, and releases.
func (l *traffic) once(who string, locker *redlock.Locker, name string) {
	ctx := context.Background()
	o := judge.Op{Client: who, Kind: judge.Acquire, Name: name, Start: l.now(), Outcome: judge.Failed}
	lease, err := locker.Acquire(ctx, name, redlock.WithWait(200*time.Millisecond))
	o.End = l.now()
	if err != nil {
		l.note(o)
		return
	}
	o.Outcome, o.Token, o.Until = judge.OK, judge.HandedOver(lease.Token(), locktest.GenerationOf(lease)), lease.Until().Sub(l.start)
	l.note(o)
	pause(time.Duration(rand.IntN(50)) * time.Millisecond)
	o.Kind, o.Until = judge.Check, 0
	o.Start = l.now()
	if o.Outcome = judge.OK; lease.Context().Err() != nil {
		o.Outcome = judge.Failed
	}
	o.End = l.now()
	l.note(o)
	o.Kind, o.Start = judge.Release, l.now()
	if o.Outcome = judge.OK; lease.Release(ctx) != nil {
		o.Outcome = judge.Unknown
	}
	o.End = l.now()
	l.note(o)
}

// stop ends the traffic and puts what it saw before the judge.
func (l *traffic) stop() {
	l.t.Helper()
	l.end()
	v := judge.Judge(l.history, judge.Options{TTL: time.Second})
	require.True(l.t, v.OK(), "%v", v.Violations)
	require.Greater(l.t, v.Grants, 100)
	l.t.Logf("%d operations, %d grants, %d unknown", v.Ops, v.Grants, v.Unknowns)
}

// pause waits in real time: servers have no other.
func pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	<-t.C
}

// sitOut waits for a quarantine, and then for those that began later: each begins when a
// client has found the new master.
func sitOut(t *testing.T, quarantine time.Duration, clients ...*redlock.Locker) {
	t.Helper()
	pause(quarantine)
	for _, l := range clients {
		require.Eventually(t, func() bool {
			return !slices.ContainsFunc(locktest.NodesOf(l).Places, (*node.Voter).Quarantined)
		}, redisproc.Patience, 10*time.Millisecond)
	}
}

// standing are leases that have to survive everything, and a rival who tries to
// get their names.
type standingLeases struct {
	leases []*redlock.Lease
	rival  *redlock.Locker
}

func stand(t *testing.T, holder, rival *redlock.Locker, n int) *standingLeases {
	t.Helper()
	s := &standingLeases{rival: rival}
	for i := range n {
		lease, err := holder.Acquire(t.Context(), fmt.Sprintf("standing%d", i))
		require.NoError(t, err)
		s.leases = append(s.leases, lease)
	}
	return s
}

// alive insists that all of them are, and that nobody else gets their names.
func (s *standingLeases) alive(t *testing.T, when string) {
	t.Helper()
	for i, lease := range s.leases {
		if lost, ok := errors.AsType[*redlock.LostError](lease.Err()); ok {
			t.Fatalf("%s: %v", when, lost)
		}
		_, err := s.rival.TryAcquire(t.Context(), lease.Names()[0])
		require.Error(t, err, "%s: lease %d has two holders", when, i)
		require.NoError(t, lease.Err(), "%s: lease %d", when, i)
	}
}

// TestClusterUnderLoad is what a Cluster's life brings, one after the other,
// more than a quarantine apart: nothing of it may give a name to two, nor keep
// the majority of the votes from working.
func TestClusterUnderLoad(t *testing.T) {
	testmain.Long(t)
	// Not parallel: a failover makes dozens of buckets connect at once, and tests beside it would miss their deadlines.
	c := locktest.StartCluster(t, 3, 1, "--cluster-require-full-coverage", "no")
	opts := []redlock.Option{redlock.WithMaxTTL(3 * time.Second), redlock.WithTTL(3 * time.Second), redlock.WithNodeTimeout(time.Second)}
	a, b := locktest.ShortenLag(locktest.OverCluster(t, c, 3, opts...)), locktest.ShortenLag(locktest.OverCluster(t, c, 3, opts...))
	require.NoError(t, a.Init(t.Context()))
	quarantine := locktest.NodesOf(a).Places[0].State.Quarantine()
	require.Less(t, quarantine, 6*time.Second)
	s := stand(t, a, b, 6)
	load := newTraffic(t)
	load.drive("a", a, 3, 4)
	load.drive("b", b, 3, 4)
	step := func(what string, f func() error) {
		t.Helper()
		load.standstill()
		start := time.Now()
		require.NoError(t, f(), what)
		done := time.Since(start)
		sitOut(t, quarantine, a, b)
		s.alive(t, what)
		still := load.standstill()
		t.Logf("%-28s took %v, longest time without a grant %v", what, done.Round(time.Millisecond), still.Round(time.Millisecond))
		require.Less(t, still, 3*time.Second, "%s: two of three votes go on", what)
	}
	old, heir := c.Masters[0], c.Replicas[0][0]
	step("failover to the replica", func() error { return c.Failover(t.Context(), heir) })
	step("and back", func() error { return c.Failover(t.Context(), old) })
	step("a master killed", func() error { return replaced(t, c, 0) })
	step("three buckets moved", func() error {
		for _, k := range []int{23, 30, 41} {
			if err := c.Migrate(t.Context(), cluster.BucketSlot(k), c.Masters[1], c.Masters[2], nil); err != nil {
				return err
			}
		}
		return nil
	})
	load.stop()
	for _, lease := range s.leases {
		require.NoError(t, lease.Release(t.Context()))
	}
}

// replaced kills a master and waits until its replica serves its slots.
func replaced(t *testing.T, c *redisproc.Cluster, i int) error {
	c.Masters[i].Kill()
	require.Eventually(t, func() bool {
		return c.Owner(context.Background(), cluster.BucketSlot(0)) == c.Replicas[i][0]
	}, redisproc.Patience, 50*time.Millisecond)
	return nil
}
