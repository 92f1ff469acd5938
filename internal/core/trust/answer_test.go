package trust

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// answerTo returns the answer to a call of op with a reply that has code.
func answerTo(n *State, v *Verdict, op backend.Op, code backend.Code) Answer {
	return n.Answer(v, Request{Op: op, IsChecked: true}, &backend.Reply{Code: code}, nil, at(time.Hour))
}

// sealedCheck returns the reply to a closing check of a server that votes.
func sealedCheck(n *State) *backend.Reply {
	return &backend.Reply{Code: backend.OK, Master: true, Replid: "id", Seal: n.spec().Text(0, "id")}
}

func TestAnswer_CountsOnlyUnderTheVerdictOfAClosingCheck(t *testing.T) {
	n := loneState(Address)
	for name, c := range map[string]struct {
		verdict Verdict
		counts  bool
	}{
		"a check that has passed":    {n.JudgeBatch(Batch{Check: sealedCheck(n)}, at(time.Hour)), true},
		"a batch without a check":    {n.JudgeBatch(Batch{}, at(time.Hour)), false},
		"a verdict that nobody gave": {Verdict{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.counts, answerTo(n, &c.verdict, backend.Acquire, backend.OK).Vote() == vote.Granted)
			require.Equal(t, c.counts, answerTo(n, &c.verdict, backend.Acquire, backend.Held).Vote() == vote.Held)

			for _, op := range []backend.Op{backend.Acquire, backend.Extend, backend.Raise, backend.Try, backend.Eval, backend.Ticket} {
				require.Equal(t, c.counts, answerTo(n, &c.verdict, op, backend.OK).Err == nil, op)
			}
		})
	}
}

func TestAsAdoption_GrantsOnlyWhatAVerdictHasPassed(t *testing.T) {
	n := loneState(Address)
	verdict := n.JudgeBatch(Batch{Check: sealedCheck(n)}, at(time.Hour))

	judged := answerTo(n, &verdict, backend.Extend, backend.Mine)
	madeUp := Answer{Code: backend.Mine}

	require.Equal(t, vote.Granted, judged.AsAdoption(nil).Vote())
	require.Equal(t, vote.Failed, madeUp.AsAdoption(nil).Vote())
}

func TestRejection_LastsUntilTheNextConnection(t *testing.T) {
	n := loneState(Address)
	now := at(time.Hour)
	counts := func() bool {
		verdict := n.JudgeBatch(Batch{Check: sealedCheck(n)}, now)
		return verdict.Counts()
	}
	hello := sealedCheck(n)
	hello.Facts = &backend.Facts{RunID: "run"}

	require.Error(t, n.ReadHello(Hello{Reply: &backend.Reply{Code: backend.OK, Facts: hello.Facts}}, now))
	require.False(t, counts())

	require.NoError(t, n.ReadHello(Hello{Reply: hello}, now))
	require.False(t, counts(), "a later check of the same connection")

	require.NoError(t, n.ReadGreeting(Hello{Reply: hello}, now.Instant, now))
	require.True(t, counts())
}
