package nodes_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file pins what pacing a Locker's retries must not cost: the leases that survive an outage of all servers, and the
// time to the first lock after it. With -v the tests print their figures.

// phases is how many Lockers meet each outage, each at another point between two renewals.
const phases = 10

// The longest outages that every lease survives. The unluckiest lease has two thirds of its TTL left when the outage
// begins, and needs about a second of that for a backoff and a new connection.
const (
	longestOutage = 5500 * time.Millisecond // at the default TTL; 6 s of refused connections cost some leases

	highTTL                = 30 * time.Second
	longestOutageAtHighTTL = 18 * time.Second // 19 s of refused connections cost some leases
)

// The longest times from the end of an outage to the next lock of a Locker that keeps trying. The last three are the price of
// pacing (docs/design/decisions.md).
const (
	// afterALookup applies if no request stays unanswered. A failed lookup of the master stands for 100 ms.
	afterALookup = 300 * time.Millisecond
	// afterALateRequest applies otherwise. The request is answered or repeated within 600 ms, and a lookup may follow.
	afterALateRequest = time.Second
	// afterASlowLookup applies to a lease in a black hole that follows slow answers. A lookup gets the 800 ms that the last one
	// took, and the node timeout, before another begins.
	afterASlowLookup = 1500 * time.Millisecond
	// afterARedial applies to a busy Locker whose connections are refused. It dials every 500 ms, and the bucket of a Cluster
	// may be content with a failure that is 250 ms old, from a lookup of 100 ms before.
	afterARedial = 900 * time.Millisecond
	// afterABackoff applies to a black hole if no lease is at stake. The attempts are up to 2.5 s apart.
	afterABackoff = 3 * time.Second
)

// blackout is an outage of all servers.
type blackout struct {
	name       string
	slowBefore time.Duration // how late the answers are before the outage
	begin, end func(*memnode.Node)
	drops      bool // the open connections never answer again

	withLease, withoutLease time.Duration // the longest time to the first lock afterwards
}

var blackouts = []blackout{
	{
		name: "stall", begin: (*memnode.Node).Hang, end: (*memnode.Node).Resume,
		withLease: afterALookup, withoutLease: afterALookup,
	},
	{
		name: "slow answers", begin: func(m *memnode.Node) { m.Delay(slowReply) }, end: func(m *memnode.Node) { m.Delay(0) },
		withLease: afterALateRequest, withoutLease: afterALateRequest,
	},
	{
		name: "black hole", begin: openBlackHole, end: closeBlackHole, drops: true,
		withLease: afterALateRequest, withoutLease: afterABackoff,
	},
	{
		name: "slow answers and a black hole", slowBefore: 400 * time.Millisecond, begin: openBlackHole, end: closeBlackHole, drops: true,
		withLease: afterASlowLookup, withoutLease: afterABackoff,
	},
	{
		name: "refused connections", begin: refuseConnections, end: acceptConnections,
		withLease: afterARedial, withoutLease: afterARedial,
	},
}

// blackoutLengths are one that a Locker spends in its first retries, and one by whose end every backoff has its limit.
var blackoutLengths = []time.Duration{2 * time.Second, 20730 * time.Millisecond}

func openBlackHole(m *memnode.Node) { m.LoseReplies(true) }

// closeBlackHole lets only new connections work, as a firewall that has forgotten the others would.
func closeBlackHole(m *memnode.Node) {
	m.DropSilently()
	m.LoseReplies(false)
	m.Delay(0)
}

// approach passes the time before the outage.
func (b blackout) approach(d farDeployment, rest time.Duration) {
	synctest.Wait()
	d.slowDown(b.slowBefore)
	time.Sleep(rest)
}

func (b blackout) play(d farDeployment, length time.Duration) {
	synctest.Wait()
	d.each(b.begin)
	time.Sleep(length)
	synctest.Wait()
	d.each(b.end)
}

// sharedFate is a Sentinel group whose sentinels have the faults of its master.
type sharedFate struct{ *locktest.FakeGroup }

