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
