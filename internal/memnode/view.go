package memnode

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file shows tests the sorted sets of a node. Unlike a script, it changes nothing and works during any fault.

// setAt returns the sorted set at key. It is empty if the key has none.
func (n *Node) setAt(key string) zset {
	if e, _ := n.get(key); e.set != nil {
		return *e.set
	}
	return zset{}
}

// Members returns the members of the sorted set at a key, in their order.
func (n *Node) Members(key string) (members []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	for _, m := range n.setAt(key).sorted {
		members = append(members, m.name)
	}
	return members
}

// Queued returns the entries of a queue that have at least left to live, in queue order.
func (n *Node) Queued(queueKey, endsKey string, left time.Duration) (all []backend.Waiter) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	ends := n.setAt(endsKey).scores
	for _, m := range n.setAt(queueKey).sorted {
		if till, ok := ends[m.name]; ok && till >= n.millis()+left.Milliseconds() {
			all = append(all, backend.Waiter{Who: m.name, Number: m.score})
		}
	}
	return all
}

// Readers returns the sorted tokens of a lock's current readers, and the time until the last of them expires.
func (n *Node) Readers(key string) (tokens []string, ttl time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	for _, m := range n.setAt(key).sorted {
		if token, ok := strings.CutPrefix(m.name, "shared:"); ok && m.score >= n.millis() {
			tokens = append(tokens, token)
		}
	}
	slices.Sort(tokens)
	return tokens, backend.PTTL(n.pttl(key))
}
