package node

import (
	"errors"
	"fmt"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file handles the connection check (backend.Hello), which runs before a connection carries any call, and again
// once a minute. It refuses servers that cannot vote, such as replicas, and records the facts about the others. The
// first check of a connection is called its greeting.

// server is what the server has reported about itself. learnFacts updates it with each connection check that passes, and
// readCleanup updates killRefused.
type server struct {
	known       bool          // a connection check has passed
	facts       backend.Facts // from the latest connection check
	killRefused error         // why the server refuses CLIENT KILL
}

// HelloError returns the reason why the server that sent the connection check r is unfit to vote, or nil. It does not
// judge the seal or the quarantine. It records the server's run_id, to detect a server that is listed twice.
func (n *State) HelloError(r *backend.Reply) error {
	// A sentinel may fail the check, so it is recognized first, to give better advice than its own error.
	inSentinelMode := r.Facts != nil && r.Facts.Mode == "sentinel"
	if errors.Is(r.Err, diag.ErrSentinel) || inSentinelMode {
		return diag.WrongTopology.Wrong("node "+n.Name, "", "is a Sentinel, not a Redis master; "+diag.AsGroup())
	}
	if !hasFacts(r) {
		if r.Err == nil {
			return errors.New("no answer to the connection check")
		}
		return n.Keys().Explain(r.Err)
	}

	// The server must be of the kind that was listed.
	f := r.Facts
	if n.ClusterVotes > 0 && f.Mode != "cluster" && r.InfoRefused == nil {
		if err := n.noClusterError(r); err != nil {
			return err
		}
	}
	if n.ClusterVotes == 0 && f.Mode == "cluster" {
		return diag.WrongTopology.Wrong("node "+n.Name, "", diag.ClusterMember())
	}

	if r.Roleless && !r.Master {
		return n.hiddenFieldError("role", "a master cannot be told from a replica")
	}
	if !r.Master {
		return ErrReplica
	}
	if r.Replid == "" {
		return n.hiddenFieldError("master_replid", "a restart that loses locks cannot be detected")
	}

	err := n.unwatchedError(r)
	if err != nil {
		return err
	}
	err = n.Deployment.RecordRunID(n.SealIndex, f.RunID)
	if err != nil {
		return err
	}

	// In strict mode, a server that may evict keys votes only if it shows when it has done so.
	if n.Deployment.Mode == seal.Strict && Evicts(f) && r.Evicted < 0 {
		return n.hiddenFieldError("evicted_keys", "the eviction of locks cannot be detected")
	}
	return nil
}

// noClusterError returns why a server that does not show cluster mode in r cannot serve a bucket, or nil if it can.
func (n *State) noClusterError(r *backend.Reply) error {
	const what = "is reached as a Redis Cluster, but the server is not in cluster mode; "
	switch {
	case !r.Miniredis:
		return diag.WrongTopology.Wrong("node "+n.Name, "", what+diag.AsServer())
	case !n.Deployment.IsTestMode():
		return diag.WrongTopology.Wrong("node "+n.Name, "", what+"it looks like miniredis, so in tests only, use "+n.Deployment.Reader.TestMode())
	}
	return nil // in test mode, miniredis may stand in for a Cluster
}

// hasFacts reports whether r is a successful reply that describes the server.
func hasFacts(r *backend.Reply) bool {
	return r.Code == backend.OK && r.Facts != nil
}

// ErrReplica is the error of a server that is not a master.
var ErrReplica = errors.New("it is a replica, and a vote on it would be lost at the next sync; list its master instead, or of a managed service the primary endpoint and not the reader endpoint")

// addHello adds the connection check as the first call of a batch.
func (p *Pipeline) addHello(b *Batch, now clock.Moment) {
	b.hasHello = true
	p.helloAt = now.Instant
	b.Calls = append(b.Calls, p.n.helloCall())
}

// helloCall returns the node's connection check.
func (n *State) helloCall() backend.Call {
	hello := n.sealCall(backend.Hello)
	hello.Brief = n.Deployment.IsTestMode()
	return hello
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

	if err == nil {
		err = p.n.HelloError(r)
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
	p.n.recordDial(p.dialBegan)
	p.learnProcess(r)
	p.n.learnHello(r, p.isEndingConn, b.sentAt, now)
	p.learnServer(r)
	return nil
}

// explainGreeting says which server of the node has failed a connection check.
func (p *Pipeline) explainGreeting(err error) error {
	if p.n.Kind == Sentinel {
		return fmt.Errorf("its master: %w", err) // as opposed to one of its sentinels
	}
	return err
}

// readHello processes a connection check on an open connection, and returns why the server cannot vote, or nil.
func (p *Pipeline) readHello(r *backend.Reply, sent clock.Instant, now clock.Moment) error {
	err := p.n.HelloError(r)
	if err == nil {
		p.learnProcess(r)
		p.n.learnHello(r, p.isEndingConn, sent, now)
		p.learnServer(r)
	}
	return err
}

// Greeting is a connection check that was made outside the pipeline: on a connection that the buckets of a Cluster master
// share, or on one that replaces a silent connection. It contains no seal.
type Greeting struct {
	Reply          backend.Reply
	Sent, Answered clock.Instant
	Siblings       *Siblings // nil unless buckets share the connection
}

// adopt opens the pipeline if g, a check that the connection has already had, passes. That saves a round trip. The
// pipeline sends its own check with its first batch, and no vote counts unless that check passes too.
func (p *Pipeline) adopt(g *Greeting, now clock.Moment) {
	n := p.n
	replies := []backend.Reply{g.Reply} // a copy, since readIdentities changes it and buckets share g
	n.readIdentities([]backend.Call{{Op: backend.Hello}}, replies)
	err := n.HelloError(&replies[0])
	if err != nil {
		return // the greeting may be out of date, so run our own check
	}

	// The greeting may be older than what this node already knows of the same process.
	if f := g.Reply.Facts; !n.server.known || f.RunID != n.server.facts.RunID {
		n.learnFacts(f, g.Sent, g.Answered)
	}

	p.markOpen(g.Reply.Facts, now)
	p.helloAt = clock.Instant{} // so that the first batch carries a check
	p.adopted = true
}

// learnHello records a connection check that has passed. It also evaluates the seal, so that a quarantine starts early.
// dropping says that the connection is about to be closed.
func (n *State) learnHello(r *backend.Reply, dropping bool, sent clock.Instant, now clock.Moment) {
	n.learnFacts(r.Facts, sent, now.Instant)
	if !dropping { // a connection that is being dropped shows where the address led before
		n.learnAddress(r.Facts, now.Instant)
	}
	n.ruleOutFailover(r.Facts) // before readSeal, which compares the seal's term

	n.seal.asked = sent.Mono
	if r.Quarantined {
		n.quarantine = quarantine{from: now.Instant, length: r.QuarantineTTL, seal: r.Seal}
	} else {
		n.quarantine.length = 0
	}
	n.readSeal(r, now)
	n.readQuarantine(r, now)
}

// learnFacts records the facts of a connection check that was sent at sent.
func (n *State) learnFacts(f *backend.Facts, sent, now clock.Instant) {
	n.server.facts = *f
	n.server.known = true
	n.Patience.RecordClients(f.Clients, now.Mono)
	n.correctTime(f.Time, sent, now)

	if f.KillRefused != nil {
		n.server.killRefused = f.KillRefused
	}

	n.pace.rtt.measure(now.Mono-sent.Mono, now.Mono)
	n.learnReplicas(f)
}
