package node

import (
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

func TestNothingIsSentBeforeTheConnectionCheckIsAnswered(t *testing.T) {
	r := newRig(t, trust.Address, far) // far, so that a second batch would have room
	r.p.drop()
	r.wants(WantHangUp)
	r.submit(acquire("x"))
	r.dial(nil)
	r.sends(backend.Hello)
	r.submit(acquire("y"))
	r.wants(WantNothing)
	require.Empty(t, r.reply())
	r.sends(backend.Acquire, backend.Acquire, backend.Check)
}

// The closing checks of these batches pass: only the connection check sees that the server has changed.
func TestAFailedConnectionCheckVoidsTheVotesInFlight(t *testing.T) {
	r := newRig(t, trust.Address, far)
	r.now += helloEvery + 1
	r.submit(acquire("x"))
	first := r.sends(backend.Hello, backend.Acquire, backend.Check)
	r.sendEach(acquire("y"))
	waiting := acquire("z")
	r.submit(waiting)

	require.NoError(t, r.mem.Exec(r.session, first.Calls, first.Replies))
	r.now += far
	first.Replies[0].Facts.Mode = "cluster"
	results := r.p.Replied(nil, r.at())
	require.Same(t, waiting, results[0].Call)
	r.wants(WantNothing)
	results = append(results, r.reply()...)
	require.Len(t, results, 3)
	for _, res := range results {
		require.Equal(t, vote.Misconfigured, res.Answer.Vote(), res.Call.Token.Key)
	}
	r.wants(WantHangUp)
}

// greeting returns the check of a shared connection to the rig's server.
func (r *rig) greeting() *Greeting {
	replies := make([]backend.Reply, 1)
	require.NoError(r.t, r.mem.Exec(r.mem.NewSession(), []backend.Call{{Op: backend.Hello}}, replies))
	return &Greeting{Reply: replies[0], Sent: at(r.now - far).Instant, Answered: r.at().Instant}
}

func TestASharedGreetingSavesARoundTrip(t *testing.T) {
	for _, passes := range []bool{true, false} {
		r := coldRig(t, trust.Address)
		r.submit(acquire("x"))
		r.dial(r.greeting())
		require.Equal(t, far, r.p.pace.rtt.least())
		r.sends(backend.Hello, backend.Acquire, backend.Check)
		if !passes {
			r.mem.Refuse(backend.Hello, errors.New("NOPERM"))
		}
		require.Equal(t, passes, r.reply()[0].Answer.Vote() == vote.Granted, "the pipeline's own check decides")
	}
}

func TestADoubtfulSharedGreetingIsRepeated(t *testing.T) {
	t.Run("it shows a replica", func(t *testing.T) {
		r := coldRig(t, trust.Address)
		g := r.greeting()
		g.Reply.Master = false
		r.submit(acquire("x"))
		r.dial(g)
		r.sends(backend.Hello)
		require.Empty(t, r.reply())
		require.True(t, r.p.serves(), "the server was promoted since")
	})
	t.Run("the node was down", func(t *testing.T) {
		r := coldRig(t, trust.Address)
		r.submit(acquire("x"))
		r.wants(WantDial)
		r.p.Dialled(io.EOF, nil, r.at())
		r.now += maxWait
		r.dial(r.greeting())
		require.False(t, r.p.serves())
		r.sends(backend.Hello)
	})
}
