package node

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
)

func undo() *Call {
	c := own(backend.Evaluation{Keys: []string{"lock:a"}, Undoes: "a record"}.Call(""))
	c.Owed = true
	return c
}

func TestAnUndoInFlightIsOwedAheadOfItsRelease(t *testing.T) {
	r := newRig(t, trust.Address, near)
	r.sendEach(undo())
	r.submit(sentRelease("a", 0))
	r.p.MarkSilent(r.at())
	r.p.MarkStalled(errLate, r.at())
	r.p.Replied(io.EOF, r.at())

	r.wants(WantHangUp)
	r.connect(near)
	r.sends(backend.Kill, backend.Eval, backend.Release)
}

func TestASlowConnectionCarriesAnUndoAheadOfItsRelease(t *testing.T) {
	r := newRig(t, trust.Address, far)
	r.p.slow = true
	r.p.MarkStalled(errLate, r.at())

	r.submit(undo(), sentRelease("a", 0))
	r.sends(backend.Eval, backend.Release, backend.Check)
}

func TestAnOwedUndoExpires(t *testing.T) {
	r := newRig(t, trust.Address, near)
	r.p.oweUndo(undo(), r.at())

	r.p.dropExpired(at(r.now + undoFor - 1))
	require.NotEmpty(t, r.p.openUndos())
	r.p.dropExpired(at(r.now + undoFor))
	require.Empty(t, r.p.openUndos())
}

func TestVoterClose_ReportsAQueuedUndoAsOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVoterRig(t, far)
		s.submit(undo()) // it waits for the dial
		s.v.Close()

		require.ErrorIs(t, (<-s.answers).Err, diag.ErrClosed)
		require.Equal(t, map[string]bool{"lock:a": true}, s.v.OpenUndos())
	})
}
