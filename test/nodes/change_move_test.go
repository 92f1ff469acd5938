package nodes_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays "Moving to a copy" and "Keeping the host name" of docs/operations.md on real servers, while clients of
// the old and the new deployment contend. change_move_stage_test.go has the deployments, the load and the judge.

var moveRows = []struct {
	name      string
	kind      nodeKind
	cacheMode bool
	play      func(*moveStage)
}{
	{"replica", plainKind, false, moveToReplica},
	{"replica in cache mode", plainKind, true, moveToReplica},
	{"replica", endpointKind, false, moveToReplica},
	{"replica in cache mode", endpointKind, true, moveToReplica},

	{"copied keys", plainKind, false, moveToCopiedKeys},
	{"copied keys in cache mode", plainKind, true, moveToCopiedKeys},
	{"copied keys", endpointKind, false, moveToCopiedKeys},
	{"copied keys in cache mode", endpointKind, true, moveToCopiedKeys},
	{"copied keys in cache mode", sentinelKind, true, moveToCopiedKeys},
	{"copied keys", clusterKind, false, moveToCopiedKeys},

	{"retired replica", plainKind, false, moveToRetiredReplica},
	{"retired replica in cache mode", endpointKind, true, moveToRetiredReplica},
	{"retired keys in cache mode", clusterKind, true, moveToRetiredKeys},

	{"empty servers", sentinelKind, false, moveToEmptyServers},
	{"reconfigure", sentinelKind, false, moveByReconfigure},
	{"reconfigure", clusterKind, false, moveByReconfigure},
}

// During each move of moveRows, no lock has two holders and the fencing tokens keep rising.
func TestMoveUnderLoad(t *testing.T) {
	testmain.Long(t)
	t.Parallel()

	var playing sync.WaitGroup
	for _, row := range moveRows {
		startInPlace(t, &playing, string(row.kind)+"/"+row.name, func(t *testing.T) {
			s := newMoveStage(t, row.kind, row.cacheMode)
			defer s.assertOneHolder() // also if locks are never granted again
			row.play(s)
		})
	}
	playing.Wait()
}

// Best effort has no quarantine, so the operator waits in its place.
func TestMoveUnderLoad_WithBestEffort(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	s := newMoveStage(t, plainKind, false, redlock.WithBestEffort())
	defer s.assertOneHolder()

	s.replicate()
	s.promote()
	s.holdLateLock()
	s.retire()
	time.Sleep(moveMaxTTL + 2*time.Second)
	s.switchClients()
}

// The judge can fail, and the retirement is what keeps it from failing.
func TestMoveWithoutRetiringHasTwoHolders(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	s := newMoveStage(t, plainKind, false)

	s.replicate()
	s.promote()
	s.startClient("new client", s.next.url, moveLocks)

	require.Eventually(t, func() bool { return s.overlap() > 0 }, tablePatience, moveStep)
}

func moveToReplica(s *moveStage) {
	// Both servers have one clock, so only a counter that is ahead of it shows that tokens continue from the copy.
	ahead := time.Now().Add(time.Hour).UnixMicro()
	require.NoError(s.t, s.old.admin.Set(s.t.Context(), "redlock:f:lock:ahead", ahead, time.Hour).Err())

	s.replicate()
	s.promote()
	s.holdLateLock()
	s.retire()
	s.switchClients()
	s.requireJobDone()

	lease, err := s.newLocker(s.next.url, s.settings...).Acquire(s.t.Context(), "ahead", redlock.WithFencing(), redlock.WithWait(tablePatience))
	require.NoError(s.t, err)
	require.Greater(s.t, lease.Fence(), redlock.Fence(ahead))
}

func moveToCopiedKeys(s *moveStage) {
	s.copyKeys()
	s.holdLateLock()
	s.retire()
	s.switchClients()
	s.requireJobDone()
}

func moveToEmptyServers(s *moveStage) {
	s.holdLateLock()
	s.retire()
	s.switchClients()
	require.NoError(s.t, s.runJob(s.next.url), "the record of its run is not copied")
}

func moveToRetiredReplica(s *moveStage) {
	s.replicate()
	s.retire()
	require.Eventually(s.t, s.isCopyRetired, tablePatience, moveStep)
	s.promote()
	reviveCopy(s)
}

func moveToRetiredKeys(s *moveStage) {
	s.retire()
	s.copyKeys()
	reviveCopy(s)
}

// reviveCopy follows "If the copy is retired too".
func reviveCopy(s *moveStage) {
	early := s.newLocker(s.next.url, s.settings...)
	require.ErrorIs(s.t, early.Do(s.t.Context(), "free", doNothing, redlock.WithWait(tablePatience)), redlock.ErrConfig)

	for _, key := range s.next.keys(s.t, "*"+moveSealKey) {
		require.NoError(s.t, s.next.admin.Del(s.t.Context(), key).Err())
	}
	s.switchClients()
	s.requireJobDone()
}

func moveByReconfigure(s *moveStage) {
	s.holdLateLock()

	s.settings = append(s.settings, redlock.WithListVersion(1))
	operator := s.newLocker(s.next.url, s.settings...)
	require.NoError(s.t, operator.Reconfigure(s.t.Context(), s.parse(s.old.url)))
	s.closed = time.Now()

	s.switchClients()
	s.requireJobDone()
}

// retire is redlock init --retire as the manual prints it, with none of the clients' settings.
func (s *moveStage) retire() {
	require.NoError(s.t, s.newLocker(s.old.url).Retire(s.t.Context()))
	s.closed = time.Now()
}

// switchClients moves the name and starts new clients, while all old ones run on. It returns when every lock has been
// granted on the new servers.
func (s *moveStage) switchClients() {
	s.name.MoveTo(s.next.entry)
	all := append([]moveLock{lateLock}, moveLocks...)
	s.startClient("new client", s.next.url, all)
	s.startClient("new client of the name", s.nameURL, all)
	s.startClient("new client of a stale name", s.old.url, all)

	// No grant of the old servers is valid by then, so a later one shows that the new servers vote.
	s.awaitGrants(all, s.closed.Add(moveMaxTTL))

	if !s.kind.learnsAddresses() {
		require.Eventually(s.t, func() bool {
			return s.follower.Do(s.t.Context(), "free", doNothing) == nil
		}, tablePatience, moveStep, "a running client does not follow the name")
	}
}

// runJob runs a job that is due once an hour, on a new client.
func (s *moveStage) runJob(url string) error {
	l := s.newLocker(url, s.settings...)
	defer l.Close()
	return l.Do(s.t.Context(), "job", doNothing, redlock.WithOncePer(time.Hour), redlock.WithWait(tablePatience))
}

func (s *moveStage) requireJobDone() { require.ErrorIs(s.t, s.runJob(s.next.url), redlock.ErrDone) }

func doNothing(context.Context) error { return nil }