func (g sharedFate) Ask(ctx context.Context, addr, name string, timeout time.Duration) (sentinel.Report, error) {
	conn, err := g.Mems[0].Dialer().Dial(ctx, timeout) // takes one round trip, as the question does
	if err != nil {
		return sentinel.Report{}, err
	}
	conn.Close()

	return g.FakeGroup.Ask(ctx, addr, name, timeout)
}

// eachBlackout runs f for each outage over each kind of nodes, and over a Sentinel group whose sentinels are struck too.
func eachBlackout(t *testing.T, f func(t *testing.T, d farDeployment, b blackout)) {
	for _, b := range blackouts {
		t.Run(b.name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) { f(t, d, b) })
			t.Run("sentinels too", func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := sharedFate{locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1)}
					addrs := []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
					d := farDeployment{mems: g.Mems, nodes: func() []redlock.Node {
						return []redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "g", Addrs: addrs, Wire: g})}
					}}
					first := d.locker(t)
					require.NoError(t, first.InitForce(t.Context()))
					require.NoError(t, first.Close())
					f(t, d, b)
				})
			})
		})
	}
}

// inPhases runs f for a new Locker in each phase of a period, and returns when the last has begun. Its result waits for
// all. The servers have no load, so the Lockers do not affect each other.
func inPhases(t *testing.T, d farDeployment, ttl time.Duration, f func(phase int, l *redlock.Locker)) (wait func()) {
	open := func() *redlock.Locker {
		l := newQuiet(t, d.nodes(), redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl))
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	if ttl != locktest.DefaultTTL { // the seal has the max TTL
		d.each((*memnode.Node).Forget)
		operator := open()
		require.NoError(t, operator.InitForce(t.Context()))
		require.NoError(t, operator.Close())
	}

	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for phase := range phases {
		l := open()
		all.Go(func() { f(phase, l) })
		time.Sleep(ttl / 3 / phases)
	}
	return all.Wait
}

func TestLeasesSurviveAnOutage(t *testing.T) {
	testmain.Long(t)
	for _, c := range []struct{ ttl, length time.Duration }{
		{locktest.DefaultTTL, 2 * time.Second},
		{locktest.DefaultTTL, 4 * time.Second},
		{locktest.DefaultTTL, longestOutage},
		{highTTL, longestOutageAtHighTTL},
	} {
		t.Run(fmt.Sprintf("%v at a TTL of %v", c.length, c.ttl), func(t *testing.T) {
			t.Parallel()
			eachBlackout(t, func(t *testing.T, d farDeployment, b blackout) {
				leases := make([]*redlock.Lease, phases)
				inPhases(t, d, c.ttl, func(phase int, l *redlock.Locker) {
					var err error
					leases[phase], err = l.Acquire(t.Context(), fmt.Sprint("job", phase))
					assert.NoError(t, err)
				})()
				require.NotContains(t, leases, (*redlock.Lease)(nil))

				b.approach(d, c.ttl)
				b.play(d, c.length)
				time.Sleep(c.ttl)
				require.Zero(t, releaseAll(t, leases), "lost of %d leases", phases)
			})
		})
	}
}

// tryLock reports whether l acquires a lock in one try.
func tryLock(ctx context.Context, l *redlock.Locker, name string) bool {
	lease, err := l.TryAcquire(ctx, name)
	if err == nil {
		_ = lease.Release(ctx) // fails if the outage begins now
	}
	return err == nil
}

// triesToLock tries a lock 50 times a second until l acquires it, and returns the number of tries. It gives up after 1000.
func triesToLock(ctx context.Context, l *redlock.Locker, name string) int {
	tries := 1
	for ; !tryLock(ctx, l, name) && tries < 1000; tries++ {
		time.Sleep(20 * time.Millisecond)
	}
	return tries
}

