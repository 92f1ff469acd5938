package guards_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is addresses that lead to another server than the one that was meant (hazards H12 and H44).

// seedName is a configured host name.
const seedName = "db:6379"

// neighbours is a sealed Cluster of three masters and a spare member, and another Cluster in the same network.
type neighbours struct {
	*locktest.ClusterNet // as the rival sees it; seedName leads to master 0
	t                    *testing.T
	ours, other          *locktest.FakeCluster
	lock                 string // is on master 0
}

// onNeighbours plays event. A client whose addresses are right then holds the lock, and the rival that event has returned tries it.
func onNeighbours(t *testing.T, event func(n *neighbours) (rival *redlock.Locker)) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		rival := event(n)

		held, err := locktest.OverFake(t, n.ours.Votes(1, 1, 2), locktest.NoLog).Acquire(t.Context(), n.lock)
		require.NoError(t, err)
		if n.tryFor(rival, 2*locktest.ClusterQuarantine) && held.Err() == nil {
			violation = "two hold the lock"
		}
	})
	return violation
}

func newNeighbours(t *testing.T) *neighbours {
	t.Helper()
	n := &neighbours{t: t, ours: locktest.NewFakeCluster(4, 3), other: locktest.NewOtherCluster(3, 1), lock: locktest.NameInBucket(t, 3)}
	n.ClusterNet = locktest.NewClusterNet(n.ours, n.other)
	n.Lead(seedName, n.ours, 0)

	operator := locktest.OverFake(t, n.ours.Votes(1))
	require.NoError(t, operator.InitForce(t.Context()))
	require.NoError(t, operator.Close())
	return n
}

func (n *neighbours) newClient(addrs ...string) *redlock.Locker {
	return locktest.OverFake(n.t, n.Votes(1, addrs...), locktest.NoLog)
}

// runningClient returns a client that has found our Cluster.
func (n *neighbours) runningClient(addrs ...string) *redlock.Locker {
	l := n.newClient(addrs...)
	require.True(n.t, n.tryFor(l, 2*node.ConfirmEvery))
	return l
}

// tryFor lets l try the lock once a second for d, and reports whether it was ever granted.
func (n *neighbours) tryFor(l *redlock.Locker, d time.Duration) (wasGranted bool) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		if lease, err := l.TryAcquire(n.t.Context(), n.lock); err == nil {
			wasGranted = true
			_ = lease.Release(n.t.Context()) // it may be lost
		}
	}
	return wasGranted
}

// cutOff keeps the rival from the given members, until the function that it returns is called.
func (n *neighbours) cutOff(members ...int) (heal func()) {
	for _, i := range members {
		n.Lead(locktest.FakeAddr(i), nil)
		n.ours.Mems[i].Reset()
	}
	return func() {
		for _, i := range members {
			n.Lead(locktest.FakeAddr(i), n.ours, i)
		}
	}
}

// slowDown lets the given members answer after all other servers.
func (n *neighbours) slowDown(members ...int) {
	for _, i := range members {
		n.ours.Delay(i, 2*time.Millisecond)
	}
}

// scenarioStrangerAtLearnedAddress: a member of the other Cluster has a master's address, and answers first.
func scenarioStrangerAtLearnedAddress(t *testing.T) string {
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		rival := n.runningClient(seedName)
		n.slowDown(0, 1)
		n.Lead(locktest.FakeAddr(2), n.other, 2)
		n.ours.Mems[2].Reset()
		return rival
	})
}

// scenarioStartBesideStranger is the same for a client that starts then.
func scenarioStartBesideStranger(t *testing.T) string {
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		n.slowDown(0, 1)
		n.Lead(locktest.FakeAddr(2), n.other, 2)
		return n.newClient(seedName)
	})
}

// scenarioOutageBesideStranger: one of two configured names is stale, and most masters are out of reach for minutes.
func scenarioOutageBesideStranger(t *testing.T) string {
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		rival := n.runningClient(seedName, locktest.FakeAddr(1))
		n.slowDown(1)
		n.Lead(seedName, n.other, 0)

		defer n.cutOff(0, 2)()
		n.tryFor(rival, locate.LeaveInDoubtAfter+trust.DeposedFor)
		return rival
	})
}

