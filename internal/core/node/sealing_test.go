package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// A node loses its data just when its seal is rewritten to clear the timestamp. The reply to that call must not hide
// what the closing check of the same batch has found.
func TestALossOfDataDuringARewriteOfTheSealIsNoticed(t *testing.T) {
	d := NewDeployment([]string{"a"}, seal.Strict, "lock:", time.Second)
	d.EnableSealing()
	n := NewMachine(Config{Name: "a", Deployment: d, Timeout: time.Second})
	p := &n.Pipeline
	p.phase = phaseOpen
	p.helloAt = at(time.Minute).Instant
	n.seal.text = d.Spec(0).Text(time.Second, "id")
	n.seal.replid = "id"
	n.seal.passed = true
	n.seal.hasTime = true

	now := at(time.Minute)
	token := &Token{Key: "lock:x", ID: "1", Sent: make([]bool, 1)}
	p.Submit(&Call{Op: backend.Acquire, TTL: time.Second, Token: token}, now)
	step := p.Next(now)
	require.Equal(t, WantSend, step.Want)
	require.Equal(t, []backend.Op{backend.Acquire, backend.Seal, backend.Check}, ops(step.Batch.Calls))
	require.NotEmpty(t, step.Batch.Calls[1].Expect)
	step.Batch.Replies[0].Code = backend.OK
	step.Batch.Replies[1].Code = backend.Other // the server has no seal
	step.Batch.Replies[2] = backend.Reply{Code: backend.OK, Master: true, Replid: "id"}
	p.Replied(nil, now)

	step = p.Next(now)
	require.Equal(t, WantSend, step.Want)
	last := step.Batch.Calls[len(step.Batch.Calls)-1]
	require.Equal(t, backend.Seal, last.Op, "it is sealed again")
	require.Empty(t, last.Expect)
	require.Positive(t, last.TTL, "with a quarantine")
}

// A busy client sends the new seal with a request. The closing check of that batch is read before the seal's reply.
func TestTheReasonSurvivesASealThatIsSentWithARequest(t *testing.T) {
	d := NewDeployment([]string{"a"}, seal.Strict, "lock:", time.Second)
	d.EnableSealing()
	n := NewMachine(Config{Name: "a", Deployment: d, Timeout: time.Second})
	now := at(time.Minute)
	require.ErrorContains(t, n.readClosingCheck(&backend.Reply{Code: backend.OK, Master: true, Replid: "id"}, now).err, whyNoSeal)

	written := n.beginSeal(now).Value
	check := backend.Reply{Code: backend.OK, Master: true, Replid: "id", Seal: written, Quarantined: true}
	require.ErrorContains(t, n.readClosingCheck(&check, now).err, whyNoSeal)
	n.readSealReply(&backend.Reply{Code: backend.OK, Replid: "id", Seal: written, QuarantineTTL: n.Quarantine()}, now)
	require.ErrorContains(t, n.quarantineAnswer(now).Err, whyNoSeal)
	require.False(t, d.WasInUse(), "the client's own seal shows no earlier use")

	check.Seal = d.Spec(0).Text(now.Wall-time.Second, "id")
	require.ErrorContains(t, n.readClosingCheck(&check, now).err, whyNoSeal, "a shortened quarantine has the same reason")
}

func ops(calls []backend.Call) (all []backend.Op) {
	for i := range calls {
		all = append(all, calls[i].Op)
	}
	return all
}

// The machine that sealed a node had a clock an hour ahead. The first client to read that seal corrects it at once,
// since a process that lives for less than a quarantine would never get a vote.
func TestASealFromAClockThatWasAheadIsCorrected(t *testing.T) {
	now := clock.Moment{Instant: clock.Instant{Mono: time.Minute, Boot: time.Minute, Wall: 24 * time.Hour}}
	for name, c := range map[string]struct {
		meet func(n *Machine, ahead string)
		past time.Duration // how long ago the quarantine began, by the seal that is put right
	}{
		"after the quarantine": {past: 0, meet: func(n *Machine, ahead string) {
			require.False(t, n.readClosingCheck(&backend.Reply{Code: backend.OK, Master: true, Replid: "id", Seal: ahead}, now).ok)
		}},
		"during it": {past: 2 * time.Second, meet: func(n *Machine, ahead string) {
			left := n.Quarantine() - 2*time.Second
			n.readSealReply(&backend.Reply{Code: backend.Other, Replid: "id", Seal: ahead, QuarantineTTL: left}, now)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			d := NewDeployment([]string{"a"}, seal.Strict, "lock:", time.Second)
			d.EnableSealing()
			n := NewMachine(Config{Name: "a", Deployment: d, Timeout: time.Second})
			ahead := d.Spec(0).Text(now.Wall+time.Hour, "id")
			c.meet(n, ahead)

			require.True(t, n.wantsSeal(now))
			call := n.beginSeal(now)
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
	d := NewDeployment([]string{"a"}, seal.Strict, "lock:", time.Second)
	d.EnableSealing()
	text := d.Spec(0).Text(time.Second, "id")
	for read, ends := range map[string]bool{text: true, "": false} {
		n := NewMachine(Config{Name: "a", Deployment: d, Timeout: time.Second})
		n.seal = lastSeal{text: text, replid: "id", hasTime: true}
		n.readSealReply(&backend.Reply{Code: backend.Other, Seal: read, QuarantineTTL: time.Second}, at(time.Second))

		require.True(t, n.wantsSeal(at(time.Minute)))
		require.Equal(t, ends, n.beginSeal(at(time.Minute)).Shortens)
	}
}
