package trust

import (
	"errors"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file reads the connection check (backend.Hello), which runs before a connection carries any call, and again once
// a minute. It refuses servers that cannot vote, such as replicas, and records the facts about the others.

// server is what the server has reported about itself in the latest connection check that has passed.
type server struct {
	known bool // there was such a check
	facts backend.Facts
}

// Hello is a connection check that has been answered. [State.ResolveIdentities] must have seen its reply.
type Hello struct {
	Reply *backend.Reply
	Sent  clock.Instant
}

// ReadGreeting records the first check of a new connection, whose dial began at dialled. It returns why the server cannot
// vote, or nil. The connection must carry no call unless it returns nil.
func (n *State) ReadGreeting(h Hello, dialled clock.Instant, now clock.Moment) error {
	err := n.HelloError(h.Reply)
	if err != nil {
		return err
	}

	n.beginConnection()
	n.confirmByGreeting(h.Reply, dialled, now.Instant)
	n.learnHello(h, now)
	return nil
}

// AdoptGreeting records that a new connection has already had the check r, as one that the buckets of a Cluster's master
// share. r shows no seal, so the first batch must carry a check of its own. AdoptGreeting returns whether r has passed,
// and whether its facts are news.
func (n *State) AdoptGreeting(r *backend.Reply, dialled, sent, answered clock.Instant) (hasPassed, isNews bool) {
	replies := []backend.Reply{*r} // a copy, since ResolveIdentities changes it and buckets share r
	n.ResolveIdentities([]backend.Call{{Op: backend.Hello}}, replies)
	err := n.HelloError(&replies[0])
	if err != nil {
		return false, false
	}

	n.beginConnection()
	n.confirmByGreeting(r, dialled, answered)

	// The greeting may be older than what this node already knows of the same process.
	isNews = !n.server.known || r.Facts.RunID != n.runID()
	if isNews {
		n.learnFacts(r.Facts, sent, answered)
	}
	return true, isNews
}

// beginConnection forgets what was concluded on the last connection.
func (n *State) beginConnection() {
	n.rejection = nil
	n.seal.passed = false // the seal is evaluated again on every connection
	n.shared.beginConnection()
}

// ReadHello records a later check of the connection, and returns why the server cannot vote, or nil. After an error no
// vote counts on this connection.
func (n *State) ReadHello(h Hello, now clock.Moment) error {
	err := n.HelloError(h.Reply)
	if err != nil {
		n.rejection = err
		return err
	}

	n.learnHello(h, now)
	return nil
}

// RecordDisconnect records that the node is no longer connected to its server, which may now serve another node.
func (n *State) RecordDisconnect() { n.members.forgetRunID(n.config.Index) }

// HelloError returns the reason why the server that sent the connection check r is unfit to vote, or nil. It does not
// judge the seal or the quarantine. It records the server's run_id, to detect a server that is listed twice.
func (n *State) HelloError(r *backend.Reply) error {
	// A sentinel may fail the check, so it is recognized first, to give better advice than its own error.
	inSentinelMode := r.Facts != nil && r.Facts.Mode == "sentinel"
	if errors.Is(r.Err, diag.ErrSentinel) || inSentinelMode {
		return diag.WrongTopology.Wrong("node "+n.config.Name, "", "is a Sentinel, not a Redis master; "+diag.AsGroup())
	}
	if !r.HasFacts() {
		if r.Err == nil {
			return errors.New("no answer to the connection check")
		}
		return n.keys().Explain(r.Err)
	}

	// The server must be of the kind that was listed.
	f := r.Facts
	if n.config.ClusterVotes > 0 && f.Mode != "cluster" && r.InfoRefused == nil {
		if err := n.noClusterError(r); err != nil {
			return err
		}
	}
	if n.config.ClusterVotes == 0 && f.Mode == "cluster" {
		return n.clusterModeError(r)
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
	err = n.members.recordRunID(n.config.Index, f.RunID)
	if err != nil {
		return err
	}

	// In strict mode, a server that may evict keys votes only if it shows when it has done so.
	if n.settings.Mode == seal.Strict && f.Evicts() && r.Evicted < 0 {
		return n.hiddenFieldError("evicted_keys", "the eviction of locks cannot be detected")
	}
	return nil
}

// clusterModeError returns the error of a server that shows cluster mode in r, and was not listed as a Cluster.
func (n *State) clusterModeError(r *backend.Reply) error {
	rule := diag.ClusterMember()
	// Envoy claims cluster mode whatever its servers are, and has no section on replication.
	if r.Roleless {
		rule = "shows cluster mode but no role in INFO; " + diag.ProxyAdvice + ". Otherwise " + strings.Replace(rule, "; ", ": ", 1)
	}
	return diag.WrongTopology.Wrong("node "+n.config.Name, "", rule)
}

// noClusterError returns why a server that does not show cluster mode in r cannot serve a bucket, or nil if it can.
func (n *State) noClusterError(r *backend.Reply) error {
	const what = "is reached as a Redis Cluster, but the server is not in cluster mode; "
	switch {
	case !r.Miniredis:
		return diag.WrongTopology.Wrong("node "+n.config.Name, "", what+diag.AsServer())
	case !n.settings.IsTestMode():
		return diag.WrongTopology.Wrong("node "+n.config.Name, "", what+"it looks like miniredis, so in tests only, use "+n.settings.Reader.TestMode())
	}
	return nil // in test mode, miniredis may stand in for a Cluster
}

// ErrReplica is the error of a server that is not a master.
var ErrReplica = errors.New("it is a replica, and a vote on it would be lost at the next sync; list its master instead, or of a managed service the primary endpoint and not the reader endpoint")

// learnHello records a connection check that has passed. It also evaluates the seal, so that a quarantine starts early.
func (n *State) learnHello(h Hello, now clock.Moment) {
	r := h.Reply
	n.learnFacts(r.Facts, h.Sent, now.Instant)
	n.replicas.observe(n.serverID(), r.Replicas, h.Sent)
	n.ruleOutFailover(r.Facts) // before readSeal, which compares the seal's term

	n.seal.asked = h.Sent.Mono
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
	n.correctTime(f.Time, sent, now)
	n.learnReplicas(f)
}
