package simjobs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// [Tickets] finds no violation under faults, and more than a quarter of the tickets are redeemed. In the long form, each
// listed event must also occur.
func TestTicketsOfHours(t *testing.T) {
	set := TicketSettings{Tickets: testmain.Share(t, 150)}
	counts := playSeeds(t, func(seed uint64) Result { return Tickets(t, seed, set) })
	require.Greater(t, counts["tickets redeemed"], set.Tickets/4)
	for _, event := range []string{
		paused, crashed, deaf, cutOff, cancelled, "Ticket failed", "redeemed after a failed Redeem", "node restarts from a snapshot",
	} {
		require.True(t, counts[event] > 0 || testmain.Short(t), "never: %s", event)
	}
}

func TestTicketsAreAllRedeemedWithoutFaults(t *testing.T) {
	counts := playSeeds(t, func(seed uint64) Result { return Tickets(t, seed, TicketSettings{Tickets: 8, Calm: true}) })
	require.Zero(t, counts["ticket lost"])
	require.Zero(t, counts["Ticket failed"])
}

// A redeemer takes the ticket, and is paused until its keys have expired. Nobody had a lease, so a worker must not take
// the error for that of a duplicate message.
func TestPausedRedeemIsNoDuplicate(t *testing.T) {
	play(t, 0, func(w *world) {
		p := w.start(0)
		defer func() { _ = p.Close() }()
		lease, err := p.Acquire(w.t.Context(), name)
		require.NoError(w.t, err)
		text, err := lease.Ticket(w.t.Context(), time.Hour)
		require.NoError(w.t, err)

		for _, n := range w.nodes {
			n.Delay(5 * time.Millisecond) // so that all nodes have run the take when the pause begins
		}
		time.Sleep(time.Second)
		synctest.Wait()
		time.AfterFunc(3*time.Millisecond, func() { // all clocks jump, since a simulated pause does not stop a call's timeouts
			p.skew.Add(int64(ttl + time.Second))
			for _, n := range w.nodes {
				n.StepClock(ttl + time.Second)
			}
		})
		_, err = p.Redeem(w.t.Context(), text)

		var over *redlock.TicketError
		require.ErrorAs(w.t, err, &over)
		require.False(w.t, over.Used)
	})
}
