package faultproxy

import "context"

// This file notes which chunks a gate or a fault has held back, for the Tap.

// pairKey finds a pair in its context.
type pairKey struct{}

// HoldRequest holds back the chunk of a [Gate]'s Request until lifted is closed. ctx is the one that the gate was given.
func HoldRequest(ctx context.Context, lifted <-chan struct{}) { holdChunk(ctx, up, lifted) }

// HoldReply is [HoldRequest] for a gate's Reply.
func HoldReply(ctx context.Context, lifted <-chan struct{}) { holdChunk(ctx, down, lifted) }

func holdChunk(ctx context.Context, d direction, lifted <-chan struct{}) {
	select {
	case <-lifted: // a gate that is open already holds nothing back
		return
	default:
	}

	if c, isOfPair := ctx.Value(pairKey{}).(*pair); isOfPair {
		c.links()[d].isGated = true
	}

	select {
	case <-lifted:
	case <-ctx.Done():
	}
}

// markHeld marks the chunks that the fault in force keeps waiting, before Set replaces it. The caller holds p.mu.
func (p *Proxy) markHeld() {
	for c := range p.pairs {
		for _, l := range c.links() {
			if !p.fault.holds(l.dir) && p.fault.delay(l.dir) == 0 {
				continue
			}
			for i := range l.queue {
				l.queue[i].wasHeld = true
			}
		}
	}
}

// isHeadHeld reports whether the chunk that is due had to wait for a gate or a fault.
func (l *link) isHeadHeld() bool {
	l.pair.p.mu.Lock()
	defer l.pair.p.mu.Unlock()
	return l.queue[0].wasHeld || l.pair.p.fault.delay(l.dir) > 0
}
