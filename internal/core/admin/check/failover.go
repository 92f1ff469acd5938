package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file checks the settings that stop an old master from granting locks after a failover. The main one is
// min-replicas-to-write.

const twoHolders = "two clients may hold the same lock"

// maxLagSeconds is the largest min-replicas-max-lag with which a replaced master stops granting locks within
// [trust.DeposedFor], the time that a failover adds to the quarantine.
const maxLagSeconds = 10

// replicates reports whether the server has replicas or was one.
func replicates(f *backend.Facts) bool { return f.Replicas > 0 || f.Promoted }

// checkReplicas adds the findings that follow from the server's replicas. For a missing
// min-replicas-to-write, see also checkSentinels and checkPlacements.
func checkReplicas(r *Report, f *backend.Facts, c node.Config) {
	switch {
	case c.Lag > 0 && c.Kind != trust.Bucket && f.GoodReplicas == 0: // elsewhere the refused write is the finding
		r.add(Problem, noReplica, "bring a replica back")
	case c.Kind == trust.Address && !f.RequiresReplicas() && replicates(f):
		r.add(Warning, "it has no min-replicas-to-write: if the address leads to an old master after a failover, as HAProxy does when a stalled master resumes, "+twoHolders,
			"set min-replicas-to-write to 1 and min-replicas-max-lag to at most 10 on the master and its replicas, where the service lets you; if sentinels watch it, list them instead (redis+sentinel://)")
	}
}

// checkReplicationSettings warns about settings of node i that defeat the quarantine after a failover. Only CONFIG GET
// shows them, which locking does not need. So a server without replication is spared the entry in its ACL LOG.
// It returns min-replicas-to-write, or 0 if that was not read.
func checkReplicationSettings(ctx context.Context, s *nodeset.Set, r *Report, i int, f *backend.Facts) (minReplicas int) {
	const backlogTTL, maxLag, toWrite = "repl-backlog-ttl", "min-replicas-max-lag", "min-replicas-to-write"
	if !replicates(f) {
		return 0
	}

	var settings map[string]int64
	server, err := serverOf(s.Voters[i])
	if server != nil {
		settings, err = server.Settings(ctx, s.Timeout, backlogTTL, maxLag, toWrite)
	}
	minReplicas = int(settings[toWrite])

	quarantine := s.Deployment.Quarantine + trust.DeposedFor
	backlogAdvice := fmt.Sprintf("%s to 0 or above %d", backlogTTL, quarantine/time.Second)
	lagAdvice := fmt.Sprintf("%s to at most %d", maxLag, maxLagSeconds)
	const everywhere = ", on the master and its replicas"
	unread := backlogTTL + " and " + maxLag
	unreadAdvice := "nothing, if they have their defaults; otherwise set " + backlogAdvice + ", and " + lagAdvice
	if f.RequiresReplicas() { // checkNextFailover then has to assume that one is required
		unread = backlogTTL + ", " + maxLag + " and " + toWrite
		unreadAdvice = "keep more replicas than " + toWrite + ", or the next failover stops all locks; " +
			"unless the other two have their defaults, set " + backlogAdvice + ", and " + lagAdvice
	}

	switch {
	case err == nil:
	case diag.IsTimeout(err) || ctx.Err() != nil:
		r.addUnchecked(ctx, unread, err)
	default: // expected, since ACLs and managed services refuse CONFIG
		r.add(Info, "not checked: "+unread+": CONFIG GET failed", unreadAdvice)
	}

	// A setting that was not read is 0, and causes no warning. A server forgets its former replication ID when it frees
	// its backlog, and only that ID shows a promotion.
	if ttl := settings[backlogTTL]; ttl > 0 && clock.Of(ttl, time.Second) <= quarantine {
		r.add(Warning, fmt.Sprintf("its %s is %d s: a promoted server may forget too soon that it was a replica, and then %s", backlogTTL, ttl, twoHolders), "set "+backlogAdvice+everywhere)
	}

	if vote, ok := s.Voters[i].Dialer().(*cluster.PlacedVote); ok && vote.Owners.Placement().Masters > 1 {
		return minReplicas // the other masters tell clients of a failover
	}

	// min-replicas-max-lag has no effect without min-replicas-to-write.
	if lag := settings[maxLag]; lag > maxLagSeconds && f.RequiresReplicas() {
		r.add(Warning, fmt.Sprintf("its %s is %d s: an old master may grant locks for longer than its successor waits, and if a client still uses it, %s", maxLag, lag, twoHolders), "set "+lagAdvice+everywhere)
	}
	return minReplicas
}

// checkNextFailover warns if a master of node i has no replica to spare, and reports whether it did. A failover promotes one
// of them, which leaves the new master too few. minReplicas is 0 if unknown, since INFO shows only whether it is set.
func checkNextFailover(ctx context.Context, s *nodeset.Set, r *Report, i int, f *backend.Facts, minReplicas int) (stops bool) {
	needed := max(minReplicas, 1)
	masters := map[string]*backend.Facts{"it": f}
	if vote, ok := s.Voters[i].Dialer().(*cluster.PlacedVote); ok {
		masters = mastersOf(ctx, s, vote, i)
	}

	for _, name := range slices.Sorted(maps.Keys(masters)) {
		if masters[name].GoodReplicas == needed {
			stops = true
			r.add(Warning, fmt.Sprintf("%s has no replica to spare (%d in sync, and min-replicas-to-write needs as many): "+
				"after its next failover the new master grants no locks (NOREPLICAS) until another replica joins it", name, needed),
				"bring back the server that has failed, or add a replica")
		}
	}
	return stops
}

// mastersOf returns the facts of the masters that have buckets of a Cluster's vote, by their names in a finding. It leaves
// out those that do not answer, which are a finding of their own.
func mastersOf(ctx context.Context, s *nodeset.Set, vote *cluster.PlacedVote, i int) map[string]*backend.Facts {
	var names []string
	var sites []*node.Voter
	for k := range cluster.Buckets {
		site := vote.Owners.Bucket(k)
		if site == nil || site.Config().Index != i {
			continue
		}

		owner, err := vote.Owners.Owner(k)
		if name := "its master " + owner.Addr; err == nil && !slices.Contains(names, name) {
			names = append(names, name)
			sites = append(sites, site)
		}
	}

	masters := make(map[string]*backend.Facts)
	answers, _ := s.AskOf(ctx, sites, nil, func(int) backend.Call { return s.About(backend.Hello) })
	for at, a := range answers {
		if a.Reply != nil && a.Reply.HasFacts() {
			masters[names[at]] = a.Reply.Facts
		}
	}
	return masters
}

// serverOf returns a dialer for the voter's current master, or nil if that is unknown or no real server.
func serverOf(v *node.Voter) (server *redisconn.Dialer, err error) {
	d := v.Dialer()
	if finder, ok := d.(masterFinder); ok {
		d, err = finder.MasterDialer()
		if err != nil {
			return nil, err
		}
	}

	server, _ = d.(*redisconn.Dialer)
	return server, nil
}

// masterFinder is the dialer of a node whose master can change.
type masterFinder interface {
	MasterDialer() (backend.Dialer, error)
}
