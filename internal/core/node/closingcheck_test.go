package node

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// A grant whose connection breaks before the closing check is no vote.
func TestNoVoteWithoutItsClosingCheck(t *testing.T) {
	r := newRig(t, trust.Address, near)
	first := acquire("x")
	r.submit(first, acquire("y"))
	b := r.sends(backend.Acquire, backend.Acquire, backend.Check)
	b.Replies[0].Code = backend.OK
	results := r.p.Replied(io.EOF, r.at())
	require.Equal(t, []*Call{first}, callsOf(results))
	require.Equal(t, vote.Failed, results[0].Answer.Vote())
}

// The closing check of a call's first batch does not cover its second run.
func TestAResumedCallHasItsOwnClosingCheck(t *testing.T) {
	r := newRig(t, trust.Address, near)
	r.submit(acquire("x"))
	r.sends(backend.Acquire, backend.Check)
	require.Empty(t, r.reply(0))
	r.mem.Flush()
	r.sends(backend.Acquire, backend.Check)
	a := r.reply()[0].Answer
	require.Equal(t, backend.OK, a.Code)
	require.True(t, a.Quarantined)
	require.NotEqual(t, vote.Granted, a.Vote())
}

func TestEachBatchInFlightIsJudgedByItsOwnClosingCheck(t *testing.T) {
	r := newRig(t, trust.Address, far)
	r.sendEach(acquire("x"), acquire("y"))
	require.Equal(t, vote.Granted, r.reply()[0].Answer.Vote())
	r.mem.Flush()
	require.NotEqual(t, vote.Granted, r.reply()[0].Answer.Vote())
}

// An operator can read and break a lock on a node that may not vote, but a run record does not count there.
func TestOnlyACheckedEvaluationFailsWithTheClosingCheck(t *testing.T) {
	r := newRig(t, trust.Address, near)
	evaluation := func(checked bool) *Call {
		own := backend.Evaluation{Script: scripts.Load("idle"), Keys: []string{"k"}, Checked: checked, Outcome: backend.Integer.Outcome}.Call("")
		return &Call{Op: own.Op, Own: &own}
	}
	r.mem.Flush()
	r.submit(evaluation(false), evaluation(true))
	r.sends(backend.Eval, backend.Eval, backend.Check)
	results := r.reply()
	require.NoError(t, results[0].Answer.Err)
	require.Error(t, results[1].Answer.Err)
	require.Equal(t, backend.Integer, results[1].Answer.Reply.Result.Kind)
}
