package faultproxy

import (
	"context"
	"io"
	"testing"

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

func TestAGateLosesAReplyUntilItIsRemoved(t *testing.T) {
	b := serve(t)
	p := start(t, b.Addr().String())
	client, server := b.connect(t, p)
	other, itsServer := b.connect(t, p)
	remove := p.AddGate(Gate{Reply: func(context.Context, []byte) bool { return false }})

	send(t, client, "request")
	wants(t, server, "request")
	send(t, server, "reply")
	wantsReset(t, client, "")
	remove()
	both(t, other, itsServer)
}
