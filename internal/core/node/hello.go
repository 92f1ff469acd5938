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

// This file handles the connection check (backend.Hello), which runs before a connection carries any call, and again
// once a minute. It also derives the server's identity from the reply to any check.

// HelloError returns the reason why the server that sent the connection check r cannot vote, or nil if it can. It
// records the server's run_id, to detect a server that is listed twice.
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

// ErrReplica is the error of a server that is not a master.
var ErrReplica = errors.New("it is a replica, and a vote on it would be lost at the next sync; list its master instead")

// addHello adds the connection check as the first call of a batch.
func (p *Pipeline) addHello(b *Batch, now clock.Moment) {
	b.hello, p.checked = true, now.Instant
	b.Calls = append(b.Calls, p.n.SealCall(backend.Hello))
}

// readGreeting processes the connection check of a new connection. Nothing else is sent until it has passed.
func (p *Pipeline) readGreeting(b *Batch, err error, now clock.Moment) []Result {
	r := &b.Replies[0]
	if err != nil && p.closing {
		return p.reject(diag.ErrClosed, now, nil) // aborted by Close
	}
	if p.hangUp {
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
	p.n.learnHello(r, b.sentAt, now)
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
		p.n.learnHello(r, sent, now)
	}
	return err
}

// Greeting is a connection check that was made outside the pipeline: on a connection that the buckets of a Cluster master
// share, or on one that replaces a silent connection. It contains no seal.
type Greeting struct {
	Reply          backend.Reply
	Sent, Answered clock.Instant
}

// adopt opens the pipeline on a connection that has already passed a connection check, which saves a round trip.
// The pipeline sends its own check with its first batch, and no vote counts unless that check passes too.
func (p *Pipeline) adopt(g *Greeting, now clock.Moment) {
	n, replies := p.n, []backend.Reply{g.Reply}
	n.readIdentities([]backend.Call{{Op: backend.Hello}}, replies)
	if n.HelloError(&replies[0]) != nil {
		return // the greeting may be out of date, so run our own check
	}
	if f := g.Reply.Facts; !n.haveFacts || f.RunID != n.facts.RunID {
		n.learnFacts(f, g.Sent, g.Answered)
	}
	p.markOpen(g.Reply.Facts, now)
	p.checked, p.adopted = clock.Instant{}, true
}

// learnHello records a connection check that has passed. It also evaluates the seal, so that a quarantine starts early.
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

// The code below handles servers whose INFO omits a field that votes depend on, as some managed services do. A missing
// field is treated as unknown, and never as harmless.

// HiddenReplid replaces the replication ID of a server that reports none. It cannot reveal a restart, so it is never
// used in strict mode.
const HiddenReplid = "hidden"

// readIdentities records the origins in a batch's replies. It rewrites Replid in the reply to each check into the
// identity that a valid seal must contain.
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

// assumeHidden fills in the role and replication ID that a server omits, except in strict mode.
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

// hiddenFieldError returns the error for a server whose INFO lacks field. without describes the consequence.
func (n *State) hiddenFieldError(field, without string) error {
	return diag.Wrong("node "+n.Name, "", "shows no "+field+" in INFO (as Redis Cloud, Redis Enterprise, Azure Managed Redis, Upstash or miniredis), without which "+without+"; "+
		"use a server that shows it, or best effort, which allows two holders after a restart or a failover (WithBestEffort, --best-effort), "+
		"or in tests "+diag.TestMode)
}

// The code below handles servers that evict keys, as most managed services do by default. Such a server votes as long
// as it has evicted nothing. Its eviction count reveals lost keys in the same way as master_replid reveals a restart,
// so the count is appended to the replication ID in the seal. An increase makes the seal stale.

// evictionsSep separates a replication ID from the eviction count. Until the first eviction the ID has no suffix.
const evictionsSep = "/e"

const whyEvicted = "it evicted keys, and locks may be among them (give it more memory, or use a dedicated server for locks)"

