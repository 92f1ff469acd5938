package node

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

func TestAnIdleMasterIsNotConfirmed(t *testing.T) {
	r := newRig(t, trust.Sentinel, far)
	r.now += time.Hour
	r.wants(WantNothing)
	_, wakes := r.p.wakeAt(r.at())
	require.False(t, wakes)
}

func TestARecentMasterIsConfirmedBesideTheCall(t *testing.T) {
	for kind, every := range map[trust.Kind]time.Duration{trust.Sentinel: SentinelEvery, trust.Endpoint: ConfirmEvery} {
		r := newRig(t, kind, far)
		r.now = r.p.trust.Status(r.at()).ConfirmedAt.Mono + every - 1
		r.sendEach(acquire("early"))
		r.now++
		r.submit(acquire("due"))
		r.wants(WantConfirm)
		r.sends(backend.Acquire, backend.Check)
		r.sendEach(acquire("while the question is out"))

		require.Empty(t, r.p.confirmed(io.EOF, r.at()))
		r.sendEach(acquire("after a question that failed"))
		for range 4 {
			require.Equal(t, vote.Granted, r.reply()[0].Answer.Vote())
		}
	}
}

func TestAMasterIsConfirmedBeforeTheCallAfterIdleness(t *testing.T) {
	r := newRig(t, trust.Sentinel, far)
	r.now = r.p.trust.Status(r.at()).ConfirmedAt.Mono + trust.ConfirmationTTL - rigTimeout + 1 // the answer might come too late to count
	r.submit(acquire("x"))
	r.wants(WantConfirm)
	r.wants(WantNothing)
	r.now += 2 * rigTimeout
	require.Equal(t, rigTimeout, r.p.extraWait(r.at()))
	r.vouch()
	require.Empty(t, r.p.confirmed(nil, r.at()))
	r.sends(backend.Acquire, backend.Check)
	require.Equal(t, rigTimeout, r.p.extraWait(r.at()), "the node timeout begins anew")
	require.Equal(t, vote.Granted, r.reply()[0].Answer.Vote())
}

func TestAMasterThatNobodyConfirmsIsDown(t *testing.T) {
	for err, want := range map[error]string{nil: "no majority of the group's sentinels", io.ErrNoProgress: io.ErrNoProgress.Error()} {
		r := newRig(t, trust.Sentinel, far)
		r.now += trust.ConfirmationTTL
		r.submit(acquire("x"))
		r.wants(WantConfirm)
		results := r.p.confirmed(err, r.at())
		require.Len(t, results, 1)
		require.ErrorContains(t, results[0].Answer.Err, want)
		require.True(t, err == nil || errors.Is(results[0].Answer.Err, err))
		r.wants(WantHangUp)
		require.ErrorIs(t, r.p.Submit(acquire("y"), r.at()).Err, results[0].Answer.Err)
	}
}

// A process may end right after a Release. A delete is no vote, so it needs no confirmation.
func TestAReleaseAfterIdlenessIsSentBeforeTheClose(t *testing.T) {
	r := newRig(t, trust.Sentinel, far)
	c := acquire("x")
	r.sendEach(c)
	r.reply()
	r.now += trust.ConfirmationTTL
	r.submit(release(c))
	r.p.isVoterClosing = true
	r.sends(backend.Release)
}

func TestAServerWithManyClientsIsProbedLessOften(t *testing.T) {
	for clients, due := range map[int]time.Duration{10: 2 * time.Second, 1000: 5 * time.Second} {
		r := coldRig(t, trust.Plain)
		dialled := r.now
		r.p.mustDial = true
		r.dial(nil)
		b := r.sends(backend.Hello)
		require.NoError(t, r.mem.Exec(r.session, b.Calls, b.Replies))
		b.Replies[0].Facts.Replicas = 1
		b.Replies[0].Facts.Clients = clients
		r.p.Replied(nil, r.at())

		require.False(t, r.p.isConfirmDue(at(dialled+due-1)))
		require.True(t, r.p.isConfirmDue(at(dialled+due)))
	}
}

func TestABucketReconnectsIfItsEpochRoseUnobserved(t *testing.T) {
	r := newRig(t, trust.Bucket, far)
	r.now += time.Hour

	r.p.confirmEpoch(2, r.at(), r.at())

	r.wants(WantHangUp)
}

func TestNothingIsSentOnceTheConfirmationHasExpired(t *testing.T) {
	r := newRig(t, trust.Sentinel, near)
	r.now += trust.ConfirmationTTL + 1

	r.submit(plainRead())

	r.wants(WantConfirm)
	r.wants(WantNothing)
}
