package faultproxy

import (
	"context"
	"slices"
)

// Gate sees each chunk of a connection before its receiver can. A function that blocks holds back that chunk and the rest
// of its direction, while other connections go on. It must return when ctx ends, which it does with the connection.
// It blocks in [HoldRequest] or [HoldReply], so that the Tap learns of it. Either function may be nil.
type Gate struct {
	Request func(ctx context.Context, chunk []byte)
	// Reply returns false to have the chunk lost and the connection reset.
	Reply func(ctx context.Context, chunk []byte) (passes bool)
}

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

// passGates shows a chunk to each gate, and blocks while one holds it back. If a gate rejects a reply, passGates resets
// the connection and returns false.
func (l *link) passGates(chunk []byte) (passes bool) {
	for _, gate := range l.pair.p.currentGates() {
		switch {
		case l.dir == up && gate.Request != nil:
			gate.Request(l.pair.ctx, chunk)
		case l.dir == down && gate.Reply != nil:
			if gate.Reply(l.pair.ctx, chunk) {
				continue
			}

			l.pair.p.mu.Lock()
			l.pair.abort(true)
			l.pair.p.mu.Unlock()
			return false
		}
	}
	return true
}