// Evicts reports whether the server is configured to evict keys.
func Evicts(f *backend.Facts) bool { return f.MaxMemory != 0 && f.Policy != "noeviction" }

// orEvicted adds eviction to the possible reasons for a quarantine, if the server may evict keys.
func (n *State) orEvicted(why string) string {
	if n.evicts {
		return why + ", or it evicted keys"
	}
	return why
}

// addEvictions appends the eviction count to r.Replid. It clears r.Replid if the count is needed and r lacks it.
func (n *State) addEvictions(c *backend.Call, r *backend.Reply) {
	if r.Replid == "" || n.Deployment.Mode != seal.Strict { //mutant:Evicting true
		return
	}
	if r.Facts != nil {
		hasEvicted := r.Evicted > 0 //mutant:PolicyNow false // the policy may have changed after an eviction
		n.evicts = Evicts(r.Facts) || hasEvicted
	}
	n.sealedByCount = strings.Contains(r.Seal, evictionsSep)
	switch {
	case !n.evicts && !n.sealedByCount:
	case r.Facts == nil && (!c.Evictions || r.Evicted < 0):
		r.Replid = "" // the next check requests the count
	case r.Evicted > 0:
		r.Replid = fmt.Sprint(r.Replid, evictionsSep, r.Evicted)
	}
}

// WhyStale returns the reason why a seal written for the replication ID sealed is invalid under replid.
func WhyStale(sealed, replid string) string {
	if evictedSince(sealed, replid) {
		return whyEvicted
	}
	return "it restarted or was promoted, and may have lost locks"
}

// evictedSince reports whether evictions are the only reason why a seal is stale.
func evictedSince(sealed, replid string) bool {
	return bareID(sealed) == bareID(replid) && sealed != replid
}

// bareID returns a replication ID without its eviction count.
func bareID(replid string) string {
	id, _, _ := strings.Cut(replid, evictionsSep)
	return id
}

// evictions returns the eviction count in a replication ID.
func evictions(replid string) int64 {
	_, count, _ := strings.Cut(replid, evictionsSep)
	n, _ := strconv.ParseInt(count, 10, 64) // 0 without one
	return n
}

// The code below concerns the master's replicas. One of them may be promoted while the master continues to grant locks
// (hazard H12). The setting min-replicas-to-write makes such a master stop.

// MinReplicasAdvice names the settings that make an isolated master stop accepting writes.
const MinReplicasAdvice = "set min-replicas-to-write to one less than the number of its replicas, at least 1, and min-replicas-max-lag to at most 10, on every server of the group"

// DeclareAdvice is the advice for a master that has replicas but is listed as a plain server.
const DeclareAdvice = "list it as redis+sentinel:// if sentinels watch it, and else as redis+endpoint://"

// learnReplicas records what a connection check shows about replication. It emits a Replaceable event, once, if the
// user seems not to have prepared for a failover.
func (n *State) learnReplicas(f *backend.Facts) {
	n.wasReplica = f.Promoted && n.Votes == 0
	n.scriptsBypass = f.MinReplicas >= 0 && LetsScriptsWrite(f.Version) //mutant:LaxScripts false
	if n.warned || n.Votes > 0 || n.Kind == Endpoint {
		return
	}
	if n.IsGroup() && f.MinReplicas < 0 || !n.IsGroup() && (f.Replicas > 0 || f.Promoted) {
		n.warned = true
		n.events = append(n.events, Event{Replaceable: true})
	}
}

// LetsScriptsWrite reports whether scripts bypass min-replicas-to-write on this version: Redis before 6.2.7, and KeyDB,
// the only server that calls itself Redis 6.3. Some late 6.0 releases have the fix; including them is harmless.
func LetsScriptsWrite(version string) bool {
	return version != "" && !AtLeast(version, 6, 2, 7) || strings.HasPrefix(version, "6.3.")
}

// AtLeast reports whether version is want or later. It returns true for a version that it cannot parse.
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
