package inspect

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/token"
)

// Scene is what stands in an attempt's way.
type Scene struct {
	stands  []occupant
	Free    []time.Duration // when a node will be, by its index; -1 where that is not known
	Strange []StrangeKey
	Readers bool // there are some
}

// occupant is a holder's key on a node.
type occupant struct {
	node  int
	key   string
	token string // "" of readers, who are one holder in this
	left  time.Duration
}

// StrangeKey is what stands on a node and is no lock.
type StrangeKey struct {
	Node int
	Err  *ForeignKeyError
}

// Look asks nodes who stands in an attempt's way. It returns nil when ctx ended before they
// had answered.
func Look(ctx context.Context, set *nodeset.Set, t *node.Token, at []int) *Scene {
	if t.Several == nil {
		return lookAt(ctx, set, t.Spot, at, t.Key)
	}
	found := make([]*Scene, len(t.Several.Names))
	var asked sync.WaitGroup
	for i, name := range t.Several.Names {
		asked.Go(func() { found[i] = lookAt(ctx, set, t.Spot, at, set.Prefix+name) })
	}
	asked.Wait()
	s := found[0]
	for _, f := range found[1:] {
		if s == nil || f == nil {
			return nil
		}
		s.stands, s.Strange, s.Readers = append(s.stands, f.stands...), append(s.Strange, f.Strange...), s.Readers || f.Readers
		for i, d := range f.Free {
			if d < 0 || s.Free[i] < 0 {
				s.Free[i] = -1 // nor is it known when all names are free
			} else {
				s.Free[i] = max(s.Free[i], d)
			}
		}
	}
	return s
}

// lookAt asks nodes for one key.
func lookAt(ctx context.Context, set *nodeset.Set, spot string, at []int, key string) *Scene {
	answers, err := set.Ask(ctx, at, func(int) backend.Call {
		return backend.Call{Op: backend.Inspect, Key: key, Spot: spot, LabelKey: backend.LabelKey(key)}
	})
	if err != nil {
		return nil
	}
	s := &Scene{Free: make([]time.Duration, len(answers))}
	for i := range answers {
		if s.Free[i] = -1; slices.Contains(at, i) && answers[i].Code == backend.OK && answers[i].Err == nil {
			s.Add(i, key, answers[i].Reply)
		}
	}
	return s
}

// Add takes what a node says of a key.
func (s *Scene) Add(node int, key string, r *backend.Reply) {
	switch {
	case r.Type == "none":
		s.Free[node] = 0
		return
	case len(r.Values) > 0:
		s.Readers = true
	case r.Type != "string":
		s.Strange = append(s.Strange, StrangeKey{node, &ForeignKeyError{key: key, kind: r.Type}})
		return
	case r.TTL < 0:
		s.Strange = append(s.Strange, StrangeKey{node, &ForeignKeyError{key: key}})
		return
	}
	s.Free[node] = max(r.TTL, time.Millisecond) // its last one is told as 0, which is what a key has that is gone
	s.stands = append(s.stands, occupant{node, key, r.Value, r.TTL})
}

// HasHolder says that one and the same holder has so many votes, and that of the node at, unless that
// is -1.
func (s *Scene) HasHolder(votes, at int) bool {
	return slices.ContainsFunc(s.stands, func(who occupant) bool {
		n, here := 0, at < 0
		for _, x := range s.stands {
			if x.key == who.key && x.token == who.token {
				n++
				here = here || x.node == at
			}
		}
		return n >= votes && here
	})
}

// Holder is a token at a key.
type Holder struct{ Key, Token string }

// Outlasting returns the tokens that stand for longer than ttl on some node.
func (s *Scene) Outlasting(ttl time.Duration) (all []Holder) {
	for _, x := range s.stands {
		if long := (Holder{x.key, x.token}); x.token != "" && x.left > ttl && !slices.Contains(all, long) {
			all = append(all, long)
		}
	}
	return all
}

// ForeignKeyError is a key that no lock would leave (hazards H16, H40).
type ForeignKeyError struct {
	key, kind string
}

func (e *ForeignKeyError) Error() string {
	if e.kind != "" {
		return "key " + e.key + " is a " + e.kind + " of somebody else's, not a lock; " + diag.OtherKey
	}
	return "key " + e.key + " has no TTL, so it is no lease of this lock and will not end by itself; " +
		diag.OtherKey + ", or free it if it is a stuck lock (Break, redlock break)"
}

// Rivals are the tokens there that come before one, but for those whose owners are known not to go on.
func (s *Scene) Rivals(own string, dead []string) (smaller []string) {
	for _, x := range s.stands {
		if x.token != "" && token.ComesFirst(x.token, own) && !slices.Contains(dead, x.token) {
			smaller = append(smaller, x.token)
		}
	}
	return smaller
}
