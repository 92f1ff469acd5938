package faultproxy

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// holdBack makes the proxy hold back the request "late" until lift is closed. held tells when it has one.
func holdBack(p *Proxy) (held, lift chan struct{}) {
	held, lift = make(chan struct{}, 1), make(chan struct{})
	p.AddGate(Gate{Request: func(ctx context.Context, request []byte) {
		if string(request) != "late" {
			return
		}
		held <- struct{}{}
		HoldRequest(ctx, lift)
	}})
	return held, lift
}

func TestAGateHoldsBackOneRequest(t *testing.T) {
	b := serve(t)
	p := start(t, b.Addr().String())
	client, server := b.connect(t, p)
	other, itsServer := b.connect(t, p)
	held, lift := holdBack(p)

	send(t, client, "late")
	<-held
	send(t, server, "late")
	wants(t, client, "late") // the gate is for requests
	require.NoError(t, client.Close())
	require.Zero(t, p.Stats().Up.Passed)
	both(t, other, itsServer)

	close(lift)
	wants(t, server, "late") // although its sender has given up
}

func TestAResetDiscardsWhatAGateHolds(t *testing.T) {
	b := serve(t)
	p := start(t, b.Addr().String())
	client, server := b.connect(t, p)
	held, _ := holdBack(p)

	send(t, client, "late")
	<-held
	p.Reset()
	got, _ := io.ReadAll(server)
	require.Empty(t, got)
	require.Zero(t, p.Stats().Up.Waiting)
}

// failWith returns a gate that forwards a text in place of each request.
func failWith(forward string, loss Loss) Gate {
	return Gate{Fail: func(context.Context, []byte) ([]byte, Loss) { return []byte(forward), loss }}
}

func TestAGateLosesAReplyUntilItIsRemoved(t *testing.T) {
	b := serve(t)
	p := start(t, b.Addr().String())
	client, server := b.connect(t, p)
	other, itsServer := b.connect(t, p)
	remove := p.AddGate(failWith("request", ReplyLost))

	send(t, client, "request")
	wants(t, server, "request")
	send(t, server, "reply")
	wantsReset(t, client, "")
	remove()
	both(t, other, itsServer)
}

func TestGate_LosesARequestWithItsConnection(t *testing.T) {
	b := serve(t)
	p := start(t, b.Addr().String())
	client, server := b.connect(t, p)
	p.AddGate(failWith("request", RequestLost))

	send(t, client, "request")

	wantsReset(t, client, "")
	wantsReset(t, server, "")
}

// arrivals is a Tap that tells how many bytes have arrived at the server.
type arrivals chan int

func (arrivals) Sent([]byte, time.Time)               {}
func (a arrivals) Arrived(n int, _ time.Time, _ bool) { a <- n }
func (arrivals) Answered([]byte, time.Time)           {}
func (arrivals) Received(int, time.Time, bool)        {}

func TestGate_ReplacesARequest(t *testing.T) {
	for _, replacement := range []string{"short", "a good deal longer"} {
		b := serve(t)
		p := start(t, b.Addr().String())
		arrived := make(arrivals, 1)
		p.SetTap(func() Tap { return arrived })
		p.AddGate(failWith(replacement, NoLoss))
		client, server := b.connect(t, p)

		send(t, client, "request")

		wants(t, server, replacement)
		require.Equal(t, len("request"), <-arrived, "a tap counts the bytes as they were sent")
		send(t, server, "reply")
		wants(t, client, "reply")
	}
}