// timesToLock plays an outage, and returns for each phase how long after its end a Locker that keeps trying got a lock.
func timesToLock(t *testing.T, d farDeployment, b blackout, length time.Duration, holdsLease bool) []time.Duration {
	const tryEvery = 170 * time.Millisecond
	ttl := locktest.DefaultTTL
	if holdsLease {
		ttl = max(ttl, 2*length) // so that the lease outlasts the outage
	}

	over := make(chan struct{})
	var ended time.Time
	waits := make([]time.Duration, phases)
	wait := inPhases(t, d, ttl, func(phase int, l *redlock.Locker) {
		if holdsLease {
			_, err := l.Acquire(t.Context(), fmt.Sprint("job", phase))
			assert.NoError(t, err) //nolint:testifylint // not the test's goroutine
		}

		for isOver := false; !isOver; {
			tryLock(t.Context(), l, fmt.Sprint("meanwhile", phase))
			select {
			case <-over:
				isOver = true
			case <-t.Context().Done():
				return
			case <-time.After(tryEvery + time.Duration(phase)*7*time.Millisecond):
			}
		}

		triesToLock(t.Context(), l, fmt.Sprint("after", phase))
		waits[phase] = time.Since(ended)
	})

	b.approach(d, 2*time.Second)
	b.play(d, length)
	ended = time.Now()
	close(over)
	wait()
	return waits
}

func TestTheFirstLockAfterAnOutage(t *testing.T) {
	testmain.Long(t)
	for _, length := range blackoutLengths {
		for name, holdsLease := range map[string]bool{"with a lease": true, "without a lease": false} {
			t.Run(fmt.Sprint(length, " ", name), func(t *testing.T) {
				t.Parallel()
				eachBlackout(t, func(t *testing.T, d farDeployment, b blackout) {
					limit := b.withoutLease
					if holdsLease {
						limit = b.withLease
					}

					longest := slices.Max(timesToLock(t, d, b, length, holdsLease))
					t.Log("the first lock after", longest)
					require.LessOrEqual(t, longest, limit)
				})
			})
		}
	}
}

// triesAfterARest plays an outage, and returns for each phase how many tries a Locker needs a second after its end. The
// Locker's last call was before the outage, or in its first second.
func triesAfterARest(t *testing.T, d farDeployment, b blackout, length time.Duration, callsInOutage bool) []int {
	lockers := make([]*redlock.Locker, phases)
	inPhases(t, d, locktest.DefaultTTL, func(phase int, l *redlock.Locker) {
		lockers[phase] = l
		assert.True(t, tryLock(t.Context(), l, fmt.Sprint("job", phase)))
	})()

	b.approach(d, 2*time.Second)
	if callsInOutage {
		for phase, l := range lockers {
			time.AfterFunc(time.Second*time.Duration(phase+1)/phases, func() { tryLock(t.Context(), l, fmt.Sprint("job", phase)) })
		}
	}
	b.play(d, length)
	time.Sleep(time.Second)

	var callers sync.WaitGroup
	tries := make([]int, phases)
	for phase, l := range lockers {
		callers.Go(func() { tries[phase] = triesToLock(t.Context(), l, fmt.Sprint("job", phase)) })
	}
	callers.Wait()
	return tries
}

func TestARareCallSucceedsAfterAnOutage(t *testing.T) {
	testmain.Long(t)
	for _, length := range blackoutLengths {
		for name, callsInOutage := range map[string]bool{"with a failed call": true, "without a call": false} {
			t.Run(fmt.Sprint(length, " ", name), func(t *testing.T) {
				t.Parallel()
				eachBlackout(t, func(t *testing.T, d farDeployment, b blackout) {
					limit := 1
					if b.drops && !callsInOutage {
						limit++ // only a call shows that a connection was dropped
					}

					require.LessOrEqual(t, slices.Max(triesAfterARest(t, d, b, length, callsInOutage)), limit, "tries")
				})
			})
		}
	}
}

func refuseConnections(m *memnode.Node) {
	m.RefuseNew(true)
	m.Reset()
}

func acceptConnections(m *memnode.Node) { m.RefuseNew(false) }
