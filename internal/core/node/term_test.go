package node

import (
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
