package faultproxy

import "context"

// Gate sees each chunk that a client sends, before the server can. A gate that blocks holds back that chunk and the rest
// of its connection, while other connections go on. It must return when ctx ends, which it does with the connection.
type Gate func(ctx context.Context, request []byte)

// SetGate replaces the gate of all connections, or removes it if gate is nil. A call that blocks goes on.
func (p *Proxy) SetGate(gate Gate) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gate = gate
}

func (p *Proxy) currentGate() Gate {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gate
}

// awaitGate returns when the gate has let a chunk pass.
func (l *link) awaitGate(chunk []byte) {
	if l.dir != up {
		return
	}
	if gate := l.pair.p.currentGate(); gate != nil {
		gate(l.pair.ctx, chunk)
	}
}
