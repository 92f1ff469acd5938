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
		group     bool
		own, want int64
	}{
		{"behind", false, 3, 7},
		{"ahead", false, 9, 9},
		{"sentinels that count anew", true, 3, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := NewDeployment([]string{"a"}, seal.Strict, "lock:", time.Second)
			d.Want()
			n := NewState(0, "a", 0, d, time.Second)
			n.Lag, n.Group = DeposedFor, c.group
			now := clock.Moment{Instant: clock.Instant{Mono: time.Hour, Boot: time.Hour, Wall: time.Hour}}
			n.Owned(c.own, false, now)
			text := n.SealOf(n.Spec(), time.Second, "id")
			stands := &backend.Reply{Seal: text, Term: TermFormat + "|7|0|" + text}
			n.sealText, n.sealTerm, n.sealYoung = stands.Seal, stands.Term, true

			require.Equal(t, c.want != 7, n.renewsTerm(stands, now.Instant))
			call, ok := n.sealCall(now) // the end of a quarantine is written in any case
			require.True(t, ok)
			written, ok := parseTerm(call.Term, call.Value)
			require.True(t, ok)
			require.Equal(t, c.want, written.epoch)
		})
	}
}

// The word of a majority serves for half of the time that the successor's
// quarantine is the longer by, at the send and at the check behind it.
func TestSentinelsWordEnds(t *testing.T) {
	n := NewState(0, "n", 0, NewDeployment([]string{"n"}, seal.Strict, "lock:", time.Second), time.Second)
	n.Group, n.Heard = true, clock.Instant{Mono: 5 * time.Second, Boot: 5 * time.Second, Wall: 5 * time.Second}
	l := n.Pipelines[0]
	l.Phase, l.Queue = PhaseOpen, []*Call{{Op: backend.Acquire, Token: &Token{}}}
	l.SentAt, l.Checked = n.Heard, n.Heard
	for after, over := range map[time.Duration]bool{0: false, HeardFor: false, HeardFor + 1: true, time.Hour: true} {
		at := 5*time.Second + after
		now := clock.Moment{Instant: clock.Instant{Mono: at, Boot: at, Wall: at}}
		require.Equal(t, over, l.Outdated(now), after)
		s := n.Assess(&backend.Reply{Code: backend.OK, Master: true, Replid: "r"}, now)
		require.Equal(t, over, errors.Is(s.Err, ErrUnnamed), after)
		require.Equal(t, over, s.Drop, after)
	}
	require.Less(t, HeardFor, DeposedFor)
}

// A master that is back is sealed anew once the others were asked whether the list is still
// in force, so they have to be asked. It cannot vouch for that itself.
func TestAnOldMasterWantsTheOthersAsked(t *testing.T) {
	w := NewDeployment([]string{"a", "b"}, seal.Strict, "lock:", time.Second)
	w.Wanted.Store(true)
	n, other := NewState(0, "a", 0, w, time.Second), NewState(1, "b", 0, w, time.Second)
	other.Shows(seal.Ours, false, false)
	n.Lag, n.Asked = DeposedFor, time.Minute
	n.Owned(3, false, clock.Moment{})
	text := n.SealOf(n.Spec(), 0, "replid")
	r := backend.Reply{Code: backend.OK, Master: true, Replid: "replid", Seal: text, Term: TermFormat + "|2|0|" + text}
	require.True(t, n.Assess(&r, clock.Moment{}).Quarantined)
	require.True(t, w.LooksAt(1), "nobody would ask the other one")
	require.False(t, w.MaySeal())
	other.Silent(clock.Instant{Mono: 2 * time.Minute})
	require.False(t, w.MaySeal(), "the old master does not know whether its list was replaced")
	other.Asked = 3 * time.Minute
	other.Shows(seal.Ours, false, false)
	require.True(t, w.MaySeal())
}
