package faultproxy

import (
	"context"
	"slices"
)

// Gate sees each chunk of a connection before its receiver can. A function that blocks holds back that chunk and the rest
// of its direction, while other connections go on. It must return when ctx ends, which it does with the connection.
// It blocks in [HoldRequest] or [HoldReply], so that the Tap learns of it. Each function may be nil.
type Gate struct {
	Request func(ctx context.Context, chunk []byte)
	Reply   func(ctx context.Context, chunk []byte)

	// Fail decides what becomes of a chunk of requests that all gates have let go: what the server gets in its place, and
	// whether the connection breaks. It does not block.
	Fail func(ctx context.Context, chunk []byte) (forward []byte, loss Loss)
}

// Loss is the message that a connection loses as it is reset.
type Loss int

// The losses.
const (
	NoLoss      Loss = iota // the connection goes on
	RequestLost             // the server does not get the request
	ReplyLost               // the server gets the request, and the client no further reply
)

// AddGate puts a gate before all connections, until it is removed. A call that blocks by then goes on.
func (p *Proxy) AddGate(gate Gate) (remove func()) {
	p.mu.Lock()
	defer p.mu.Unlock()

	// passGates reads the slice without the mutex, so it is copied and never changed in place.
	p.gates = append(slices.Clone(p.gates), &gate)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.gates = slices.DeleteFunc(slices.Clone(p.gates), func(g *Gate) bool { return g == &gate })
	}
}

func (p *Proxy) currentGates() []*Gate {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gates
}

// passGates shows a chunk to each gate, and blocks while one holds it back. It returns what the receiver is to get, which
// is nothing if a gate has broken the connection.
func (l *link) passGates(chunk []byte) (forward []byte) {
	gates := l.pair.p.currentGates()
	for _, gate := range gates {
		switch {
		case l.dir == up && gate.Request != nil:
			gate.Request(l.pair.ctx, chunk)
		case l.dir == down && gate.Reply != nil:
			gate.Reply(l.pair.ctx, chunk)
		}
	}

	if l.dir == up {
		return l.failRequest(gates, chunk)
	}
	if l.pair.losesReply.Load() {
		l.pair.breakOff()
		return nil
	}
	return chunk
}

// failRequest lets the gates replace a chunk of requests, or lose it or its reply.
func (l *link) failRequest(gates []*Gate, chunk []byte) (forward []byte) {
	forward = chunk
	for _, gate := range gates {
		if gate.Fail == nil {
			continue
		}

		var loss Loss
		forward, loss = gate.Fail(l.pair.ctx, forward)
		switch loss {
		case RequestLost:
			l.pair.breakOff()
			return nil
		case ReplyLost:
			l.pair.losesReply.Store(true)
		}
	}

	l.shortenedBy.Add(int64(len(chunk) - len(forward)))
	return forward
}

// breakOff resets the connection towards both ends.
func (c *pair) breakOff() {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	c.abort(true)
}
