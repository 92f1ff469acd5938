package sentinel

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// defaultReplTimeout is the default of repl-timeout: for so long a master lists a silent replica, unless that one's output
// buffer fills first.
const defaultReplTimeout = time.Minute

// silenceTracker are the servers that were seen with a silent replica, by their ids. A replica that is dropped before it
// answers may have been promoted just the same, and the server shows nothing of it any more (hazard H12). It is a
// state machine without connection or clock.
type silenceTracker map[string]silence

type silence struct {
	replicas []string // that were silent
	until    time.Time
}

// observe takes a server's answer to an Identify, and returns why the server has no vote although no replica is silent.
func (t silenceTracker) observe(r *backend.Reply, now time.Time) error {
	maps.DeleteFunc(t, func(_ string, s silence) bool { return !now.Before(s.until) })
	id := serverID(r)
	s := t[id]
	if r.Facts.Silence >= maxReplicaSilence {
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
	if slices.ContainsFunc(s.replicas, func(addr string) bool { return !slices.Contains(r.Values, addr) }) {
		return fmt.Errorf("a replica fell silent and was dropped, and may have been promoted in this server's place; "+
			"the node votes again when the replica is back, or in %v", s.until.Sub(now).Round(time.Second))
	}
	delete(t, id)
	return nil
}
