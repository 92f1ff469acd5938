package node

import (
	"fmt"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file sends the connection check (backend.Hello), and passes its reply to package trust. The check runs before a
// connection carries any call, and again once a minute. The first check of a connection is called its greeting.

// server is what the server has reported about itself. learnFacts updates it with each connection check that passes, and
// readCleanup updates killRefused.
type server struct {
	known       bool          // a connection check has passed
	facts       backend.Facts // from the latest connection check
	killRefused error         // why the server refuses CLIENT KILL
}

// isHelloDue reports whether the next batch with callers' calls needs a connection check.
func (p *Pipeline) isHelloDue(now clock.Moment) bool {
	return p.helloAt == (clock.Instant{}) || now.LongestSince(p.helloAt) > helloEvery
}

// addHello adds the connection check as the first call of a batch.
func (p *Pipeline) addHello(b *Batch, now clock.Moment) {
	b.hasHello = true
	p.helloAt = now.Instant
	b.Calls = append(b.Calls, p.helloCall())
}

// readGreeting processes the connection check of a new connection. Nothing else is sent until it has passed.
func (p *Pipeline) readGreeting(b *Batch, err error, now clock.Moment) []Result {
	r := &b.Replies[0]
	if err != nil && p.isVoterClosing {
		return p.reject(diag.ErrClosed, now, nil) // aborted by Close
	}
	if p.isEndingConn {
		return nil // a second connection has replaced this one
	}

	knownSeal := p.trust.Status(now).Seal
	if err == nil {
		err = p.trust.ReadGreeting(trust.Hello{Reply: r, Sent: b.sentAt}, p.dialBegan, now)
	} else {
		err = diag.Explain(err) // err may contain the server's reason for closing the connection
	}
	if err != nil && r.Code != backend.OK {
		err = p.explainGreeting(err)
	}
	if err != nil {
		return p.reject(err, now, nil)
	}

	p.markOpen(r.Facts, now)
	p.learnHello(r, knownSeal, b.sentAt, now)
	return nil
}

// explainGreeting says which server of the node has failed a connection check.
func (p *Pipeline) explainGreeting(err error) error {
	if p.Kind == trust.Sentinel {
		return fmt.Errorf("its master: %w", err) // as opposed to one of its sentinels
	}
	return err
}

// readHello processes a connection check on an open connection, and returns why the server cannot vote, or nil.
func (p *Pipeline) readHello(r *backend.Reply, sent clock.Instant, now clock.Moment) error {
	knownSeal := p.trust.Status(now).Seal
	err := p.trust.ReadHello(trust.Hello{Reply: r, Sent: sent}, now)
	if err == nil {
		p.learnHello(r, knownSeal, sent, now)
	}
	return err
}

// readCallersHello learns from a connection check that a caller has asked for. A failed one rejects nothing, since the
// caller evaluates the reply itself.
func (p *Pipeline) readCallersHello(r *backend.Reply, sent clock.Instant, now clock.Moment) {
	if r.Code != backend.OK || p.trust.Status(now).IsRejected {
		return
	}

	err := p.trust.HelloError(r)
	if err == nil {
		_ = p.readHello(r, sent, now)
	}
}

// learnHello records a connection check that has passed. knownSeal is the seal that the node had before.
func (p *Pipeline) learnHello(r *backend.Reply, knownSeal string, sent clock.Instant, now clock.Moment) {
	p.learnProcess(r, knownSeal)
	p.learnFacts(r.Facts, sent, now.Instant)
	p.takeNotices()
	p.learnServer(r)
}

// learnFacts records the facts of a connection check that was sent at sent.
func (p *Pipeline) learnFacts(f *backend.Facts, sent, now clock.Instant) {
	p.server.facts = *f
	p.server.known = true
	if f.KillRefused != nil {
		p.server.killRefused = f.KillRefused
	}

	p.Patience.RecordConnections(f.Clients, f.IsUnencrypted)
	p.pace.rtt.measure(now.Mono-sent.Mono, now.Mono)
	p.warnIfReplaceable(f)
}

// Greeting is a connection check that was made outside the pipeline: on a connection that the buckets of a Cluster master
// share, or on one that replaces a silent connection. It contains no seal.
type Greeting struct {
	Reply          backend.Reply
	Sent, Answered clock.Instant

	// These are nil unless buckets share the connection.
	Siblings *Siblings
	Owner    *trust.Confirmation // the lookup that has led to it
}

// adopt opens the pipeline if g, a check that the connection has already had, passes. That saves a round trip. The
// pipeline sends its own check with its first batch, and no vote counts unless that check passes too.
func (p *Pipeline) adopt(g *Greeting, now clock.Moment) {
	hasPassed, isNews := p.trust.AdoptGreeting(&g.Reply, p.dialBegan, g.Sent, g.Answered)
	p.takeNotices()
	if !hasPassed {
		return // the greeting may be out of date, so run our own check
	}
	if isNews {
		p.learnFacts(g.Reply.Facts, g.Sent, g.Answered)
	}

	p.markOpen(g.Reply.Facts, now)
	p.helloAt = clock.Instant{} // so that the first batch carries a check
	p.adopted = true
}
