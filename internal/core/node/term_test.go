package node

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
			d := NewDeployment([]string{"a"}, seal.Strict, "lock:", time.Second)
			d.EnableSealing()
			n := NewMachine(Config{Kind: c.kind, Name: "a", Deployment: d, Timeout: time.Second, Lag: DeposedFor})
			now := clock.Moment{Instant: clock.Instant{Mono: time.Hour, Boot: time.Hour, Wall: time.Hour}}
			n.Pipeline.confirmOwner(c.own, false, now, now)
			text := n.formatSeal(n.spec(), time.Second, "id")
			stored := &backend.Reply{Seal: text, Term: TermFormat + "|7|0|" + text}
			n.seal.text = stored.Seal
			n.seal.term = stored.Term
			n.seal.hasTime = true

			require.Equal(t, c.want != 7, n.shouldRewriteTerm(stored, now.Instant))
			require.True(t, n.wantsSeal(now), "the end of a quarantine is written in any case")
			call := n.beginSeal(now)
			written, ok := parseTerm(call.Term, call.Value)
			require.True(t, ok)
			require.Equal(t, c.want, written.epoch)
		})
	}
}

// A confirmation by a majority of the sentinels lasts for half of the lag. It must be valid both when a batch is sent
// and at its closing check.
func TestAConfirmationBySentinelsExpires(t *testing.T) {
	for after, over := range map[time.Duration]bool{0: false, ConfirmationTTL: false, ConfirmationTTL + 1: true, time.Hour: true} {
		r := newRig(t, Sentinel, near)
		r.vouch()
		r.now += after
		require.Equal(t, over, r.n.isUnconfirmed(r.at()), after)
		s := r.n.readClosingCheck(&backend.Reply{Code: backend.OK, Master: true, Replid: "r"}, r.at())
		require.Equal(t, over, errors.Is(s.err, errUnconfirmedBySentinels), after)
		require.Equal(t, over, s.drop, after)
		if over {
			r.submit(plainRead())
			r.wants(WantConfirm)
			r.wants(WantNothing)
		}
	}
	require.Less(t, ConfirmationTTL, DeposedFor)
}

// A master that is back is sealed anew once the others were asked whether the list is still
// in force, so they have to be asked. It cannot vouch for that itself.
func TestAReturnedMasterIsSealedOnlyAfterTheOtherNodesAreChecked(t *testing.T) {
	w := NewDeployment([]string{"a", "b"}, seal.Strict, "lock:", time.Second)
	w.sealingEnabled.Store(true)
	n := NewMachine(Config{Name: "a", Deployment: w, Timeout: time.Second})
	other := NewMachine(Config{Index: 1, SealIndex: 1, Name: "b", Deployment: w, Timeout: time.Second})
	other.observeSeal(seal.Ours, false, false)
	n.Lag = DeposedFor
	n.seal.asked = time.Minute
	n.Pipeline.confirmOwner(3, false, clock.Moment{}, clock.Moment{})
	text := n.formatSeal(n.spec(), 0, "replid")
	r := backend.Reply{Code: backend.OK, Master: true, Replid: "replid", Seal: text, Term: TermFormat + "|2|0|" + text}
	require.True(t, n.readClosingCheck(&r, clock.Moment{}).quarantined)
	require.True(t, w.shouldObserve(1), "nobody would ask the other one")
	require.False(t, w.MaySeal())
	other.observeNoAnswer(clock.Instant{Mono: 2 * time.Minute})
	require.False(t, w.MaySeal(), "the old master does not know whether its list was replaced")
	other.seal.asked = 3 * time.Minute
	other.observeSeal(seal.Ours, false, false)
	require.True(t, w.MaySeal())
}
