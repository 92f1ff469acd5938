package node

import (
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file is what a vote knows of its master's replicas. One of them may be promoted while
// the master goes on (hazard H12), which min-replicas-to-write is there to end.

// MinReplicas is what makes a master stop that is cut off.
const MinReplicas = "set min-replicas-to-write to one less than the number of its replicas, at least 1, and min-replicas-max-lag to at most 10, on every server of the group"

// Declare is for a master that has replicas and is listed as if it had none.
const Declare = "list it as redis+sentinel:// if sentinels watch it, and else as redis+endpoint://"

// replaceable takes what a connection check says of replicas, and notes for the log, once,
// what nobody may have thought of.
func (n *State) replaceable(f *backend.Facts) {
	n.wasReplica = f.Promoted && n.Votes == 0
	n.scriptsBypass = f.MinReplicas >= 0 && LetsScriptsWrite(f.Version)
	if n.warned || n.Votes > 0 || n.Endpoint {
		return
	}
	if n.Group && f.MinReplicas < 0 || !n.Group && (f.Replicas > 0 || f.Promoted) {
		n.warned = true
		n.Notes = append(n.Notes, Note{Replaceable: true})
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
