package faultproxy

import "time"

// Tap watches one connection. It sees bytes when the proxy reads them, before any gate or fault, and learns when they are
// delivered. Delivered bytes have no gaps, so their count identifies them. Calls may overlap, and must not keep a chunk.
// wasHeld says that a gate or a fault has kept the delivered bytes waiting, which no busy machine can cause.
type Tap interface {
	Sent(chunk []byte, at time.Time)            // by the client
	Arrived(n int, at time.Time, wasHeld bool)  // at the server; this call may come after the Answered that the bytes cause
	Answered(chunk []byte, at time.Time)        // by the server
	Received(n int, at time.Time, wasHeld bool) // by the client's kernel
}

// SetTap has open called for each connection, at its first bytes. If open returns nil, that connection is not watched.
func (p *Proxy) SetTap(open func() Tap) { p.openTap.Store(&open) }

func (p *Proxy) newTap() Tap {
	if open := p.openTap.Load(); open != nil {
		return (*open)()
	}
	return nil
}

func (l *link) reportRead(chunk []byte) {
	if len(chunk) == 0 {
		return
	}

	switch tap := l.pair.tap(); {
	case tap == nil:
	case l.dir == up:
		tap.Sent(chunk, time.Now())
	default:
		tap.Answered(chunk, time.Now())
	}
}

// deliver writes to the receiver. The tap gets the time before the write, which precedes all that the bytes cause.
func (l *link) deliver(data []byte) (int, error) {
	wasHeld := l.isHeadHeld()
	at := time.Now()
	n, err := l.dst.Write(data)

	switch tap := l.pair.tap(); {
	case tap == nil:
	case l.dir == up:
		tap.Arrived(n+int(l.shortenedBy.Swap(0)), at, wasHeld) // a tap counts the bytes as they were sent
	default:
		tap.Received(n, at, wasHeld)
	}
	return n, err
}
