package nodes_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/pods"
)

// This file has what the cells of addresstable_test.go wait for, and what they require.

const (
	// noticeWithin is two probes of a client's names, and as long as one more for a busy machine.
	noticeWithin = 3 * nodeset.ListsEvery
	// recoverWithin allows a client that notices late to begin a second quarantine.
	recoverWithin = noticeWithin + 2*longQuarantine
	// workerEndsAfter is when the worker that a client's last lease has kept running must have seen a whole idle interval.
	workerEndsAfter = 2*nodeset.ListsEvery + loadNodeTimeout
)

// awaitLastingFailure waits until the old client has held no lock for so long that only its failing calls can cause a probe.
func (s *addressStage) awaitLastingFailure() {
	require.Eventually(s.t, func() bool { return time.Since(*s.old.lastHeld.Load()) > workerEndsAfter },
		tablePatience, loadStep, "the old client still gets locks")
}

// watchBothClients starts the rival, and gives it the time to outlast a quarantine and become a second holder.
func (s *addressStage) watchBothClients() {
	s.startRival()
	watched := time.After(tableWatch)

	if s.warning != "" && s.probesNamesOften() {
		hasWarned := func() bool { return strings.Contains(s.old.Said(), s.warning) && s.old.otherServers.Load() > 0 }
		assert.Eventually(s.t, hasWarned, noticeWithin, loadStep, "the old client must log %q, and report OtherServers", s.warning)
	}
	<-watched

	// On the other kinds the old client may leave in time. Here it stays, which also shows that the table sees an overlap.
	if s.open != "" && s.kind == clusterKind {
		assert.Eventually(s.t, func() bool { return s.overlapAfter(time.Time{}) > 0 },
			recoverWithin, loadStep, "the cell is marked as open, but has no second holder")
	}
}

// requireRecovery is called when all names lead to d. Every client must come to use all its nodes.
func (s *addressStage) requireRecovery(d *pods.Deployment) {
	if s.rival == nil {
		s.startRival()
	}
	d.Settle()

	settled := time.Now()
	for _, lock := range s.lockOfEachBucket() {
		s.requireSameServers(s.old, s.rival, lock, settled.Add(recoverWithin))
		s.requireSameServers(s.rival, s.old, lock, settled.Add(recoverWithin))
	}
	s.t.Logf("both clients use all nodes after %.1f s", time.Since(settled).Seconds())

	// A short-lived process has only its first lookup, so this client gets no second try.
	fresh := newAddressClient(s.t, "new client", s.nodesAt(s.hosts))
	for _, n := range fresh.Health(s.t.Context()).Nodes {
		require.NoError(s.t, n.Err, "a new client lacks a vote")
	}
	s.requireSameServers(s.old, fresh, "last", time.Now().Add(recoverWithin))

	if s.company == inCrowd {
		requireCrowd(s.t, s.old.Locker)
	}
}

// requireAbandonment waits until the old client stops voting, because all its names lead to another deployment.
func (s *addressStage) requireAbandonment() {
	if !s.probesNamesOften() {
		return
	}

	hasStopped := func() bool {
		err := s.old.callFree(s.t.Context())
		return errors.Is(err, redlock.ErrNoQuorum) && strings.Contains(err.Error(), "lead to another deployment")
	}
	require.Eventually(s.t, hasStopped, locate.LeaveInDoubtAfter+noticeWithin, loadStep, "the old client goes on voting")
	s.assertOverlapsEnd()
}

// probesNamesOften reports whether the old client sees within noticeWithin where its names lead. In a crowd, the turn of a
// Cluster's or a Sentinel group's client comes only after minutes.
func (s *addressStage) probesNamesOften() bool { return s.company != inCrowd }

// lockOfEachBucket returns names that together use every bucket of a Cluster. On the other kinds all names are alike.
func (s *addressStage) lockOfEachBucket() (locks []string) {
	if s.kind != clusterKind {
		return []string{"checked"}
	}

	shares := map[int]bool{}
	for i := 0; len(shares) < cluster.Buckets; i++ {
		lock := fmt.Sprint("checked", i)
		if share := cluster.Share(locktest.NodesOf(s.old.Locker).RoutingKey(lock, "")); !shares[share] {
			shares[share] = true
			locks = append(locks, lock)
		}
	}
	return locks
}

