package holders

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
)

// Snapshot is the state of one or more locks on the nodes that were read.
type Snapshot struct {
	Foreign []ForeignKey

	keys      []string
	nodes     []int        // the nodes that answered
	occupants [][]occupant // by lock
}

// occupant is the key of a lock on one node.
type occupant struct {
	backend.KeyState // Token is "" for readers and for foreign keys without a token; each kind counts as one holder

	node int
}

// NewSnapshot returns an empty Snapshot of the locks with the given keys.
func NewSnapshot(keys []string) *Snapshot {
	return &Snapshot{keys: keys, occupants: make([][]occupant, len(keys))}
}

// Add records a node's answer. seen lists the locks that are not free on that node.
func (s *Snapshot) Add(node int, seen []backend.KeyState) {
	s.nodes = append(s.nodes, node)

	for _, x := range seen {
		if x.Index < 0 || x.Index >= len(s.keys) {
			continue
		}

		hasForeignType := x.Token == "" && x.Type != backend.Readers
		if x.TTL < 0 || hasForeignType {
			s.Foreign = append(s.Foreign, ForeignKey{node, &ForeignKeyError{s.keys[x.Index], x}})
		}
		s.occupants[x.Index] = append(s.occupants[x.Index], occupant{x, node})
	}
}

// holder returns the occupant that has the lock on at least votes nodes, or nil.
func (s *Snapshot) holder(lock, votes int) *occupant {
	for i, who := range s.occupants[lock] {
		n := 0
		for _, x := range s.occupants[lock] {
			// Readers and keys of a foreign type both have no token, but are different holders.
			if x.Token == who.Token && (x.Type == backend.Readers) == (who.Type == backend.Readers) {
				n++
			}
		}
		if n >= votes {
			return &s.occupants[lock][i]
		}
	}
	return nil
}

// Held returns the number of locks that a single holder or reservation has on at least votes nodes.
func (s *Snapshot) Held(votes int) (locks int) {
	for lock := range s.occupants {
		if s.holder(lock, votes) != nil {
			locks++
		}
	}
	return locks
}

// Token returns the token or reservation that has the lock on at least votes nodes, or "". The lock need not be free
// then: readers and keys of a foreign type have no token.
func (s *Snapshot) Token(lock, votes int) string {
	if who := s.holder(lock, votes); who != nil {
		return who.Token
	}
	return ""
}

// FirstHeld returns the index of the first lock that is not free on at least votes nodes, or -1. Unlike for Held, the
// keys may be those of different holders. It tells a refused multi-lock which lock was in its way.
func (s *Snapshot) FirstHeld(votes int) int {
	return slices.IndexFunc(s.occupants, func(occupants []occupant) bool { return len(occupants) >= votes })
}

// Reserved returns the number of nodes on which one of the locks is reserved for a waiter.
func (s *Snapshot) Reserved() (nodes int) {
	all := slices.Concat(s.occupants...)
	for _, node := range s.nodes {
		if slices.ContainsFunc(all, func(x occupant) bool { return x.node == node && x.IsReservation() }) {
			nodes++
		}
	}
	return nodes
}

// Label returns the label of the first holder that has its lock on at least votes nodes, or "".
func (s *Snapshot) Label(votes int) string {
	for lock := range s.occupants {
		if who := s.holder(lock, votes); who != nil && !who.IsReservation() {
			return who.Label
		}
	}
	return ""
}

// Obstacle returns the key of the lock whose holder Label describes. Without such a holder it returns the lock that is
// taken on the most nodes, or "" if all are free.
func (s *Snapshot) Obstacle(votes int) (key string) {
	most := 0
	for lock, occupants := range s.occupants {
		if who := s.holder(lock, votes); who != nil && !who.IsReservation() {
			return s.keys[lock]
		}
		if len(occupants) > most {
			most = len(occupants)
			key = s.keys[lock]
		}
	}
	return key
}

// UntilAllFree returns the time until all locks have expired on the given number of nodes. It returns 0 if that is
// unknown, or if they are free there already.
func (s *Snapshot) UntilAllFree(nodes int) time.Duration {
	return untilFree(s.nodes, s.occupants, nodes)
}

// UntilOneFree is like UntilAllFree, for the lock that expires first. It skips the locks that are free already, or
// whose time is unknown.
func (s *Snapshot) UntilOneFree(nodes int) (least time.Duration) {
	for lock := range s.occupants {
		d := untilFree(s.nodes, s.occupants[lock:lock+1], nodes)
		isSoonest := least == 0 || d < least
		if d > 0 && isSoonest {
			least = d
		}
	}
	return least
}

// untilFree is UntilAllFree for the given locks, and need of the nodes.
func untilFree(nodes []int, locks [][]occupant, need int) time.Duration {
	// A node is free when its last key expires. A key without a known TTL may stay for ever.
	left := make([]time.Duration, len(nodes))
	for _, occupants := range locks {
		for _, x := range occupants {
			ttl := max(x.TTL, time.Millisecond) // PTTL is 0 in a key's last millisecond
			if x.TTL < 0 || x.Untimed {
				ttl = clock.Longest
			}
			i := slices.Index(nodes, x.node)
			left[i] = max(left[i], ttl)
		}
	}

	slices.Sort(left)
	if need < 1 || need > len(left) || left[need-1] == clock.Longest {
		return 0
	}
	return left[need-1]
}

// Holder is a lock's key and the token stored there.
type Holder struct{ Key, Token string }

// Holds reports whether h has its lock on at least votes nodes.
func (s *Snapshot) Holds(h Holder, votes int) bool {
	return s.Token(slices.Index(s.keys, h.Key), votes) == h.Token
}

// Outlasting returns the holders whose key has more than ttl left on some node. With the max TTL, which no attempt
// exceeds, it finds the keys that a long lease or a ticket may have left behind.
func (s *Snapshot) Outlasting(ttl time.Duration) (all []Holder) {
	for lock, occupants := range s.occupants {
		for _, x := range occupants {
			if long := (Holder{s.keys[lock], x.Token}); x.isAttempt() && x.TTL > ttl && !slices.Contains(all, long) {
				all = append(all, long)
			}
		}
	}
	return all
}

// Attempts returns the tokens in s, once for each key. After a split vote they are those of the competing attempts. It
// leaves out those in dead, whose keys have lingered for so long that their callers are presumed dead.
func (s *Snapshot) Attempts(dead []string) (tokens []string) {
	for _, x := range slices.Concat(s.occupants...) {
		if x.isAttempt() && !slices.Contains(dead, x.Token) {
			tokens = append(tokens, x.Token)
		}
	}
	return tokens
}

// Rivals returns the Attempts that take precedence over the token own in a split vote.
func (s *Snapshot) Rivals(own string, dead []string) []string {
	return slices.DeleteFunc(s.Attempts(dead), func(other string) bool { return !token.ComesFirst(other, own) })
}

// isAttempt reports whether the key holds a token and has a TTL, and so is no reservation, readers' set or foreign key.
func (x *occupant) isAttempt() bool { return x.Token != "" && x.TTL >= 0 && !x.IsReservation() }
