package memnode

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// member is a member of a sorted set.
type member struct {
	name  string
	score int64
}

// order compares members in the order of a sorted set.
func order(a, b member) int {
	if a.score != b.score {
		return cmp.Compare(a.score, b.score)
	}
	return strings.Compare(a.name, b.name)
}

// zset is a sorted set, which is changed in place. A nil *zset is empty.
type zset struct {
	sorted []member
	scores map[string]int64
}

// newZset returns a set of the given members, which must be sorted.
func newZset(sorted []member) *zset {
	z := &zset{sorted: sorted, scores: make(map[string]int64, len(sorted))}
	for _, w := range sorted {
		z.scores[w.name] = w.score
	}
	return z
}

// all returns the members in order. The slice is valid until the set changes.
func (z *zset) all() []member {
	if z == nil {
		return nil
	}
	return z.sorted
}

// remove removes a member, if it is present.
func (z *zset) remove(who string) {
	score, ok := z.scores[who]
	if !ok {
		return
	}
	delete(z.scores, who)
	if i, _ := slices.BinarySearchFunc(z.sorted, member{who, score}, order); i < len(z.sorted)/2 {
		copy(z.sorted[1:], z.sorted[:i]) // members mostly leave near the front, so the shorter side moves
		z.sorted = z.sorted[1:]
	} else {
		z.sorted = slices.Delete(z.sorted, i, i+1)
	}
}

// add adds a member, or changes its score.
func (z *zset) add(who string, score int64) {
	if had, ok := z.scores[who]; ok && had == score {
		return
	}
	z.remove(who)
	i, _ := slices.BinarySearchFunc(z.sorted, member{who, score}, order)
	z.sorted, z.scores[who] = slices.Insert(z.sorted, i, member{who, score}), score
}

// copyOf returns a deep copy of data.
func copyOf(data map[string]entry) map[string]entry {
	data = maps.Clone(data)
	for key, e := range data {
		if e.set != nil {
			e.set = newZset(slices.Clone(e.set.sorted))
			data[key] = e
		}
	}
	return data
}

// zrange models ZRANGE of all members. The slice is valid until the set changes.
func (n *Node) zrange(key string) ([]member, error) {
	e, ok := n.get(key)
	if ok && e.set == nil {
		return nil, errWrongType
	}
	return e.set.all(), nil
}

// Members returns the members of the sorted set at a key, in their order.
func (n *Node) Members(key string) (members []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	all, _ := n.zrange(key) // a key of another type has none
	for _, w := range all {
		members = append(members, w.name)
	}
	return members
}

// score models ZSCORE, but treats a key of another type as empty.
func (n *Node) score(key, who string) (at int64, ok bool) {
	if e, _ := n.get(key); e.set != nil {
		at, ok = e.set.scores[who]
	}
	return at, ok
}

// changeable returns the entry of a sorted set that is about to be written. Its set is nil if the key does not exist.
func (n *Node) changeable(key string) (entry, error) {
	e, ok := n.get(key)
	switch {
	case n.replica:
		return e, errReadOnly
	case ok && e.set == nil:
		return e, errWrongType
	}
	return e, nil
}

// zadd models ZADD, which keeps the key's TTL.
func (n *Node) zadd(key, who string, at int64) error {
	e, err := n.changeable(key)
	if err != nil {
		return err
	}
	if e.set == nil {
		e.set = newZset(nil)
		n.data[key] = e
	}
	e.set.add(who, at)
	return nil
}

// zaddFor is zadd, and also extends the key's TTL to at least ms.
func (n *Node) zaddFor(key, who string, at, ms int64) error {
	if err := n.zadd(key, who, at); err != nil || n.pttl(key) >= ms {
		return err
	}
	return n.expire(key, ms)
}

// zrem models ZREM. Removing the last member deletes the key.
func (n *Node) zrem(key, who string) error {
	e, err := n.changeable(key)
	if err != nil || e.set == nil {
		return err
	}
	if e.set.remove(who); len(e.set.sorted) == 0 {
		delete(n.data, key)
	}
	return nil
}
