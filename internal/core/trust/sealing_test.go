package trust

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// A busy client sends the new seal with a request. The closing check of that batch is read before the seal's reply.
func TestTheReasonSurvivesASealThatIsSentWithARequest(t *testing.T) {
	n := loneState(Address)
	now := at(time.Minute)
	require.ErrorContains(t, n.readClosingCheck(Batch{Check: &backend.Reply{Code: backend.OK, Master: true, Replid: "id"}}, now).err, whyNoSeal)

	written := n.BeginSeal(now).Value
	check := backend.Reply{Code: backend.OK, Master: true, Replid: "id", Seal: written, Quarantined: true}
	require.ErrorContains(t, n.readClosingCheck(Batch{Check: &check}, now).err, whyNoSeal)
	n.ReadSealReply(&backend.Reply{Code: backend.OK, Replid: "id", Seal: written, QuarantineTTL: n.longQuarantine()}, now)
	require.ErrorContains(t, n.QuarantineAnswer(now).Err, whyNoSeal)
	require.False(t, n.members.Survey().WasInUse, "the client's own seal shows no earlier use")

	check.Seal = n.spec().Text(now.Wall-time.Second, "id")
	require.ErrorContains(t, n.readClosingCheck(Batch{Check: &check}, now).err, whyNoSeal, "a shortened quarantine has the same reason")
}

// The machine that sealed a node had a clock an hour ahead. The first client to read that seal corrects it at once,
// since a process that lives for less than a quarantine would never get a vote.
func TestASealFromAClockThatWasAheadIsCorrected(t *testing.T) {
	now := clock.Moment{Instant: clock.Instant{Mono: time.Minute, Boot: time.Minute, Wall: 24 * time.Hour}}
	for name, c := range map[string]struct {
		meet func(n *State, ahead string)
		past time.Duration // how long ago the quarantine began, by the seal that is put right
	}{
		"after the quarantine": {past: 0, meet: func(n *State, ahead string) {
			require.False(t, n.readClosingCheck(Batch{Check: &backend.Reply{Code: backend.OK, Master: true, Replid: "id", Seal: ahead}}, now).ok)
		}},
		"during it": {past: 2 * time.Second, meet: func(n *State, ahead string) {
			left := n.longQuarantine() - 2*time.Second
			n.ReadSealReply(&backend.Reply{Code: backend.Other, Replid: "id", Seal: ahead, QuarantineTTL: left}, now)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := loneState(Address)
			ahead := n.spec().Text(now.Wall+time.Hour, "id")
			c.meet(n, ahead)

			require.True(t, n.Wants(now).Rewrite)
			call := n.BeginSeal(now)
			require.Equal(t, ahead, call.Expect)
			right, ok := seal.Parse(call.Value)
			require.True(t, ok)
			require.Equal(t, now.Wall-c.past, right.At)
		})
	}
}

// A batch's closing check is read before its Seal reply, although it ran later. So the client may know a seal, and only the
// quarantine from before that seal.
func TestAClientEndsOnlyAQuarantineThatItHasRead(t *testing.T) {
	text := loneState(Address).spec().Text(time.Second, "id")
	for read, ends := range map[string]bool{text: true, "": false} {
		n := loneState(Address)
		n.seal = lastSeal{text: text, replid: "id", hasTime: true}
		n.ReadSealReply(&backend.Reply{Code: backend.Other, Seal: read, QuarantineTTL: time.Second}, at(time.Second))

		require.True(t, n.Wants(at(time.Minute)).Rewrite)
		require.Equal(t, ends, n.BeginSeal(at(time.Minute)).Shortens)
	}
}

// The fencing tokens of best effort skip ahead from a seal's timestamp, for longer than a quarantine may last.
func TestOnlyAModeWithAQuarantineClearsASealsTime(t *testing.T) {
	for mode, clears := range map[string]bool{seal.Strict: true, seal.BestEffort: false} {
		n := loneState(Address)
		n.settings.Mode = mode
		n.ReadSealReply(&backend.Reply{Code: backend.OK, Seal: n.spec().Text(time.Second, "id")}, at(time.Second))

		require.Equal(t, clears, n.Wants(at(time.Minute)).Rewrite, mode)
	}
}