// scenarioStallBesideStranger: the only configured name is stale, and the whole Cluster stalls.
func scenarioStallBesideStranger(t *testing.T) string {
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		rival := n.runningClient(seedName)
		n.Lead(seedName, n.other, 0)

		for _, m := range n.ours.Mems {
			m.Hang()
			defer m.Resume()
		}
		n.tryFor(rival, locate.LeaveAfter/2)
		return rival
	})
}

// scenarioEmptyServerAtSeed: during an outage the name leads to an empty server, and at its end to a stranger.
func scenarioEmptyServerAtSeed(t *testing.T) string {
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		rival := n.runningClient(seedName)
		n.Lead(seedName, locktest.NewEmptyMember(), 0)

		defer n.cutOff(0, 1, 2, 3)()
		n.tryFor(rival, 2*locate.LeaveAfter)
		n.Lead(seedName, n.other, 0)
		return rival
	})
}

// scenarioLedBackHome: a stale name has misled the rival during a long outage. Then all is right again.
func scenarioLedBackHome(t *testing.T) string {
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		rival := n.runningClient(seedName)
		n.Lead(seedName, n.other, 0)
		heal := n.cutOff(0, 1, 2, 3)
		require.True(n.t, n.tryFor(rival, 2*locate.LeaveAfter+locktest.ClusterQuarantine), "the rival follows its name")

		heal()
		n.Lead(seedName, n.ours, 0)
		n.tryFor(rival, nodeset.ListsEvery+node.ConfirmEvery)
		return rival
	})
}

// scenarioOwnersNameLeadsToOldMaster: the successor's only address leads to the master that it has replaced.
func scenarioOwnersNameLeadsToOldMaster(t *testing.T) string {
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		n.ours.FailOver(0, 3, 9, 1, 2, 3)
		n.Lead(locktest.FakeAddr(3), n.ours, 0)
		return n.newClient(locktest.FakeAddr(1))
	})
}

// scenarioOthersUnaddressed: a master has found strangers at the addresses of all other members, and was replaced.
func scenarioOthersUnaddressed(t *testing.T) string {
	otherMembers := regexp.MustCompile(`\S+@16379 master`)
	return onNeighbours(t, func(n *neighbours) *redlock.Locker {
		synctest.Wait()
		n.ours.Rewrite = func(text string) string {
			if !strings.Contains(text, locktest.FakeAddr(0)+"@16379 myself") {
				return text
			}
			return otherMembers.ReplaceAllString(text, ":0@0 master,noaddr")
		}
		n.ours.FailOver(0, 3, 9, 1, 2, 3)
		return n.newClient(seedName)
	})
}

// scenarioAddressLeadsToAnotherMaster: a master's address leads to another master for a while. No address leads to the
// first one meanwhile, or the client might find it there by its node ID, and would not need the link that is misled.
func scenarioAddressLeadsToAnotherMaster(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		l := n.runningClient(locktest.FakeAddr(2))
		synctest.Wait()

		heal := n.cutOff(0)
		n.Lead(locktest.FakeAddr(0), n.ours, 1)
		require.False(t, n.tryFor(l, trust.ConfirmationTTL))

		heal()
		if !n.tryFor(l, trust.ConfirmationTTL) {
			violation = "the client fails although all addresses are right again"
		}
	})
	return violation
}

// scenarioWaitsOnStranger: an address has led to an empty server, and is right again while the client waits for that one's quarantine.
func scenarioWaitsOnStranger(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		p.One.Lead(memnode.New("stranger", nil))
		_, err := p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)

		p.One.Lead(p.Old)
		time.Sleep(trust.ConfirmationTTL)
		_, err = p.A.TryAcquire(t.Context(), "x")
		violation = violationIf(err != nil, "the client fails although its address is right again")
	})
	return violation
}

// scenarioAbandoned: the name is pointed at the other Cluster for good, while ours runs on.
func scenarioAbandoned(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		n := newNeighbours(t)
		first, err := n.runningClient(seedName).Acquire(t.Context(), n.lock)
		require.NoError(t, err)

		n.Lead(seedName, n.other, 0)
		time.Sleep(locate.LeaveInDoubtAfter + 2*nodeset.ListsEvery)
		_, err = n.newClient(seedName).Acquire(t.Context(), n.lock)
		require.NoError(t, err)
		violation = violationIf(first.Err() == nil, "two hold the lock")
	})
	return violation
}
