package trust

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// Clients hear at different times that a Cluster's master has a higher epoch. If the one that is behind
// wrote its own beside the seal, the other would take the master for one that was replaced and begin a
// quarantine, at whose end the first writes again: the bucket would never vote.
func TestAClusterTermNeverGoesBack(t *testing.T) {
	for _, c := range []struct {
		name      string
		kind      Kind
		own, want int64
	}{
		{"behind", Bucket, 3, 7},
		{"ahead", Bucket, 9, 9},
		{"sentinels that count anew", Sentinel, 3, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := loneState(c.kind)
			now := clock.Moment{Instant: clock.Instant{Mono: time.Hour, Boot: time.Hour, Wall: time.Hour}}
			n.confirmAt(now, Confirmation{Epoch: c.own, Age: clock.Longest}, true)
			text := n.FormatSeal(n.spec(), time.Second, "id")
			stored := &backend.Reply{Seal: text, Term: termFormat + "|7|0|" + text}
			n.seal.text = stored.Seal
			n.seal.term = stored.Term
			n.seal.hasTime = true

			require.Equal(t, c.want != 7, n.shouldRewriteTerm(stored, now.Instant))
			require.True(t, n.Wants(now).Rewrite, "the end of a quarantine is written in any case")
			call := n.BeginSeal(now)
			written, ok := parseTerm(call.Term, call.Value)
			require.True(t, ok)
			require.Equal(t, c.want, written.epoch)
		})
	}
}

// A confirmation by a majority of the sentinels lasts for half of the lag, and must be valid at the closing check.
func TestAConfirmationBySentinelsExpires(t *testing.T) {
	for after, over := range map[time.Duration]bool{0: false, ConfirmationTTL: false, ConfirmationTTL + 1: true, time.Hour: true} {
		n := loneState(Sentinel)
		n.confirmAt(at(time.Hour), Confirmation{Epoch: 1, Age: time.Hour}, false)
		now := at(time.Hour + after)

		require.Equal(t, over, n.hasExpired(now.Instant), after)
		s := n.readClosingCheck(Batch{Check: &backend.Reply{Code: backend.OK, Master: true, Replid: "r"}}, now)
		require.Equal(t, over, errors.Is(s.err, errUnconfirmedBySentinels), after)
		require.Equal(t, over, s.EndsConn, after)
	}
	require.Less(t, ConfirmationTTL, DeposedFor)
}

// A master that is back is sealed anew once the others were asked whether the list is still
// in force, so they have to be asked. It cannot vouch for that itself.
func TestAReturnedMasterIsSealedOnlyAfterTheOtherNodesAreChecked(t *testing.T) {
	w := sealingMembership("a", "b")
	n := NewState(w, Config{Kind: Bucket, Name: "a", Timeout: timeout, Lag: DeposedFor})
	other := NewState(w, Config{Index: 1, Name: "b", Timeout: timeout})
	other.observeSeal(seal.Ours, false, false)
	n.seal.asked = time.Minute
	n.confirmAt(at(0), Confirmation{Epoch: 3}, true)
	text := n.FormatSeal(n.spec(), 0, "replid")
	r := backend.Reply{Code: backend.OK, Master: true, Replid: "replid", Seal: text, Term: termFormat + "|2|0|" + text}
	require.True(t, n.readClosingCheck(Batch{Check: &r}, clock.Moment{}).quarantined)
	require.True(t, w.shouldObserve(1), "nobody would ask the other one")
	require.False(t, w.maySeal())
	other.RecordNoAnswer(clock.Instant{Mono: 2 * time.Minute})
	require.False(t, w.maySeal(), "the old master does not know whether its list was replaced")
	other.seal.asked = 3 * time.Minute
	other.observeSeal(seal.Ours, false, false)
	require.True(t, w.maySeal())
}

// A master of a Cluster whose epoch rose was given slots, or was replaced and is back. Only a client whose last lookup
// is within the lag can tell, and any other connects anew.
func TestAMasterThatStaysHasItsTermRewritten(t *testing.T) {
	for gap, stayed := range map[time.Duration]bool{0: true, time.Millisecond: false} {
		n := loneState(Bucket)
		n.confirmAt(at(time.Hour), Confirmation{Epoch: 1}, true)
		n.confirmAt(at(time.Hour), Confirmation{Epoch: 1}, false)
		n.seal.recheckTerm = false

		mustReconnect := n.confirmAt(at(time.Hour+DeposedFor+gap), Confirmation{Epoch: 2}, false) == NeedsConnection

		require.Equal(t, stayed, n.seal.recheckTerm, "%v more than the lag later", gap)
		require.Equal(t, stayed, n.term.epoch == 2)
		require.Equal(t, !stayed, mustReconnect)
		require.EqualValues(t, 1, n.term.from, "a seal of the term before is good")
	}
}
