package node

import (
	"errors"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is how a node is met: the connection check, which runs before a connection
// carries anything, and once a minute.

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
		return diag.Wrong("node "+n.Name, "", "is reached as a Redis Cluster, but the server is none; use Master (redis://) for it")
	}
	if n.Votes == 0 && f.Mode == "cluster" {
		return diag.Wrong("node "+n.Name, "", diag.ClusterMember)
	}
	if r.Roleless && !r.Master {
		return n.hides("role", "nobody can tell a master from a replica")
	}
	if !r.Master {
		return ErrReplica
	}
	if r.Replid == "" {
		return n.hides("master_replid", "nobody can tell that it restarted and forgot its locks")
	}
	if err := n.Deployment.Meet(n.Place, f.RunID); err != nil {
		return err
	}
	if n.Deployment.Mode == seal.Strict && Evicts(f) && r.Evicted < 0 {
		return n.hides("evicted_keys", "nobody can tell that it deleted locks to make room")
	}
	return nil
}

// ErrReplica is a server that is no master.
var ErrReplica = errors.New("it is a replica, and a vote on it would be lost at the next sync; list its master instead")

// greeted reads the connection check of a new connection.
func (l *Pipeline) greeted(err error, now clock.Moment, results []result) []result {
	r := &l.Replies[0]
	if err == nil {
		err = l.N.HelloError(r)
	}
	if err == nil {
		l.N.Learn(r.Facts, l.SentAt, now.Instant)
		l.opened(r, now)
		l.looked(r, now)
		return results
	}
	return l.unfit(err, now, results)
}

// regreeted reads a connection check that was repeated for its age.
func (l *Pipeline) regreeted(err error, now clock.Moment, results []result) []result {
	r := &l.Replies[0]
	if err != nil {
		l.broke(err)
		return results
	}
	if err := l.N.HelloError(r); err != nil {
		l.broke(err)
		return l.unfit(err, now, results)
	}
	l.Checked = now.Instant
	l.N.Learn(r.Facts, l.SentAt, now.Instant)
	l.looked(r, now)
	return results
}

// unfit ends a connection to a server that cannot vote, and fails what waits for it.
func (l *Pipeline) unfit(err error, now clock.Moment, results []result) []result {
	l.HangUp = true
	for _, c := range l.down(err, now) {
		results = append(results, result{c, Answer{Vote: l.N.failVote(err), Err: err}})
	}
	return results
}

// looked judges the seal that a connection check saw. It runs before the
// connection carries anything, so that a quarantine starts early.
func (l *Pipeline) looked(r *backend.Reply, now clock.Moment) {
	n := l.N
	n.Asked = l.SentAt.Mono
	if r.Quarantined {
		n.quarFrom, n.quarLen = now.Instant, r.QuarantineTTL
	} else {
		n.quarLen = 0
	}
	n.readSeal(r, now)
	n.readQuarantine(r, now)
}
