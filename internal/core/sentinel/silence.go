package sentinel

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file keeps an endpoint from confirming a master that may have been replaced behind a partition. The only sign of
// that is a replica that has stopped answering the master.

// defaultReplTimeout is Redis's default repl-timeout. A master lists a silent replica for this long, unless the
// replica's output buffer fills first.
const defaultReplTimeout = time.Minute

// silenceTracker remembers, by server ID, the servers that were seen with a silent replica. A replica that is dropped
// while silent may still have been promoted, but the server no longer shows any trace of it (hazard H12). The tracker
// does no I/O and reads no clock.
type silenceTracker map[string]silence

// silence is the record of one server in a silenceTracker.
type silence struct {
	replicas []string  // addresses of the replicas that were silent
	until    time.Time // when the record expires
}

// observe records a server's reply to Identify, at each lookup of an endpoint. It returns an error if the server must
// not vote because it has dropped a silent replica. readIdentity handles silent replicas that are still listed.
func (t silenceTracker) observe(r *backend.Reply, now time.Time) error {
	maps.DeleteFunc(t, func(_ string, s silence) bool { return !now.Before(s.until) })
	id := serverID(r)
	s := t[id]

	// Remember the silent replicas for as long as the server would list them by default. Facts.Silence is the longest
	// of their silences, as the server measures it; now is on our clock.
	if r.Facts.Silence >= maxReplicaSilence { //mutant:DroppedReplica false
		for addr, d := range r.Facts.Silences {
			if d >= maxReplicaSilence && !slices.Contains(s.replicas, addr) {
				s.replicas = append(s.replicas, addr)
			}
		}
		if until := now.Add(defaultReplTimeout - r.Facts.Silence); until.After(s.until) {
			s.until = until
		}
		t[id] = s
		return nil
	}

	// No listed replica is silent now. r.Values has their addresses, so one that is missing there was dropped.
	if slices.ContainsFunc(s.replicas, func(addr string) bool { return !slices.Contains(r.Values, addr) }) {
		return fmt.Errorf("a replica fell silent and was dropped, and may have been promoted in this server's place; "+
			"the node votes again when the replica is back, or in %v", s.until.Sub(now).Round(time.Second))
	}

	delete(t, id)
	return nil
}
