package node

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
)

func TestOnAFarLinkACallIsSentAtOnce(t *testing.T) {
	r := newRig(t, trust.Address, near+1)
	calls := []*Call{acquire("a"), acquire("b")}
	for _, c := range calls {
		r.submit(c)
		r.sends(backend.Acquire, backend.Check)
	}
	require.Equal(t, calls, callsOf(append(r.reply(), r.reply()...)))
}

func TestOnANearLinkCallsShareTheNextBatch(t *testing.T) {
	r := newRig(t, trust.Address, near)
	r.sendEach(acquire("a"))
	r.submit(acquire("b"), acquire("c"))
	r.wants(WantNothing)
	r.reply()
	r.sends(backend.Acquire, backend.Acquire, backend.Check)
}

func TestBatchesAndCallsInFlightAreBounded(t *testing.T) {
	for name, c := range map[string]struct{ batches, size int }{
		"batches": {backend.MaxBatches, 1},
		"calls":   {maxCallsOut / maxBatch, maxBatch},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, trust.Address, far)
			for range c.batches {
				r.submit(slices.Repeat([]*Call{plainRead()}, c.size)...)
				r.sends()
			}
			r.submit(slices.Repeat([]*Call{plainRead()}, maxBatch+1)...)
			r.wants(WantNothing)
			r.reply()
			require.Len(t, r.sends().out, maxBatch)
			r.wants(WantNothing)
		})
	}
}
