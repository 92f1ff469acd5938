package faultproxy

import (
	"context"
	"net"
	"time"
)

// retryInterval is the pause after a failed Listen or Accept.
const retryInterval = 10 * time.Millisecond

// acceptLoop is the goroutine that accepts a proxy's connections. Set stops it for RefuseNew, and starts a new one when
// that fault ends.
type acceptLoop struct {
	cancel context.CancelFunc
	done   chan struct{}
}

func listen(addr string) (net.Listener, error) {
	return new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
}

// startAccepting accepts connections until the loop is stopped. If ln is nil, the loop first retries listening.
func (p *Proxy) startAccepting(ln net.Listener) *acceptLoop {
	ctx, cancel := context.WithCancel(context.Background())
	d := &acceptLoop{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		p.serve(ctx, ln)
	}()
	return d
}

// stop returns once the port refuses connections. It waits for the loop, since a listener is only really closed when
// its pending Accept has returned.
func (d *acceptLoop) stop() {
	d.cancel()
	<-d.done
}

func (p *Proxy) serve(ctx context.Context, ln net.Listener) {
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	pause := func() bool {
		select {
		case <-tick.C:
			return true
		case <-ctx.Done():
			return false
		}
	}

	for ln == nil {
		if !pause() {
			return
		}
		ln, _ = listen(p.addr)
	}

	// Only closing the listener interrupts Accept.
	closed := make(chan struct{})
	context.AfterFunc(ctx, func() {
		_ = ln.Close()
		close(closed)
	})

	for {
		nc, err := ln.Accept()
		switch {
		case err == nil:
			p.add(nc.(*net.TCPConn))
		case !pause(): // without a pause, the loop would spin while file descriptors are exhausted
			<-closed
			return
		}
	}
}
