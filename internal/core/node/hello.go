package node

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is how a node is met: the connection check, which runs before a connection
// carries anything, and once a minute. It also reads what every check says of the server's identity.

// HelloError says why a server that answered the connection check cannot vote.
// Nil: it can.
func (n *State) HelloError(r *backend.Reply) error {
	if errors.Is(r.Err, diag.ErrSentinel) || r.Facts != nil && r.Facts.Mode == "sentinel" {
		return diag.Wrong("node "+n.Name, "", "is a Sentinel, not a Redis master; list the master, or the group as redis+sentinel://")
	}
	if r.Code != backend.OK || r.Facts == nil {
		if r.Err == nil {
			return errors.New("no answer to the connection check")
		}
		return diag.Explain(r.Err)
	}
	f := r.Facts
	if n.Votes > 0 && f.Mode != "cluster" {
		return diag.Wrong("node "+n.Name, "", "is reached as a Redis Cluster, but the server is not in cluster mode; use Master (redis://) for it")
	}
	if n.Votes == 0 && f.Mode == "cluster" {
		return diag.Wrong("node "+n.Name, "", diag.ClusterMember)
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
	if err := n.Deployment.RecordRunID(n.SealIndex, f.RunID); err != nil {
		return err
	}
	if n.Deployment.Mode == seal.Strict && Evicts(f) && r.Evicted < 0 {
		return n.hiddenFieldError("evicted_keys", "the eviction of locks cannot be detected")
	}
	return nil
}

// ErrReplica is a server that is no master.
var ErrReplica = errors.New("it is a replica, and a vote on it would be lost at the next sync; list its master instead")

// addHello begins a batch with the connection check.
func (p *Pipeline) addHello(b *Batch, now clock.Moment) {
	b.hello, p.checked = true, now.Instant
	b.Calls = append(b.Calls, p.n.SealCall(backend.Hello))
}

// greeted reads the connection check of a new connection. Nothing else is sent before it has passed.
func (p *Pipeline) readGreeting(b *Batch, err error, now clock.Moment) []Result {
	r := &b.Replies[0]
	if err != nil && p.closing {
		return p.reject(diag.ErrClosed, now, nil) // Close has aborted it
	}
	if err == nil {
		err = p.n.HelloError(r)
	} else {
		err = diag.Explain(err) // it may have the last words of a server that hung up
	}
	if err != nil && p.n.Kind == Sentinel && r.Code != backend.OK {
		err = fmt.Errorf("its master: %w", err) // and not a sentinel
	}
	if err != nil {
		return p.reject(err, now, nil)
	}
	p.markOpen(r.Facts, now)
	p.n.learnHello(r, b.sentAt, now)
	return nil
}

// readHello reads a connection check on a connection that serves, and returns why the server cannot vote.
func (p *Pipeline) readHello(r *backend.Reply, sent clock.Instant, now clock.Moment) error {
	err := p.n.HelloError(r)
	if err == nil {
		p.n.learnHello(r, sent, now)
	}
	return err
}

// Greeting is the connection check of a connection that several nodes share, as the buckets of a Cluster's master do.
// It shows no seal, since each of them has its own.
type Greeting struct {
	Reply          backend.Reply
	Sent, Answered clock.Instant
}

// adopt opens a pipeline on a shared connection whose server has passed the connection check, which saves a round
// trip. The pipeline's own check goes with its first batch, and no vote counts unless that passes too.
func (p *Pipeline) adopt(g *Greeting, now clock.Moment) {
	n, replies := p.n, []backend.Reply{g.Reply}
	n.readIdentities([]backend.Call{{Op: backend.Hello}}, replies)
	if n.HelloError(&replies[0]) != nil {
		return // the greeting may be old
	}
	if f := g.Reply.Facts; !n.haveFacts || f.RunID != n.facts.RunID {
		n.learnFacts(f, g.Sent, g.Answered)
	}
	p.markOpen(g.Reply.Facts, now)
	p.checked, p.adopted = clock.Instant{}, true
}

// learnHello takes a connection check that has passed, and judges the seal that it shows, so that a quarantine starts early.
func (n *State) learnHello(r *backend.Reply, sent clock.Instant, now clock.Moment) {
	n.learnFacts(r.Facts, sent, now.Instant)
	n.asked = sent.Mono
	if r.Quarantined {
		n.quarFrom, n.quarLen = now.Instant, r.QuarantineTTL
	} else {
		n.quarLen = 0
	}
	n.readSeal(r, now)
	n.readQuarantine(r, now)
}

// What follows is about servers whose INFO hides what a vote rests on, as some services' do. What
// is not shown is unknown, and never harmless.

// HiddenReplid stands for the replication id of a server that shows none. It says nothing of
// a restart, so it will do for best effort alone.
const HiddenReplid = "hidden"

// readIdentities makes of what the server says of itself what a seal is to name.
func (n *State) readIdentities(calls []backend.Call, replies []backend.Reply) {
	for i := range replies {
		c, r := &calls[i], &replies[i]
		if c.OriginKey != "" {
			n.readOrigin(r)
		}
		if c.Op == backend.Hello || c.Op == backend.Check {
			n.assumeHidden(r)
			n.keepID(r)
			n.addEvictions(c, r)
		}
	}
}

// assumeHidden fills in what a server hides, where no vote rests on it.
func (n *State) assumeHidden(r *backend.Reply) {
	if n.Deployment.Mode == seal.Strict {
		return
	}
	if r.Roleless {
		r.Master = true
	}
	if r.Master && r.Replid == "" {
		r.Replid = HiddenReplid
	}
}

// hiddenFieldError is the error of a server whose INFO lacks a field.
func (n *State) hiddenFieldError(field, without string) error {
	return diag.Wrong("node "+n.Name, "", "shows no "+field+" in INFO (as Redis Cloud, Redis Enterprise, Azure Managed Redis, Upstash or miniredis), without which "+without+"; "+
		"use a server that shows it, or best effort, which allows two holders after a restart or a failover (WithBestEffort, --best-effort), "+
		"or in tests "+diag.TestMode)
}

// What follows is about servers that delete keys to make room, as most services' do by default.
// Such a server votes as long as it has deleted nothing: its count of evicted keys is to
// memory what master_replid is to a restart. So the count is a part of the replication id
// that the seal names, and one that rose means that the node may have forgotten leases.

// evictionsSep stands between the two. Before anything was evicted there is the id alone.
const evictionsSep = "/e"

const whyEvicted = "it evicted keys, and locks may be among them (give it more memory, or use a dedicated server for locks)"

// Evicts says that a server may delete keys to make room.
func Evicts(f *backend.Facts) bool { return f.MaxMemory != 0 && f.Policy != "noeviction" }

// orEvicted adds evictions to the reasons for a quarantine, where the server may evict.
func (n *State) orEvicted(why string) string {
	if n.evicts {
		return why + ", or it evicted keys"
	}
	return why
}

// addEvictions adds the evictions to what a server says of itself.
func (n *State) addEvictions(c *backend.Call, r *backend.Reply) {
	if r.Replid == "" || n.Deployment.Mode != seal.Strict {
		return
	}
	if r.Facts != nil {
		n.evicts = Evicts(r.Facts) || r.Evicted > 0 // its policy may have been set right since
	}
	n.sealedByCount = strings.Contains(r.Seal, evictionsSep)
	switch {
	case !n.evicts && !n.sealedByCount:
	case r.Facts == nil && (!c.Evictions || r.Evicted < 0):
		r.Replid = "" // the next check asks
	case r.Evicted > 0:
		r.Replid = fmt.Sprint(r.Replid, evictionsSep, r.Evicted)
	}
}

// WhyStale is why a node's seal is not good any more.
func WhyStale(sealed, replid string) string {
	if evictedSince(sealed, replid) {
		return whyEvicted
	}
	return "it restarted or was promoted, and may have lost locks"
}

// evictedSince says that a seal is stale because of evictions, and for no other reason.
func evictedSince(sealed, replid string) bool {
	return bareID(sealed) == bareID(replid) && sealed != replid
}

// bareID is a replication id without the evictions.
func bareID(replid string) string {
	id, _, _ := strings.Cut(replid, evictionsSep)
	return id
}

// evictions is the count in a replication id.
func evictions(replid string) int64 {
	_, count, _ := strings.Cut(replid, evictionsSep)
	n, _ := strconv.ParseInt(count, 10, 64) // 0 without one
	return n
}

// What follows is what a vote knows of its master's replicas. One of them may be promoted while
// the master goes on (hazard H12), which min-replicas-to-write is there to end.

// MinReplicasAdvice is what makes a master stop that is cut off.
const MinReplicasAdvice = "set min-replicas-to-write to one less than the number of its replicas, at least 1, and min-replicas-max-lag to at most 10, on every server of the group"

// DeclareAdvice is for a master that has replicas and is listed as if it had none.
const DeclareAdvice = "list it as redis+sentinel:// if sentinels watch it, and else as redis+endpoint://"

// learnReplicas takes what a connection check says of replicas, and notes for the log, once,
// what nobody may have thought of.
func (n *State) learnReplicas(f *backend.Facts) {
	n.wasReplica = f.Promoted && n.Votes == 0
	n.scriptsBypass = f.MinReplicas >= 0 && LetsScriptsWrite(f.Version)
	if n.warned || n.Votes > 0 || n.Kind == Endpoint {
		return
	}
	if n.IsGroup() && f.MinReplicas < 0 || !n.IsGroup() && (f.Replicas > 0 || f.Promoted) {
		n.warned = true
		n.events = append(n.events, Event{Replaceable: true})
	}
}

// LetsScriptsWrite tells servers on which min-replicas-to-write binds plain commands only:
// Redis before 6.2.7, and KeyDB, which is the only one to call itself Redis 6.3. Some of the
// last 6.0 are better than that, which does no harm.
func LetsScriptsWrite(version string) bool {
	return version != "" && !AtLeast(version, 6, 2, 7) || strings.HasPrefix(version, "6.3.")
}

// AtLeast compares a server's version; one that cannot be read passes.
func AtLeast(version string, want ...int) bool {
	part := strings.Split(version, ".")
	for i, w := range want {
		if i == len(part) {
			return true
		}
		if n, err := strconv.Atoi(part[i]); err != nil || n != w {
			return err != nil || n > w
		}
	}
	return true
}
