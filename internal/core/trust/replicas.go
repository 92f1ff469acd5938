package trust

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file follows a master's replicas, which every check and every probe shows. Behind a partition, the only sign of a
// failover is a replica that has stopped answering its master (hazard H12).

// MaxSilence is how long a replica may be silent before its master loses its vote. The server measures that, so our round-trip
// time does not matter. A lease counts from its request, which is before the check, so that the reply may take any time.
const MaxSilence = 5 * time.Second

// replTimeout is Redis's default repl-timeout. A master lists a silent replica for this long, unless the replica's output
// buffer fills first.
const replTimeout = time.Minute

// replicas are those that one server has listed lately.
type replicas struct {
	of    string // the server's ID
	known []replica
}

type replica struct {
	backend.Replica               // as it was listed last
	listedAt        clock.Instant // when the request was sent that has shown that
	missedAt        time.Duration // monotonic: when the first request was sent that did not show it; 0 while it is listed
}

// heardAt returns when the master last heard from the replica, which was not promoted before that.
func (r replica) heardAt() clock.Instant { return r.listedAt.Add(-r.Silence) }

// observe records the replicas that the server id has listed in its reply to a request that was sent at sent.
func (rs *replicas) observe(id string, listed []backend.Replica, sent clock.Instant) {
	if id != rs.of {
		*rs = replicas{of: id}
	}

	for _, r := range listed {
		i := slices.IndexFunc(rs.known, func(k replica) bool { return k.Addr == r.Addr })
		switch {
		case i < 0:
			rs.known = append(rs.known, replica{Replica: r, listedAt: sent})
		case sent.Mono >= rs.known[i].listedAt.Mono: // a slow probe may be older than the last check
			rs.known[i] = replica{Replica: r, listedAt: sent}
		}
	}

	for i := range rs.known {
		k := &rs.known[i]
		isListed := slices.ContainsFunc(listed, func(r backend.Replica) bool { return r.Addr == k.Addr })
		if !isListed && k.missedAt == 0 && sent.Mono >= k.listedAt.Mono {
			k.missedAt = sent.Mono
		}
	}
	rs.known = slices.DeleteFunc(rs.known, func(k replica) bool { return k.missedAt != 0 && sent.Mono-k.missedAt > replTimeout })
}

// HasReplicas reports whether the server has listed a replica lately.
func (n *State) HasReplicas() bool { return len(n.replicas.known) > 0 }

// silenceError returns why the master may have been replaced behind a partition, or nil. A replica that has closed its
// connection, as at a restart, is no such reason.
func (rs *replicas) silenceError(now clock.Instant) error {
	for _, k := range rs.known {
		if k.Silence < MaxSilence { //mutant:SilentReplica true
			continue
		}
		if k.missedAt == 0 {
			return diag.Doubt(fmt.Sprintf("a replica has been silent for %v (%s), and may have been promoted in this server's place", k.Silence, k.Addr),
				"resume or restart that replica; the node votes again when it is back, or after a minute of silence")
		}

		// The server shows no trace of a replica that it has dropped early.
		left := replTimeout - now.ShortestSince(k.heardAt()) //mutant:DroppedReplica time.Duration(0)
		if left > 0 {
			return diag.Doubt(fmt.Sprintf("a replica fell silent and was dropped (%s), and may have been promoted in this server's place", k.Addr),
				fmt.Sprintf("the node votes again when the replica is back, or in %v", left.Round(time.Second)))
		}
	}
	return nil
}

// missingSince returns the earliest time at which a replica may have left that is gone now, and false if none is.
func (rs *replicas) missingSince() (since clock.Instant, isMissing bool) {
	for _, k := range rs.known {
		if k.missedAt != 0 && (!isMissing || k.heardAt().Mono < since.Mono) {
			since = k.heardAt()
			isMissing = true
		}
	}
	return since, isMissing
}
