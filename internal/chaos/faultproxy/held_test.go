package faultproxy

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// heldTap tells of each delivery whether it was held back.
type heldTap struct {
	meter
	requests, replies chan bool
}

func (h *heldTap) Arrived(_ int, _ time.Time, wasHeld bool)  { h.requests <- wasHeld }
func (h *heldTap) Received(_ int, _ time.Time, wasHeld bool) { h.replies <- wasHeld }

// tapped returns a proxy with a heldTap, and the ends of one connection through it.
func tapped(t *testing.T) (p *Proxy, tap *heldTap, client, server net.Conn) {
	t.Helper()
	b := serve(t)
	p = start(t, b.Addr().String())
	tap = &heldTap{requests: make(chan bool, 10), replies: make(chan bool, 10)}
	p.SetTap(func() Tap { return tap })

	client, server = b.connect(t, p)
	return p, tap, client, server
}

func TestHeld_IsWhatAFaultKeptWaiting(t *testing.T) {
	for name, fault := range map[string]Fault{"hold": {HoldUp: true}, "delay": {DelayUp: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			p, tap, client, server := tapped(t)
			p.Set(fault)

			send(t, client, "a")
			send(t, server, "b")
			require.False(t, <-tap.replies, "the fault is for requests")
			until(t, p, func(s Stats) bool { return s.Up.Waiting == 1 })
			p.Heal()
			require.True(t, <-tap.requests)

			send(t, client, "c")
			require.False(t, <-tap.requests, "the fault is over")
		})
	}
}

func TestHeld_IsWhatPassesADelay(t *testing.T) {
	p, tap, _, server := tapped(t)
	p.Set(Fault{DelayDown: time.Millisecond})

	send(t, server, "a")

	require.True(t, <-tap.replies)
}

func TestHeld_IsOnlyTheChunkThatAGateKeptWaiting(t *testing.T) {
	p, tap, client, server := tapped(t)
	lifted := make(chan struct{})

	// The gate needs no second goroutine to lift it: it gives up at once, as if its connection had ended.
	p.AddGate(Gate{Reply: func(ctx context.Context, _ []byte) {
		ended, end := context.WithCancel(ctx)
		end()
		HoldReply(ended, lifted)
	}})

	send(t, server, "a")
	require.True(t, <-tap.replies)
	send(t, client, "b")
	require.False(t, <-tap.requests, "the gate is for replies")

	close(lifted)
	send(t, server, "c")
	require.False(t, <-tap.replies, "the gate is open")
}

func TestHoldRequest_BlocksUntilTheLift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		lifted := make(chan struct{})
		time.AfterFunc(time.Minute, func() { close(lifted) })

		HoldRequest(t.Context(), lifted)

		require.Equal(t, time.Minute, time.Since(began))
	})
}
