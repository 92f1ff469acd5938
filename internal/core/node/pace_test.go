package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// If the process was paused during a request, the node may have read its clock at any time since. The deadline of
// extends must not move by the length of the pause.
func TestAPausedProcessDoesNotPostponeTheDeadlineOfExtends(t *testing.T) {
	r := coldRig(t, trust.Address)
	r.p.mustDial = true
	r.dial(nil)
	b := r.sends(backend.Hello)

	r.now += 3 * time.Second
	r.reply() // the server reads its clock just now

	serverTime := b.Replies[0].Facts.Time
	require.LessOrEqual(t, r.p.notAfter(r.at()), serverTime+2*rigTimeout.Microseconds())
	require.GreaterOrEqual(t, r.p.notAfter(r.at()), serverTime+rigTimeout.Microseconds())
}

func TestTheRoundTripFollowsALinkThatChanges(t *testing.T) {
	r := newRig(t, trust.Address, near)
	pass := func(batches int, trip time.Duration) time.Duration {
		for range batches {
			r.submit(plainRead())
			r.sends()
			r.now += trip
			r.reply()
		}
		return r.p.pace.rtt.least()
	}
	require.Equal(t, near, pass(windowTrips, far), "load is no distance")
	require.Equal(t, far, pass(windowTrips, far))
	require.Equal(t, near, pass(1, near))
	for range 2 { // a link that is seldom used
		r.now += windowTime
		pass(1, far)
	}
	require.Equal(t, far, r.p.pace.rtt.least())
}

// A busy machine delays many batches in a row, but a link that stays slow must still be noticed soon.
func TestRoundTrip_IgnoresAShortBurstOfLoad(t *testing.T) {
	var r roundTrip
	r.measure(near, 0)
	const loaded = time.Millisecond
	now := loaded
	for ; now < windowSpan; now += loaded {
		r.measure(loaded, now)
	}
	require.Equal(t, near, r.least())
	for ; now <= 2*windowSpan; now += loaded {
		r.measure(loaded, now)
	}
	require.Equal(t, loaded, r.least())
}
