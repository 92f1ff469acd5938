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
	for kind, every := range map[trust.Kind]time.Duration{trust.Sentinel: SentinelEvery, trust.Bucket: ConfirmEvery} {
		r := newRig(t, kind, far)
		r.now = r.p.trust.Status(r.at()).Confirmed.AsOf.Mono + every - 1
		r.sendEach(acquire("early"))
		r.now++
		r.submit(acquire("due"))
		r.wants(WantConfirm)
		r.sends(backend.Acquire, backend.Check)
		r.sendEach(acquire("while the question is out"))

		require.Empty(t, r.p.LookedUp(io.EOF, r.at()))
		r.sendEach(acquire("after a question that failed"))
		for range 4 {
			require.Equal(t, vote.Granted, r.reply()[0].Answer.Vote())
		}
	}
}

func TestAMasterIsConfirmedBeforeTheCallAfterIdleness(t *testing.T) {
	r := newRig(t, trust.Sentinel, far)
	r.now = r.p.trust.Status(r.at()).Confirmed.AsOf.Mono + trust.ConfirmationTTL - rigTimeout + 1 // the answer might come too late to count
	r.submit(acquire("x"))
	r.wants(WantConfirm)
	r.wants(WantNothing)
	r.now += 2 * rigTimeout
	require.Equal(t, rigTimeout, r.p.extraWait(r.at()))
	r.vouch()
	require.Empty(t, r.p.LookedUp(nil, r.at()))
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
		results := r.p.LookedUp(err, r.at())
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

// A slow probe must not starve the calls that wait for it, although later ones keep coming.
func TestAProbeServesTheCallsThatCameInTimeForIt(t *testing.T) {
	r := newRig(t, trust.Address, far)
	r.now += time.Minute
	early, late := acquire("early"), acquire("late")
	r.submit(early)
	r.wants(WantConfirm)
	began := r.at()

	r.now += r.p.trust.Slack() + time.Millisecond
	r.submit(late)
	r.p.Confirm(trust.Reached(r.identify(), began.Instant), r.at())
	require.Empty(t, r.p.LookedUp(nil, r.at()))

	r.wants(WantConfirm)
	require.Equal(t, []*Call{early}, r.sends().out)
	r.wants(WantNothing)
	require.Equal(t, vote.Granted, r.reply()[0].Answer.Vote())
}

func TestABucketReconnectsIfItsEpochRoseUnobserved(t *testing.T) {
	r := newRig(t, trust.Bucket, far)
	r.now += time.Hour

	r.p.Confirm(trust.Confirmation{Epoch: 2, AsOf: r.at().Instant}, r.at())

	r.wants(WantHangUp)
}

func TestNothingIsSentOnceTheConfirmationHasExpired(t *testing.T) {
	r := newRig(t, trust.Sentinel, near)
	r.now += trust.ConfirmationTTL + 1

	r.submit(plainRead())

	r.wants(WantConfirm)
	r.wants(WantNothing)
}