// requireSameServers waits until other sees a lease of holder on every node, and requires that other is then refused.
// A grant alone would hide the loss of one vote.
func (s *addressStage) requireSameServers(holder, other *addressClient, lock string, deadline time.Time) {
	const leastTries = 10 // an acquire returns at its quorum, so even a healthy node's vote may come after the look
	lease, err := s.acquireInSight(holder, other, lock)
	for tries := 1; err != nil; tries++ {
		if tries >= leastTries && time.Now().After(deadline) {
			break
		}
		time.Sleep(loadStep)
		lease, err = s.acquireInSight(holder, other, lock)
	}
	require.NoError(s.t, err, "the %s does not lock where the %s does", holder.name, other.name)

	// other may still count a quarantine of its own.
	_, err = other.TryAcquire(s.t.Context(), lock, redlock.WithQuorumWait(recoverWithin))
	require.ErrorIs(s.t, err, redlock.ErrHeld, "the %s does not exclude the %s", holder.name, other.name)
	assert.NoError(s.t, lease.Release(s.t.Context()))
}

// acquireInSight returns a lease of holder, if other sees it on every node.
func (s *addressStage) acquireInSight(holder, other *addressClient, lock string) (*redlock.Lease, error) {
	ctx := s.t.Context()
	lease, err := holder.TryAcquire(ctx, lock)
	if err != nil {
		return nil, err
	}

	status, err := other.Inspect(ctx, lock)
	for _, n := range status.Nodes {
		if n.Token != lease.Token() || n.Quarantined {
			err = fmt.Errorf("a node has not voted for the lease: %+v", n)
		}
	}
	if err != nil {
		_ = lease.Release(ctx) // or it expires
		return nil, err
	}
	return lease, nil
}

// overlapAfter returns the longest overlap among the tenures that lasted beyond a time.
func (s *addressStage) overlapAfter(since time.Time) time.Duration {
	overlap, _ := longestOverlap(slices.DeleteFunc(s.seen.of(""), func(h tenure) bool { return h.to.Before(since) }))
	return overlap
}

// assertOneHolder judges the whole cell. In an open one, the overlaps must only come to an end.
func (s *addressStage) assertOneHolder() {
	if s.open == "" {
		assert.Zero(s.t, s.overlapAfter(time.Time{}), "two holders")
		return
	}

	s.assertOverlapsEnd()
	s.t.Logf("overlap %.1f s in an open cell: %s", s.overlapAfter(time.Time{}).Seconds(), s.open)
}

// assertOverlapsEnd requires one holder once the present leases have ended.
func (s *addressStage) assertOverlapsEnd() {
	time.Sleep(tableTail) // a lease from the old servers may still be valid
	since := time.Now()
	time.Sleep(4 * loadStep) // the holders record that they go on
	assert.Zero(s.t, s.overlapAfter(since), "two holders")
}

// assertNoFalseAlarm is for events in which no name leads out of the deployment.
func (s *addressStage) assertNoFalseAlarm() {
	for _, c := range []*addressClient{s.old, s.rival} {
		assert.NotContains(s.t, c.Said(), warnsOfDeployment, c.name)
		assert.Zero(s.t, c.otherServers.Load(), "the %s has reported OtherServers", c.name)
	}
}

// assertNoFailureFor lets the load run on, and requires that no call fails and no lease is lost.
func (s *addressStage) assertNoFailureFor(d time.Duration) {
	_, _ = s.old.takeFailure(), s.rival.takeFailure()
	time.Sleep(d)
	assert.NoError(s.t, s.old.takeFailure(), "a call of the old client has failed")
	assert.NoError(s.t, s.rival.takeFailure(), "a call of the rival has failed")
}

// assertNoWrites counts changes, since a key may have been released or have expired.
func (s *addressStage) assertNoWrites(strangers *pods.Deployment) {
	for _, p := range strangers.Pods {
		changes := p.Server.InfoMap(s.t.Context(), "persistence").Item("Persistence", "rdb_changes_since_last_save")
		assert.Equal(s.t, "0", changes, "writes to the stranger %s", p.Name)
		assert.Zero(s.t, p.Server.DBSize(s.t.Context()).Val(), "keys on the stranger %s", p.Name) // a full sync resets the count
	}
}
