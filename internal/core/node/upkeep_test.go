package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// A node loses its data just when its seal is rewritten to clear the timestamp. The reply to that call must not hide
// what the closing check of the same batch has found.
func TestALossOfDataDuringARewriteOfTheSealIsNoticed(t *testing.T) {
	r := coldRig(t, trust.Address)
	d := r.p.Deployment
	d.EnableSealing()
	r.mem.Put(d.SealKey, d.Spec(0).Text(time.Second, r.mem.Replid()), 0)
	r.p.mustDial = true
	r.connect(near)
	r.sends(backend.Seal) // the first seal gets an origin
	r.reply()

	r.now += 2 * d.Quarantine
	r.p.helloAt = r.at().Instant
	r.submit(acquire("x"))
	rewrite := r.sends(backend.Acquire, backend.Seal, backend.Check).Calls[1]
	require.NotEmpty(t, rewrite.Expect)
	r.mem.Flush()
	r.reply()

	calls := r.sends().Calls
	last := calls[len(calls)-1]
	require.Equal(t, backend.Seal, last.Op, "it is sealed again")
	require.Empty(t, last.Expect)
	require.Positive(t, last.TTL, "with a quarantine")
}
