package node

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

var errNoScript = errors.New("NOSCRIPT No matching script")

func TestResumedCallsAreAheadOfNewerOnes(t *testing.T) {
	r := newRig(t, trust.Address, far)
	calls := []*Call{acquire("a"), acquire("b"), acquire("newer")}
	r.sendEach(calls[:2]...)
	r.submit(calls[2])
	require.Empty(t, r.reply(0))
	require.Empty(t, r.reply(0))
	b := r.sends(backend.Acquire, backend.Acquire, backend.Acquire, backend.Check)
	require.Equal(t, calls, b.out)
	for i, want := range []bool{true, true, false} {
		require.Equal(t, want, b.Calls[i].Resumed)
	}
	for _, res := range r.reply() {
		require.Equal(t, vote.Granted, res.Answer.Vote())
	}
}

func TestACallIsNotResumedBehindItsTokensRelease(t *testing.T) {
	for _, op := range []backend.Op{backend.Acquire, backend.Extend} {
		r := newRig(t, trust.Address, far)
		c := acquire("a")
		c.Op = op
		r.sendEach(c)
		r.sendEach(release(c))
		require.Empty(t, r.reply(0))
		cancelled := r.wants(WantNothing).Cancelled
		require.Equal(t, []*Call{c}, callsOf(cancelled))
		require.ErrorIs(t, cancelled[0].Answer.Err, ErrCancelled)
	}
}

// undoings return a call for a lock, and the call that undoes it.
var undoings = map[string]func(name string) (do, undo *Call){
	"Register": func(name string) (do, undo *Call) {
		queue := backend.Queue{QueueKey: "q" + name, EndsKey: "e" + name, CounterKey: "t" + name, Who: "c.1w", Number: 1, Lease: time.Minute, Count: 1}
		return own(backend.Call{Op: backend.Register, Key: name, Queue: queue}), own(backend.Call{Op: backend.Leave, Key: name, Queue: queue})
	},
	"Claim": func(name string) (do, undo *Call) {
		return own(backend.Call{Op: backend.Claim, ClaimKey: name, Token: "t", TTL: time.Minute}),
			own(backend.Call{Op: backend.Claim, ClaimKey: name, Token: "t"})
	},
}

func TestACallIsNotResumedBehindItsUndoing(t *testing.T) {
	for name, pair := range undoings {
		t.Run(name+", in its batch", func(t *testing.T) {
			r := newRig(t, trust.Address, far)
			do, undo := pair("a")
			r.submit(do, undo)
			r.sends()
			require.Equal(t, []*Call{do, undo}, callsOf(r.reply(0)))
			r.wants(WantNothing)
		})

		t.Run(name+", in a later batch", func(t *testing.T) {
			r := newRig(t, trust.Address, far)
			do, undo := pair("a")
			r.sendEach(do, plainRead(), undo)
			results := r.reply(0)
			require.Equal(t, []*Call{do}, callsOf(results))
			require.Error(t, results[0].Answer.Err)
			r.wants(WantNothing)
		})

		t.Run(name+", not sent yet", func(t *testing.T) {
			r := newRig(t, trust.Address, far)
			do, undo := pair("a")
			_, other := pair("b")
			r.sendEach(do, other)
			r.submit(undo)
			require.Empty(t, r.reply(0))
			require.Equal(t, []*Call{do, undo}, r.sends().out)
		})
	}
}
