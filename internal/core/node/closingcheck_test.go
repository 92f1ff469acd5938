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

// A node that forgets everything behind the first closing check, and whose connection breaks
// in the second run, has no vote.
func TestNoVoteWithoutItsClosingCheck(t *testing.T) {
	w := NewDeployment([]string{"a", "b", "c"}, seal.Strict, "lock:", time.Second)
	n := NewState(2, "c", 0, w, time.Second)
	l := n.Pipelines[0]
	l.Phase = PhaseOpen
	seal := w.Spec(0).Text(2, "new")
	n.sealPassed, n.sealText, n.sealReplid = true, seal, "new"
	var now clock.Moment
	for _, key := range []string{"lock:x", "lock:y"} {
		l.Submit(&Call{Op: backend.Acquire, Node: 2, TTL: time.Second, Token: &Token{
			Key: key, ID: "1-50", LabelKey: "l:" + key, Label: "me", Pipeline: make([]uint8, 3), Sent: make([]bool, 3),
		}}, now)
	}
	wanted, _ := l.Next(now)
	require.Equal(t, WantSend, wanted)
	require.Len(t, l.Calls, 3)
	l.Replies[0].Code = backend.OK // of the first acquire; then the connection broke
	for _, res := range l.Replied(io.EOF, now, nil) {
		require.NotEqual(t, vote.Granted, res.A.Vote, res.C.Token.Key)
	}
}
