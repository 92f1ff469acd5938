package redlock

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
)

// This file finds the group of a lock (shard.go). Two callers exclude each other only if both choose the same group.

// Group returns the Locker of the group that name belongs to, for the methods that Sharded lacks. The error is
// the *[ConfigError] for bad arguments of [Shard].
func (s *Sharded) Group(name string) (*Locker, error) {
	if s.err != nil {
		return nil, s.err
	}
	return s.groups[s.groupIndex(name)], nil
}

// groupOfLock is Group for the name of a lock, whose length has a limit.
func (s *Sharded) groupOfLock(name string) (*Locker, error) {
	if err := checkLength(name); err != nil {
		return nil, err
	}
	return s.Group(name)
}

// groupOf returns the group that all names belong to, or an error if they span groups. If names is empty it returns an
// arbitrary group, whose AcquireAll reports that error.
func (s *Sharded) groupOf(names []string) (*Locker, error) {
	if s.err != nil || len(names) == 0 {
		return s.Group("")
	}
	for _, name := range names {
		if err := checkLength(name); err != nil {
			return nil, err
		}
	}

	// A lock that is acquired in another group than its own would not exclude the callers that acquire it alone.
	home := s.groupIndex(names[0])
	for _, name := range names[1:] {
		if other := s.groupIndex(name); other != home { //mutant:AnyGroup false
			return nil, &ConfigError{"names", fmt.Sprintf("%s in group %d and %s in group %d", abridged(names[0]), home, abridged(name), other),
				"are in different groups, and a lease cannot span groups; lock them one by one, or always through the same group (Sharded.Group)"}
		}
	}
	return s.groups[home], nil
}

// groupIndex returns the index of the group that name belongs to.
func (s *Sharded) groupIndex(name string) (best int) {
	for i := 1; i < len(s.groups); i++ {
		if shardWeight(s.seeds[i], name) > shardWeight(s.seeds[best], name) {
			best = i
		}
	}
	return best
}

// shardWeight returns the rendezvous weight of a lock for the group with the given seed; the highest weight wins.
// Clients of all versions must agree on it, so it must never change (TestShardWeightNeverChanges).
func shardWeight(seed uint64, name string) uint64 {
	x := seed ^ fnv64(name)
	x ^= x >> 33 // the finalizer of MurmurHash3
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

func fnv64(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s)) // never fails
	return h.Sum64()
}

// GroupName returns the name by which [Shard] identifies this Locker's group: the name from [WithGroupName], or
// else the addresses of its nodes, sorted, one per line.
func (l *Locker) GroupName() string {
	return cmp.Or(l.settings.group, groupNameOf(l.nodes.Where))
}

// groupNameOf returns the default name of a group with the given addresses, which does not depend on their order.
func groupNameOf(where []string) string {
	return strings.Join(slices.Sorted(slices.Values(where)), "\n")
}
