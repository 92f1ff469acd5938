package node

import (
	"maps"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file makes the release of a long key survive a failover or a restart. A server that has lost writes has also lost
// deletes. A short key that comes back expires within the quarantine, but a long one would block its lock for its whole TTL.
//
// So the pipeline remembers its recent long releases, and sends them again to the next server. That is safe for the same
// reason as an owed delete: the delete checks its token, which has ended and does not recur.

// MaxReleased bounds the long releases that are remembered for one node. The oldest is dropped first; on a Cluster, that of
// the bucket that has the most.
const MaxReleased = 1 << 13

// releasedKeys are the releases of long keys that a server has answered, and whose keys would not have expired yet.
type releasedKeys struct {
	// Each release is in one list, oldest first. remember appends to answered. learnServer moves all of them to due
	// when the server has changed. From there takeDelete passes them to the owed deletes, which remember them again
	// once answered.
	answered []*owedDelete
	due      []*owedDelete

	runID, replid string // the server and its history, by the latest connection check
	isLeft        bool   // the connection to that server was dropped, as after a failover, and no new one is checked yet

	// checkAt is the monotonic time of a last check of the server, or 0. An old master may answer releases for a while, and
	// an idle client would never learn of its successor. Sentinels announce a failover, so their groups need none.
	checkAt time.Duration
	checks  bool // that time has come; cleared by the batch that has the check
}

// rememberRelease records that the server has answered the release c, if its keys were long.
func (p *Pipeline) rememberRelease(c *Call, now clock.Moment) {
	if c.Token.LongUntil.Load() == 0 {
		return
	}

	d, ok := p.deleteOf(c)
	if ok {
		p.remember(&d, now)
	}
}

// remember records that the server has answered d.
func (p *Pipeline) remember(d *owedDelete, now clock.Moment) {
	r := &p.released
	// Only the releases of long keys that have not expired are kept. A short key that comes back expires within the
	// quarantine.
	if d.call != nil || d.longUntil <= now.Mono { //mutant:ForgetsReleases true
		return
	}

	if r.count() >= MaxReleased {
		r.dropOldest()
	}

	isFirstAnswer := d.answeredAt == 0
	d.answeredAt = now.Mono
	d.until = 0
	d.resumed = false
	r.answered = append(r.answered, d)
	p.expireAt(d, d.longUntil)

	// Only the first answer plans a check. A release that was sent again has already reached the next server.
	mayFailOver := p.trust.Status(now).LongQuarantine > p.Deployment.Quarantine || p.trust.HasReplicas()
	failsOverUnannounced := mayFailOver && p.Kind != trust.Sentinel
	if isFirstAnswer && failsOverUnannounced { //mutant:IdleReleaser false
		r.checkAt = now.Mono + trust.DeposedFor
	}
}

func (r *releasedKeys) count() int { return len(r.answered) + len(r.due) }

// dropOldest forgets the oldest release. There must be one.
func (r *releasedKeys) dropOldest() {
	// The due releases were answered by an earlier server, so they are the older ones.
	if len(r.due) > 0 {
		r.due = withoutOldest(r.due)
	} else {
		r.answered = withoutOldest(r.answered)
	}
}

func withoutOldest(list []*owedDelete) []*owedDelete {
	list[0] = nil
	return list[1:]
}

// learnServer makes the remembered releases due, if a connection check shows another server or history than the last.
func (p *Pipeline) learnServer(reply *backend.Reply) {
	r := &p.released
	replid := trust.BareID(reply.Replid) // an eviction brings no key back
	if r.runID != reply.Facts.RunID || r.replid != replid {
		r.runID = reply.Facts.RunID
		r.replid = replid
		r.due = append(r.due, r.answered...)
		r.answered = nil
		p.owed.retries = p.owed.retries || len(r.due) > 0
	}

	// A connection that is being dropped still leads to the replaced server.
	r.isLeft = r.isLeft && p.isEndingConn
}

// takeDelete returns the next delete for a batch, or nil. Those that are owed come first. The remembered releases follow,
// newest first, since a server loses its latest writes.
func (p *Pipeline) takeDelete(now clock.Moment) *owedDelete {
	r := &p.released
	for !p.owed.hasUnpaced() && len(r.due) > 0 {
		last := len(r.due) - 1
		d := r.due[last]
		r.due[last] = nil
		r.due = r.due[:last]
		if d.longUntil > now.Mono {
			p.owed.add(*d)
		}
	}
	return p.owed.take()
}

// isCheckDue reports whether the last check after a release is to be sent.
func (r *releasedKeys) isCheckDue(now clock.Moment) bool {
	return r.checkAt != 0 && now.Mono >= r.checkAt
}

// beginLastCheck is called when that check is due. If no call is queued, the Locker is idle, and so does not seal an
// empty server that the check may lead to.
func (p *Pipeline) beginLastCheck() {
	p.released.checkAt = 0
	p.released.checks = true
	if len(p.queue)+len(p.out) == 0 {
		p.Deployment.RecordIdle()
	}
}

// UndeletedKeys returns the long keys that the node may still have although their locks were released. If the master is
// being replaced, those include the keys whose release it has answered after the monotonic time since. failsOver says
// that the caller knows of such a failover. A Locker that is closing waits for these keys, since nothing repeats their
// deletes afterwards.
func (p *Pipeline) UndeletedKeys(failsOver bool, since time.Duration, now clock.Moment) map[string]bool {
	keys := make(map[string]bool)
	note := func(d *owedDelete) {
		if d.longUntil <= now.Mono {
			return
		}
		keys[d.Key] = true
		for i := range d.also {
			keys[d.also[i].Key] = true
		}
	}

	noteReleases := func(calls []*Call) {
		for _, c := range calls {
			if d, ok := p.deleteOf(c); ok && c.Op == backend.Release {
				note(&d)
			}
		}
	}

	noteReleases(p.queue)
	for _, b := range p.out {
		noteReleases(b.out)
	}

	for _, d := range p.owed.of {
		if d.until == 0 { // otherwise it was answered, and is repeated only as a precaution
			note(d)
		}
	}

	// These were answered by a server whose successor may lack the delete.
	for _, d := range p.released.due {
		note(d)
	}
	isReplaced := failsOver || p.released.isLeft
	for _, d := range p.released.answered {
		if isReplaced && d.answeredAt >= since {
			note(d)
		}
	}
	return keys
}

// UndeletedKeys is [Pipeline.UndeletedKeys] of the node, or on a Cluster of all its buckets.
func (v *Voter) UndeletedKeys(failsOver bool, since time.Duration) map[string]bool {
	if v.buckets != nil {
		keys := make(map[string]bool)
		for _, part := range v.buckets.parts {
			maps.Copy(keys, part.UndeletedKeys(failsOver, since))
		}
		return keys
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	return v.pipeline.UndeletedKeys(failsOver, since, clock.Quick(v.clock))
}
