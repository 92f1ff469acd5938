package node

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// A master of a Cluster whose epoch rose was given slots, or was replaced and is back. Only a client whose last lookup
// is within the lag can tell, and any other connects anew.
func TestAMasterThatStaysHasItsTermRewritten(t *testing.T) {
	for gap, stayed := range map[time.Duration]bool{0: true, time.Millisecond: false} {
		d := NewDeployment([]string{"bucket"}, seal.Strict, "lock:", time.Second)
		n := NewMachine(Config{Kind: Bucket, Name: "bucket", Deployment: d, Timeout: time.Second, Lag: DeposedFor})
		n.Pipeline.phase = phaseOpen
		n.Pipeline.confirmOwner(1, false, at(time.Hour), at(time.Hour))
		n.Pipeline.confirmEpoch(1, at(time.Hour), at(time.Hour))
		n.seal.recheckTerm = false
		next := at(time.Hour + n.Lag + gap)
		n.Pipeline.confirmEpoch(2, next, next)
		require.Equal(t, stayed, n.seal.recheckTerm, "%v more than the lag later", gap)
		require.Equal(t, stayed, n.term.epoch == 2)
		require.Equal(t, stayed, n.Pipeline.serves())
		require.EqualValues(t, 1, n.term.from, "a seal of the term before is good")
	}
}

func TestAnIdleMasterIsNotConfirmed(t *testing.T) {
	r := newRig(t, Sentinel, far)
	r.now += time.Hour
	r.wants(WantNothing)
	_, wakes := r.p.wakeAt()
	require.False(t, wakes)
}

func TestARecentMasterIsConfirmedBesideTheCall(t *testing.T) {
	for kind, every := range map[Kind]time.Duration{Sentinel: SentinelEvery, Endpoint: ConfirmEvery} {
		r := newRig(t, kind, far)
		r.now = r.n.confirmedAt.Mono + every - 1
		r.sendEach(acquire("early"))
		r.now++
		r.submit(acquire("due"))
		r.wants(WantConfirm)
		r.sends(backend.Acquire, backend.Check)
		r.sendEach(acquire("while the question is out"))

		require.Empty(t, r.p.confirmed(io.EOF, r.at()))
		r.sendEach(acquire("after a question that failed"))
		for range 4 {
			require.Equal(t, vote.Granted, r.reply()[0].Answer.Vote)
		}
	}
}

func TestAMasterIsConfirmedBeforeTheCallAfterIdleness(t *testing.T) {
	r := newRig(t, Sentinel, far)
	r.now = r.n.confirmedAt.Mono + ConfirmationTTL - rigTimeout + 1 // the answer might come too late to count
	r.submit(acquire("x"))
	r.wants(WantConfirm)
	r.wants(WantNothing)
	r.now += 2 * rigTimeout
	require.Equal(t, rigTimeout, r.p.Patience(r.at()))
	r.vouch()
	require.Empty(t, r.p.confirmed(nil, r.at()))
	r.sends(backend.Acquire, backend.Check)
	require.Equal(t, rigTimeout, r.p.Patience(r.at()), "the node timeout begins anew")
	require.Equal(t, vote.Granted, r.reply()[0].Answer.Vote)
}

func TestAMasterThatNobodyConfirmsIsDown(t *testing.T) {
	for err, want := range map[error]error{nil: errUnconfirmedBySentinels, io.ErrNoProgress: io.ErrNoProgress} {
		r := newRig(t, Sentinel, far)
		r.now += ConfirmationTTL
		r.submit(acquire("x"))
		r.wants(WantConfirm)
		results := r.p.confirmed(err, r.at())
		require.Len(t, results, 1)
		require.ErrorIs(t, results[0].Answer.Err, want)
		r.wants(WantHangUp)
		require.ErrorIs(t, r.p.Submit(acquire("y"), r.at()).Err, want)
	}
}

// A process may end right after a Release. A delete is no vote, so it needs no confirmation.
func TestAReleaseAfterIdlenessIsSentBeforeTheClose(t *testing.T) {
	r := newRig(t, Sentinel, far)
	c := acquire("x")
	r.sendEach(c)
	r.reply()
	r.now += ConfirmationTTL
	r.submit(release(c))
	r.p.isVoterClosing = true
	r.sends(backend.Release)
}

func TestAServerWithManyClientsIsProbedLessOften(t *testing.T) {
	for clients, due := range map[int]time.Duration{10: 2 * time.Second, 1000: 5 * time.Second} {
		n := NewMachine(Config{})
		n.address.mayFailOver = true
		n.server.facts.Clients = clients
		require.False(t, n.Pipeline.isConfirmDue(clock.Moment{Instant: clock.Instant{Mono: due - 1}}))
		require.True(t, n.Pipeline.isConfirmDue(clock.Moment{Instant: clock.Instant{Mono: due}}))
	}
}
