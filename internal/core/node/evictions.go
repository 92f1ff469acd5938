package node

import (
	"fmt"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is about servers that delete keys to make room, as most services' do by default.
// Such a server votes as long as it has deleted nothing: its count of evicted keys is to
// memory what master_replid is to a restart. So the count is a part of the replication id
// that the seal names, and one that rose means that the node may have forgotten leases.

// byCount stands between the two. Before anything was evicted there is the id alone.
const byCount = "/e"

const whyEvicted = "it deleted keys to make room, and leases may be among them (give it more memory, or give the lock a server of its own)"

// Evicts says that a server may delete keys to make room.
func Evicts(f *backend.Facts) bool { return f.MaxMemory != 0 && f.Policy != "noeviction" }

// orEvicted adds evictions to the reasons for a quarantine, where the server may evict.
func (n *State) orEvicted(why string) string {
	if n.evicts {
		return why + ", or it deleted keys to make room"
	}
	return why
}

// addEvictions adds the evictions to what a server says of itself.
func (n *State) addEvictions(c *backend.Call, r *backend.Reply) {
	if r.Replid == "" || n.Deployment.Mode == seal.BestEffort {
		return
	}
	if r.Facts != nil {
		n.evicts = Evicts(r.Facts)
	}
	n.sealedByCount = strings.Contains(r.Seal, byCount)
	switch {
	case !n.evicts && !n.sealedByCount: // also where it did evict, before its policy was set right
	case r.Facts == nil && (!c.Evictions || r.Evicted < 0):
		r.Replid = "" // the next check asks
	case r.Evicted > 0:
		r.Replid = fmt.Sprint(r.Replid, byCount, r.Evicted)
	}
}

// WhyStale is why a node's seal is not good any more.
func WhyStale(sealed, replid string) string {
	if evictedSince(sealed, replid) {
		return whyEvicted
	}
	return "it restarted, was promoted or got its first replica, and may have forgotten leases"
}

// evictedSince says that a seal is stale because of evictions, and for no other reason.
func evictedSince(sealed, replid string) bool {
	was, _, _ := strings.Cut(sealed, byCount)
	is, _, _ := strings.Cut(replid, byCount)
	return was == is && sealed != replid
}
